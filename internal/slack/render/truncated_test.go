package render_test

import (
	"testing"

	"github.com/stretchr/testify/require"

	"countersign/approvals"
	"countersign/internal/call/describe"
	"countersign/internal/slack/render"
)

func TestMessagesSayThatTheResponseWasTruncated(t *testing.T) {
	t.Parallel()
	v := states(t)["succeeded"]
	for _, status := range []int{200, 202} {
		v.Ticket.Result = &approvals.ResultSummary{Status: status, Truncated: true}
		batch := render.Batch{First: v, Tickets: []approvals.Ticket{v.Ticket}}
		for _, m := range []render.Message{
			render.Card(v), render.Plain(v), render.OutcomeNotice(v), render.RequestNotice(v),
			batch.Message(), batch.Outcome(), render.RunEnded(runView(startedRun(t)), batch.Tickets),
		} {
			require.Contains(t, string(m.JSON()), describe.TruncatedMark)
			require.NoError(t, render.Lint(m))
		}
	}
}
