package db_test

import (
	"testing"

	"github.com/stretchr/testify/require"

	"countersign/approvals"
)

// A DELETE could hide among more events than one search reads, so a repeat must not get the old result then.
func TestE2ESearchForLaterWritesFailsClosed(t *testing.T) {
	t.Parallel()
	f := setup(t)
	post := func(s *approvals.Submission) { s.Call.Method = "POST" }
	id := submitted(t, f.store, heldRequest(t, "/busy", "", post)).Ticket.ID
	sendCall(t, f.store, id)
	other, admin := submitted(t, f.store, request(t, plan(stage(1)))).Ticket.ID, superuser(t, f.url)
	exec(t, admin, `SET session_replication_role = replica`)
	addEvents := func(first, last int) {
		exec(t, admin, `INSERT INTO audit_events SELECT r.* FROM audit_events e, generate_series($2::int, $3::int) n,
			jsonb_populate_record(e, jsonb_build_object('seq', n, 'canon', '', 'data', '{}'::jsonb)) r WHERE e.ticket_id = $1 AND e.seq = 1`, other, first, last)
	}

	addEvents(100, 199_000)
	require.Equal(t, id, submitted(t, f.store, heldRequest(t, "/busy", "", post)).Ticket.ID)
	exec(t, admin, `UPDATE ticket_joins SET waiting_until = NULL WHERE ticket_id = $1`, id) // the request has left
	addEvents(199_001, 201_000)
	require.False(t, submitted(t, f.store, heldRequest(t, "/busy", "", post)).Replayed)
}
