package describe_test

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"countersign/approvals"
	"countersign/internal/call/describe"
)

func TestBudgetLimitIsInWords(t *testing.T) {
	t.Parallel()
	for want, b := range map[string]approvals.Budget{
		"1 call per 1 h 30 min":             {Max: "1", Per: 90 * time.Minute},
		"a total amount of 10,000 per hour": {Sum: "body.amount", Max: "10000", Per: time.Hour},
		"a total of 1,234.5678 per week":    {Sum: "body.n * body.price", Max: "1234.5678", Per: 7 * 24 * time.Hour},
	} {
		require.Equal(t, want, describe.BudgetLimit(b))
	}
}
