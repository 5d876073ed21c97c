package render_test

import (
	"encoding/json"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"countersign/approvals"
	"countersign/internal/slack/render"
)

func TestCardLinksTheReferenceAndEscapesItsText(t *testing.T) {
	t.Parallel()
	card := render.Card(pendingView(t, func(_ *approvals.Submission, p *approvals.Plan) {
		p.References = []approvals.Reference{{Text: "CHG-1><!here>", URL: "https://tickets.example.com/?a=1&q=CHG-1"}}
	}))
	var blocks strings.Builder
	encoder := json.NewEncoder(&blocks)
	encoder.SetEscapeHTML(false)
	var plain any
	encoded, err := json.Marshal(card.Blocks)
	require.NoError(t, err)
	require.NoError(t, json.Unmarshal(encoded, &plain))
	require.NoError(t, encoder.Encode(plain))
	require.Contains(t, blocks.String(), "reference (not checked): <https://tickets.example.com/?a=1&amp;q=CHG-1|CHG-1&gt;")
	require.NotContains(t, blocks.String(), "<!here>")
}
