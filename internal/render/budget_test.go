package render_test

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"countersign/approvals"
	"countersign/internal/render"
)

func TestCardSaysThatTheBudgetIsUsedUp(t *testing.T) {
	t.Parallel()
	card := pretty(t, render.Card(pendingView(t, func(_ *approvals.Submission, p *approvals.Plan) {
		p.OverBudget = &approvals.Budget{Rule: "small", Max: "20", Per: 24 * time.Hour}
	})))
	require.Contains(t, card, "*The budget is used up.* Rule `small` allows `20 calls per 24h`")
}
