package render_test

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"countersign/approvals"
	"countersign/internal/slack/render"
)

func TestCardSaysThatTheCallWouldExceedTheBudget(t *testing.T) {
	t.Parallel()
	card := pretty(t, render.Card(pendingView(t, func(_ *approvals.Submission, p *approvals.Plan) {
		p.OverBudget = &approvals.Budget{Rule: "small", Max: "20", Per: 24 * time.Hour}
	})))
	require.Contains(t, card, "*This call would exceed a budget.* Without approval, rule `small` allows 20 calls per day.")
	require.NotContains(t, card, "cents")
	card = pretty(t, render.Card(pendingView(t, func(_ *approvals.Submission, p *approvals.Plan) {
		p.OverBudget = &approvals.Budget{Rule: "small", Sum: "body.amount", Max: "10000", Per: time.Hour}
	})))
	require.Contains(t, card, "10,000 per hour. A total is in the unit that the calls send, which may be cents.")
}

func TestBudgetLimitIsInWords(t *testing.T) {
	t.Parallel()
	for want, b := range map[string]approvals.Budget{
		"1 call per 1 h 30 min":             {Max: "1", Per: 90 * time.Minute},
		"a total amount of 10,000 per hour": {Sum: "body.amount", Max: "10000", Per: time.Hour},
		"a total of 1,234.5678 per week":    {Sum: "body.n * body.price", Max: "1234.5678", Per: 7 * 24 * time.Hour},
	} {
		require.Equal(t, want, render.BudgetLimit(b))
	}
}
