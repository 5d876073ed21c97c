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
