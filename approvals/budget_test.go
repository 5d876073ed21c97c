package approvals_test

import (
	"encoding/json"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"countersign/approvals"
)

func TestBudgetCovers(t *testing.T) {
	t.Parallel()
	b := approvals.Budget{Max: "0.3", Amount: "0.1"}
	for used, want := range map[string]bool{"0": true, "0.2": true, "0.2000001": false, "": false, "-1": false, "1e-9": false, "1/9": false, "0.1.1": false} {
		require.Equal(t, want, b.Covers(used), used)
	}
}

func TestStoredBudgetHidesTheAmount(t *testing.T) {
	t.Parallel()
	b := approvals.Budget{Rule: "small", Sum: "body.amount", Max: "5000", Per: time.Second, Amount: "999"}
	stored := b.Commit(approvals.Key{})
	text, err := json.Marshal(approvals.Plan{Budget: stored, OverBudget: &b})
	require.NoError(t, err)
	const terms = `{"rule":"small","sum":"body.amount","max":"5000","per":1000000000`
	require.Contains(t, string(text), `"budget":`+terms+`,"commitment":"`+stored.Commitment+`"},"over_budget":`+terms+`}`)
}
