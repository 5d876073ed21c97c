package db_test

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"countersign/approvals"
	"countersign/db"
	"countersign/db/dbtest"
	"countersign/db/reports"
	"countersign/db/tickets"
)

// budgeted is a submit of an amount against a budget of 100 per hour. Beyond it, one approval is needed.
func budgeted(t *testing.T, caller, amount string) tickets.SubmitRequest {
	t.Helper()
	within := allowed()
	within.Rule = "small"
	within.Budget = &approvals.Budget{Rule: "small", Sum: "body.amount", Max: "100", Per: time.Hour, Amount: amount}
	req := request(t, plan(stage(1)))
	req.Submission.Caller, req.Submission.Callback, req.Candidates = caller, nil, []approvals.Plan{within}
	return req
}

func TestBudgets(t *testing.T) {
	t.Parallel()
	f := setup(t)
	submit := func(t *testing.T, req tickets.SubmitRequest) approvals.Ticket {
		t.Helper()
		res, err := f.store.Submit(t.Context(), req)
		require.NoError(t, err)
		return res.Ticket
	}
	used := func(t *testing.T, caller string) string {
		t.Helper()
		out, err := f.store.BudgetsUsed(t.Context(), caller, budgeted(t, caller, "0").Candidates)
		require.NoError(t, err)
		return out["small"]
	}

	t.Run("ExactAcrossProcessesAndReplays", func(t *testing.T) {
		t.Parallel()
		var requests []tickets.SubmitRequest
		for range 60 {
			req := budgeted(t, "racer", "7")
			requests = append(requests, req, req)
			requests[len(requests)-1].Submission.ID = request(t, allowed()).Submission.ID
		}
		together(t, []*db.Store{f.store, dbtest.Store(t, dbtest.BatchPool(t, f.url), &dbtest.Outbox{})}, requests)
		var approved, all int
		require.NoError(t, dbtest.PoolOf(t, f.url).QueryRow(t.Context(),
			`SELECT count(*) FILTER (WHERE state = 'approved'), count(*) FROM tickets WHERE caller = 'racer'`).Scan(&approved, &all))
		require.Equal(t, []int{14, 60}, []int{approved, all})
		require.Equal(t, "98", used(t, "racer"))
	})

	t.Run("DecimalsAreExactAndACallBeyondIsNotCounted", func(t *testing.T) {
		t.Parallel()
		first := submit(t, budgeted(t, "decimal", "99.7"))
		require.Empty(t, first.Plan.Budget.Amount, "the plan does not reveal the amount")
		requireChain(t, f.store, first.ID)
		beyond := submit(t, budgeted(t, "decimal", "0.31"))
		require.Equal(t, approvals.Pending, beyond.State)
		require.Equal(t, "small", beyond.Plan.OverBudget.Rule)
		requireChain(t, f.store, beyond.ID)
		for range 3 {
			require.Equal(t, approvals.Approved, submit(t, budgeted(t, "decimal", "0.1")).State)
		}
		require.Equal(t, "100", used(t, "decimal"))
	})

	t.Run("WindowRollsAndOldUsesAreDeleted", func(t *testing.T) {
		t.Parallel()
		old := submit(t, budgeted(t, "rolling", "60"))
		submit(t, budgeted(t, "rolling", "30"))
		conn := superuser(t, f.url)
		_, err := conn.Exec(t.Context(), `UPDATE budget_uses SET at = at - interval '2 days', expires_at = expires_at - interval '2 days' WHERE ticket_id = $1`, old.ID)
		require.NoError(t, err)
		require.Equal(t, "30", used(t, "rolling"))
		require.NoError(t, f.store.Forget(t.Context(), time.Hour, time.Hour))
		var left int
		require.NoError(t, conn.QueryRow(t.Context(), `SELECT count(*) FROM budget_uses WHERE caller = 'rolling'`).Scan(&left))
		require.Equal(t, 1, left)
		require.Equal(t, approvals.Pending, submit(t, budgeted(t, "rolling", "71")).State)
		require.Equal(t, approvals.Approved, submit(t, budgeted(t, "rolling", "70")).State)
	})

	t.Run("NextRuleCannotBeMet", func(t *testing.T) {
		t.Parallel()
		within, beyond := budgeted(t, "alone", "100"), budgeted(t, "alone", "1")
		within.Plan, beyond.Plan = plan(stage(50)), plan(stage(50))
		require.Equal(t, approvals.Approved, submit(t, within).State)
		_, err := f.store.Submit(t.Context(), beyond)
		require.Equal(t, approvals.CodeUnsatisfiable, approvals.ErrorCode(err))
	})
}

func TestSupersedingCallWithinABudgetVerifies(t *testing.T) {
	t.Parallel()
	f := setup(t)
	smaller := budgeted(t, "bot", "50")
	smaller.Submission.Supersedes = submitted(t, f.store, budgeted(t, "bot", "500")).Ticket.ID
	require.NotNil(t, submitted(t, f.store, smaller).Ticket.Plan.Budget)
	require.Zero(t, f.number(t, `SELECT count(*) FROM budget_uses u JOIN tickets t ON t.id = u.ticket_id WHERE u.at < t.created_at`), "released verifiers reject that")

	past(t, f)(`UPDATE budget_uses SET at = at - interval '1 second', expires_at = expires_at - interval '1 second'`) // as 0.10.0 stored it
	entered(t, superuser(t, f.url))
	require.Empty(t, verify(t, exported(t, f, reports.Selection{})).Findings)
}
