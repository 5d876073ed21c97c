package render_test

import (
	"testing"

	"github.com/stretchr/testify/require"

	"countersign/approvals"
	"countersign/internal/mcp/toolcall"
	"countersign/internal/slack/render"
)

func TestCardShowsToolAndArguments(t *testing.T) {
	t.Parallel()
	v := pendingView(t, func(s *approvals.Submission, p *approvals.Plan) {
		key := s.Call.Key
		s.Call = toolcall.New("tracker", "close_issue", "d1gest", []byte(`{"number":42,"token":"hunter2"}`))
		s.Call.Key, p.Redact = key, []string{"body.token"}
	})
	v.BaseURL = "https://tracker.internal/mcp"
	card := render.Card(v)
	require.Contains(t, card.Text, "Tool close_issue on tracker")
	shown := textsOf(t, card.Blocks).all()
	require.Contains(t, shown, "Tool close_issue on https://tracker.internal/mcp\n\n{\n  \"number\": 42,\n  \"token\": \"[redacted]\"\n}")
	for _, noise := range []string{"POST", "d1gest", "Content-Type", "hunter2"} {
		require.NotContains(t, pretty(t, card), noise)
	}
	require.Contains(t, buttons(card), render.ActionApprove)
	require.Empty(t, sheetOf(v).Headers)
}
