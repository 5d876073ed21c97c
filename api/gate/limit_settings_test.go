package gate_test

import (
	"testing"

	"github.com/stretchr/testify/require"

	"countersign/api/gate"
	"countersign/approvals"
)

func TestWhyEndedNamesTheSetting(t *testing.T) {
	t.Parallel()
	why := func(code, detail string) string {
		return gate.WhyEnded(approvals.Ticket{State: approvals.Failed, Problem: &approvals.Problem{Code: code, Detail: detail}}, approvals.Directory{})
	}
	for code, want := range map[string]string{"expired": "expires_in", "approval_stale": "execute_within", "no_answer": "the upstream's timeout"} {
		require.Contains(t, why(code, "it ended (timeout)"), want)
	}
	require.Equal(t, "it ended (reset)", why("no_answer", "it ended (reset)"))
}
