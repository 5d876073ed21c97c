package jobs_test

import (
	"testing"

	"github.com/stretchr/testify/require"

	"countersign/approvals"
	"countersign/db/dbtest"
	"countersign/test/jobstest"
	"countersign/test/settle"
)

// Calls that were approved after the restore, and idempotent calls, are still sent.
func TestACallThatMayHaveBeenMadeBeforeARestoreIsNotMadeAgain(t *testing.T) {
	t.Parallel()
	w := setup(t)
	before := w.approved(jobstest.Call{})
	_, err := jobstest.Superuser(t, w.URL).Exec(t.Context(), `INSERT INTO audit_status (part, held_since) VALUES ('signer', clock_timestamp())`)
	require.NoError(t, err, "the log was held, and goes on")
	since := w.approved(jobstest.Call{})
	w.Run()
	w.AwaitTold(since.ID, approvals.Succeeded, approvals.CallbackDelivered)
	x := w.AwaitTold(before.ID, approvals.OutcomeUnknown, approvals.CallbackDelivered)
	require.Equal(t, "trace_lost", x.Problem.Code)
	require.Equal(t, "trace_lost", w.callbacks(before.ID)[0].Data.Error.Code)
	settle.Wait(w.TB, w.URL)
	require.Zero(t, w.Upstream.CallsOf(before.ID))
	w.RequireWhole(before.ID)
}

// This happens after a failover to a lagging standby.
func TestE2EResponseIsRecordedAfterItsIntentWasLost(t *testing.T) {
	t.Parallel()
	w := setup(t)
	answer := w.Upstream.Hangs()
	id := w.approved(jobstest.Call{}).ID
	super := jobstest.Superuser(t, w.URL)
	for _, statement := range []string{`SET session_replication_role = replica`, `CREATE TEMP TABLE earlier AS SELECT * FROM tickets`} {
		_, err := super.Exec(t.Context(), statement)
		require.NoError(t, err)
	}
	w.Run()
	dbtest.Eventually(t, "the call is made", func() bool { return w.Upstream.CallsOf(id) == 1 })
	for _, statement := range []string{
		`DELETE FROM tickets`, `INSERT INTO tickets SELECT * FROM earlier`,
		`DELETE FROM audit_events e USING tickets t WHERE t.id = e.ticket_id AND e.seq > t.version`,
	} {
		_, err := super.Exec(t.Context(), statement)
		require.NoError(t, err)
	}
	require.Equal(t, approvals.Approved, w.Ticket(id).State)
	answer()
	w.AwaitTold(id, approvals.Succeeded, approvals.CallbackDelivered)
	settle.Wait(w.TB, w.URL)
	require.Equal(t, 1, w.Upstream.CallsOf(id))
	w.RequireWhole(id)
}
