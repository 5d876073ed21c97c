package render_test

import (
	"testing"

	"github.com/stretchr/testify/require"

	"countersign/approvals"
	"countersign/internal/slack/render"
)

func TestBatchSaysWhetherItsCallsHaveFinished(t *testing.T) {
	t.Parallel()
	views := states(t)
	done := views["succeeded"]
	for state, title := range map[string]string{"executing": "Decided, not finished", "succeeded": "Succeeded"} {
		batch := render.Batch{First: done, Tickets: []approvals.Ticket{done.Ticket, views[state].Ticket}}
		require.Contains(t, string(batch.Message().JSON()), title)
	}
}

func TestBatchMarksAStalledCall(t *testing.T) {
	t.Parallel()
	v := states(t)["pending"]
	v.Ticket.Stalled = &approvals.Stall{Reason: "bo was renamed"}
	batch := render.Batch{First: v, Tickets: []approvals.Ticket{v.Ticket}}
	require.Contains(t, string(batch.Message().JSON()), "(too few approvers remain)")
}
