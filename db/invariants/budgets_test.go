package invariants_test

import (
	"testing"
	"time"

	"github.com/google/uuid"
	"github.com/stretchr/testify/require"

	"countersign/approvals"
	"countersign/db/tickets"
)

// spend submits an amount against a budget of 100 per hour.
func (w *world) spend(caller, amount string) string {
	w.Helper()
	id := approvals.TicketID(uuid.Must(uuid.NewV7()))
	res, err := w.store.Submit(w.Context(), tickets.SubmitRequest{
		Submission: approvals.Submission{ID: id, Caller: caller, Call: approvals.Call{Upstream: "billing", Method: "POST", Path: "/refunds"}},
		Candidates: []approvals.Plan{{
			Rule: "small", Action: approvals.ActionAllow, PolicyDigest: "p", UpstreamDigest: "u", ExpiresIn: time.Hour, ExecuteWithin: time.Hour,
			Budget: &approvals.Budget{Rule: "small", Sum: "body.amount", Max: "100", Per: time.Hour, Amount: amount},
		}},
		Plan:      approvals.Plan{Action: approvals.ActionDeny},
		Directory: directory, Key: tickets.IdempotencyKey{Route: "POST /v1/tickets", Key: id},
	})
	require.NoError(w, err)
	require.Equal(w, approvals.Approved, res.Ticket.State)
	return id
}

func TestE2EBudgetViolationsAreFound(t *testing.T) {
	t.Parallel()
	w := setup(t)
	w.spend("honest", "60.50")
	w.spend("honest", "39.5")
	want := make(map[string]string)

	id := w.spend("deleted", "60")
	w.sql(`DELETE FROM budget_uses WHERE ticket_id = $1`, id)
	want[id] = `rule "small" allowed it, but its budget did not count it`

	id = w.spend("lowered", "60")
	w.sql(`UPDATE budget_uses SET amount = 1, total = 1 WHERE ticket_id = $1`, id)
	want[id] = `the budget of rule "small" counted another amount than the ticket's`

	// Two submits that did not see each other, with and without a correct running total.
	for caller, total := range map[string]int{"raced": 60, "exceeded": 120} {
		first := w.spend(caller, "60")
		w.sql(`UPDATE budget_uses SET caller = 'hidden' WHERE ticket_id = $1`, first)
		id = w.spend(caller, "60")
		w.sql(`UPDATE budget_uses SET caller = $2 WHERE ticket_id = $1`, first, caller)
		w.sql(`UPDATE budget_uses SET total = $2 WHERE ticket_id = $1`, id, total)
		want[id] = map[int]string{
			60:  `the running total of the budget of rule "small" leaves out a call`,
			120: `rule "small" allowed it beyond the budget of 100 of body.amount per 1h`,
		}[total]
	}

	got := make(map[string]string)
	for _, f := range w.check(time.Hour).Findings {
		got[f.Ticket] = f.Detail
	}
	require.Equal(t, want, got)
}
