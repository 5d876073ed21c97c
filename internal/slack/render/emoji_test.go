package render_test

import (
	"regexp"
	"strings"
	"testing"

	slackgo "github.com/slack-go/slack"
	"github.com/stretchr/testify/require"

	"countersign/approvals"
	"countersign/internal/call/describe"
	"countersign/internal/slack/render"
)

const family = "\U0001f469\u200d\U0001f469\u200d\U0001f467\u200d\U0001f466"

// emojiGlue is a selector or joiner that is part of an emoji, with the symbols around it.
var emojiGlue = regexp.MustCompile(`\p{So}[\x{fe0e}\x{fe0f}\p{Sk}]?(?:\x{200d}\p{So}[\x{fe0f}\p{Sk}]?)*|[0-9#*]\x{fe0f}\x{20e3}`)

// withoutEmoji removes the selectors and joiners inside emoji, so that a test can look for others.
func withoutEmoji(text string) string {
	return emojiGlue.ReplaceAllStringFunc(text, strings.NewReplacer("\ufe0e", "", "\ufe0f", "", "\u200d", "").Replace)
}

func TestCardShowsAHeartAndALineBreakInTheJustification(t *testing.T) {
	t.Parallel()
	const text = "one \u2764\ufe0f\r\ntwo"
	v := pendingView(t, func(s *approvals.Submission, _ *approvals.Plan) {
		s.Justification, s.Call.Body = text, []byte(text+"\n")
	})
	card := textsOf(t, render.Card(v).Blocks).all()
	require.Contains(t, card, "one \u2764\ufe0f\ntwo")
	require.Contains(t, card, "one \u2764\ufe0f"+`\u000d`+"\ntwo", "a body with both line ends has each CR spelled out")
}

func TestABodyWithWindowsLineEndsSaysSoOnce(t *testing.T) {
	t.Parallel()
	v := pendingView(t, func(s *approvals.Submission, _ *approvals.Plan) { s.Call.Body = []byte("one\r\ntwo\rthree\r\n") })
	const want = "one\ntwo" + `\u000d` + "three\n"
	sheet := sheetOf(v)
	require.Equal(t, []describe.Piece{{Text: want}}, sheet.Body)
	require.Contains(t, sheet.Account, "lines end in CRLF")
	for _, blocks := range [][]slackgo.Block{render.Card(v).Blocks, render.NewReview(v).Modal("", 1, render.ReviewOnly).Blocks.BlockSet} {
		shown := textsOf(t, blocks).all()
		require.Contains(t, shown, strings.TrimSpace(want))
		require.Equal(t, 1, strings.Count(shown, "lines end in CRLF"))
	}
}
