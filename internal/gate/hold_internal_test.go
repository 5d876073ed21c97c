package gate

import (
	"net/http"
	"testing"

	"github.com/stretchr/testify/require"

	"countersign/approvals"
)

func TestRepeatAdviceWarnsIfANewKeySendsTwice(t *testing.T) {
	t.Parallel()
	advice := func(action approvals.Action, key string) string {
		var h Call
		h.Ticket.Plan.Action, h.request.Submission.Call.Method = action, http.MethodPost
		h.request.Key = CallKey(key, h.request.Submission)
		return h.repeatAdvice()
	}
	require.Contains(t, advice(approvals.ActionAllow, "stripe-node-retry-1"), "a new key would send it twice")
	require.Contains(t, advice(approvals.ActionAllow, ""), "does not send it twice")
	require.Contains(t, advice(approvals.ActionApprove, "stripe-node-retry-1"), "does not send it twice")
}
