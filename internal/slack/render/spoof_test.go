package render_test

import (
	"os"
	"regexp"
	"strconv"
	"strings"
	"testing"
	"unicode/utf8"

	"github.com/stretchr/testify/require"

	"countersign/approvals"
	"countersign/internal/slack/render"
)

// spoofs is the corpus of texts that try to be more than text, or other than they look.
func spoofs(t *testing.T) (out []string) {
	t.Helper()
	raw, err := os.ReadFile("testdata/spoofs.txt")
	require.NoError(t, err)
	for line := range strings.Lines(string(raw)) {
		line = strings.TrimSpace(line)
		if line == "" || line[0] == '#' {
			continue
		}
		text, err := strconv.Unquote(line)
		require.NoError(t, err, line)
		out = append(out, text)
	}
	require.GreaterOrEqual(t, len(out), 200)
	return out
}

// gapWarning is the only text of ours that a user's text can add.
var gapWarning = regexp.MustCompile(`:warning: \*This request contains a long run of whitespace\.\* [^.]+\. ?`)

func withoutGaps(texts []string) (out []string) {
	for _, text := range texts {
		if text = gapWarning.ReplaceAllString(text, ""); text != "" {
			out = append(out, text)
		}
	}
	return out
}

func TestE2ENoSpoofIsInterpretedAnywhere(t *testing.T) {
	t.Parallel()
	harmless := mrkdwnOf(t, everywhere(t, "harmless"))
	for _, text := range spoofs(t) {
		require.Equal(t, harmless, withoutGaps(mrkdwnOf(t, everywhere(t, text))), "%q", text)
	}
}

func TestE2ENoSpoofIsInterpretedInAFullView(t *testing.T) {
	t.Parallel()
	counts := regexp.MustCompile(`^(Page |fingerprint )`)
	ours := func(text string) (out []string) {
		for _, v := range everywhere(t, text) {
			blocks := render.NewReview(v).Modal(reviewHandle, 1, render.ReviewApprove).Blocks.BlockSet
			for _, shown := range textsOf(t, blocks).mrkdwn {
				if !counts.MatchString(shown) {
					out = append(out, shown)
					continue
				}
				require.Regexp(t, `^[-–F·a-zA-Z0-9,:\x60\\… ]*$`, shown)
			}
		}
		return out
	}
	for _, text := range spoofs(t) {
		require.Equal(t, ours("harmless"), withoutGaps(ours(text)), "%q", text)
	}
}

func TestE2ENoSpoofHidesAnythingOrLooksLikeAnother(t *testing.T) {
	t.Parallel()
	cards, reviews := map[string]string{}, map[string]string{}
	for _, text := range spoofs(t) {
		v := pendingView(t, withBody(text))
		v.Fingerprint = "" // the rest has to do it alone
		card, page := textsOf(t, render.Card(v).Blocks).all(), textsOf(t, render.NewReview(v).Modal(reviewHandle, 1, render.ReviewApprove).Blocks.BlockSet).all()
		card, page = strings.ReplaceAll(card, leftToRight, ""), strings.ReplaceAll(page, leftToRight, "")
		for _, r := range withoutEmoji(card + page) {
			require.False(t, invisible(r), "%q shows %U", text, r)
		}
		require.True(t, utf8.ValidString(card+page))
		if other, twice := cards[card]; twice {
			require.Equal(t, other, text, "they look the same")
		}
		if other, twice := reviews[page]; twice {
			require.Equal(t, other, text, "they look the same")
		}
		cards[card], reviews[page] = text, text
	}
}

func TestASpoofedAddressIsShownInASCII(t *testing.T) {
	t.Parallel()
	for _, text := range spoofs(t) {
		v := pendingView(t, func(s *approvals.Submission, _ *approvals.Plan) {
			s.Call.Method, s.Call.Path, s.Call.Query = text, "/"+text, text
		})
		line, _, _ := strings.Cut(shownRequest(render.Card(v)), "\n")
		for _, r := range line {
			require.True(t, r >= ' ' && r < 0x7f || r == '…', "%q shows %U", text, r)
		}
	}
}

// Slack keeps white space, so enough of it can push text off the screen.
func TestCardWarnsOfTextAfterGap(t *testing.T) {
	t.Parallel()
	for body, warned := range map[string]bool{
		`{"amount": 1, "to": "x"}`:                                              false,
		`{"amount": 1` + strings.Repeat(" ", 500) + `, "to": "x"}`:              true,
		`{"amount": 1` + strings.Repeat("\r\n", 20) + `, "to": "x"}`:            true,
		`{"amount": 1` + strings.Repeat("\n \t", 20) + `, "to": "x"}`:           true,
		`{"note": "thanks` + strings.Repeat(`\u3000`, 500) + `, all of it"}`:    true,
		`{"amount": 1}` + strings.Repeat("\n", 500):                             false,
		"{\n" + strings.Repeat(" ", 100) + "\"amount\": 1,\n\n\n\"to\": \"x\"}": false,
	} {
		v := pendingView(t, func(s *approvals.Submission, _ *approvals.Plan) { s.Call.Body = []byte(body) })
		require.Equal(t, warned, gapWarning.MatchString(strings.Join(textsOf(t, render.Card(v).Blocks).mrkdwn, "\n")), "%.40q", body)
		m := render.NewReview(v).Modal(reviewHandle, 1, render.ReviewApprove)
		require.Equal(t, warned, gapWarning.MatchString(strings.Join(textsOf(t, m.Blocks.BlockSet).mrkdwn, "\n")), "%.40q in full", body)
		require.NoError(t, render.Lint(render.Card(v)))
	}
}
