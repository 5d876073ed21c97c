package policy_test

import (
	"testing"

	"github.com/stretchr/testify/require"

	"countersign/approvals"
	"countersign/policy/backtest"
)

// dora stands for an approver whom the replay does not ask, such as one whom an escalation added.
func TestBacktestDoesNotDoubtTheVotesOfAnUnchangedRule(t *testing.T) {
	t.Parallel()
	got := replay(t, oldRules, func(r *recorder) []backtest.Recorded {
		return []backtest.Recorded{r.call("POST", "/b", approvals.Succeeded, yes("dora"))}
	})
	require.Equal(t, 1, got.Same)
	require.Equal(t, backtest.Votes{Approved: 1, Enough: 1, Examples: []string{}}, got.Votes)
}
