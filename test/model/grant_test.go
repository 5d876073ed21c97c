package model_test

import (
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"countersign/approvals"
	"countersign/test/model"
)

func TestE2ENoInterleavingSendsWhatAGrantDoesNotCover(t *testing.T) {
	t.Parallel()
	for name, c := range map[string]model.Config{
		"an approver leaves":         {Claims: 1, Leaves: 1},
		"the policy tightens":        {Claims: 1, Reloads: 1},
		"the call may be sent again": {Claims: 2, Idempotent: true},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			c.Ticks, c.Granted = 6, true
			r := explore(t, c)
			require.Empty(t, r.Wrong, "after:\n%s", strings.Join(r.Trace, "\n"))
			require.Positive(t, r.Ends[approvals.Succeeded])
			require.Positive(t, r.Ends[approvals.Denied], "a use is never reopened")
		})
	}
}
