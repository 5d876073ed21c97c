package gate_test

import (
	"testing"

	"github.com/stretchr/testify/require"

	"countersign/approvals"
	"countersign/internal/gate"
)

func TestProblemDetailNamesTheSetting(t *testing.T) {
	t.Parallel()
	for code, want := range map[string]string{"expired": "expires_in", "approval_stale": "execute_within", "no_answer": "the upstream's timeout"} {
		require.Contains(t, gate.ProblemDetail(approvals.Problem{Code: code, Detail: "it ended (timeout)"}), want)
	}
	require.Equal(t, "it ended (reset)", gate.ProblemDetail(approvals.Problem{Code: "no_answer", Detail: "it ended (reset)"}))
}
