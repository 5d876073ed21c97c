package invariants_test

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"countersign/approvals"
	"countersign/audit"
	"countersign/db/auditlog"
	"countersign/db/dbtest"
	"countersign/db/invariants"
)

// An acknowledgement covers one event. Other violations of its ticket are still found.
func TestE2EAcknowledgementCoversOnlyItsEvent(t *testing.T) {
	t.Parallel()
	for name, c := range map[string]struct {
		harm string
		want invariants.Promise
	}{
		"nothing else":                    {`SELECT $1::text`, ""},
		"another event is changed":        {`UPDATE audit_events SET signature = sha512(signature) WHERE ticket_id = $1 AND seq = 1`, invariants.Forged},
		"its own bytes are changed again": {`UPDATE audit_events SET canon = canon || 'x' WHERE ticket_id = $1 AND seq = 2`, invariants.Forged},
		"the callback is gone":            {`DELETE FROM deliveries WHERE ticket_id = $1`, invariants.Untold},
		"it carries another call":         {`UPDATE calls SET sealed = (SELECT sealed FROM calls WHERE ticket_id <> $1 LIMIT 1) WHERE ticket_id = $1`, audit.Altered},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			w := setup(t)
			w.sql(`INSERT INTO audit_events (ticket_id, seq, type, at, actor_kind, actor_name, actor_via, actor_ref, state, data, canon, prev_hash, hash, key_id, signature)
				SELECT ticket_id, seq + 1, type, at, actor_kind, 'somebody', actor_via, actor_ref, state, data, canon || 'x', hash, sha256(canon || 'x'), key_id, signature
				FROM ticket_events WHERE ticket_id = $1`, w.open)
			w.sql(`UPDATE tickets SET version = 2, head_hash = (SELECT hash FROM audit_events WHERE ticket_id = $1 AND seq = 2) WHERE id = $1`, w.open)
			require.Equal(t, map[invariants.Promise]int64{invariants.Forged: 2}, w.check(0).Counts, "its signature, and its place")
			require.NoError(t, auditlog.Acknowledge(t.Context(), dbtest.PoolOf(t, w.url), dbtest.Signer(t), nil, audit.Position{Stream: w.open, Seq: 2},
				approvals.Actor{Kind: approvals.ActorPerson, Name: "ana"}, "a stolen login"))
			w.advance(w.open, cancel)
			w.sql(c.harm, w.open)
			report := w.check(0)
			if c.want == "" {
				require.Empty(t, report.Findings)
				return
			}
			require.Positive(t, report.Counts[c.want], "%+v", report.Findings)
		})
	}
}

func cancel(x approvals.Ticket, now time.Time) (approvals.Transition, error) {
	return x.Cancel(approvals.Actor{Kind: approvals.ActorCaller, Name: "payroll-bot", Via: "api"}, "not needed", now)
}
