package slack_test

import (
	"testing"

	"github.com/stretchr/testify/require"
)

func TestShortReasonIsAccepted(t *testing.T) {
	t.Parallel()
	o := setup(t)
	for _, reason := range []string{"No", "金额不对"} {
		c := o.ask(t, oneApproval)
		require.Empty(t, o.giveReason(t, bo, o.openDialog(t, bo, c), reason).Errors)
		require.Equal(t, reason, o.ticket(t, c.ticket).Decisions[0].Comment)
	}
}
