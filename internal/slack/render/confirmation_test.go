package render_test

import (
	"fmt"
	"strings"
	"testing"

	slackgo "github.com/slack-go/slack"
	"github.com/stretchr/testify/require"
	"pgregory.net/rapid"

	"countersign/approvals"
	"countersign/internal/slack/render"
)

// confirmationOf returns the text of the dialog behind a card's Approve button.
func confirmationOf(t require.TestingT, v render.View) string {
	m := render.Card(v)
	require.NoError(t, render.Lint(m))
	confirm := block(m, "act").(*slackgo.ActionBlock).Elements.ElementSet[0].(*slackgo.ButtonBlockElement).Confirm
	require.Equal(t, slackgo.PlainTextType, confirm.Text.Type)
	require.NotContains(t, confirm.Text.Text, "\n", "Slack draws one paragraph")
	return confirm.Text.Text
}

func withPost(contentType, query, body string) func(*approvals.Submission, *approvals.Plan) {
	return func(s *approvals.Submission, _ *approvals.Plan) {
		s.Call.Method, s.Call.Path, s.Call.Query, s.Call.Body = "POST", "/refunds", query, []byte(body)
		s.Call.Headers = []approvals.Header{{Name: "Content-Type", Value: contentType}}
	}
}

func TestConfirmationWithoutASummaryHasTheValues(t *testing.T) {
	t.Parallel()
	const json, long = "application/json", "a long note "
	for _, c := range []struct{ contentType, query, body, want string }{
		{json, "", `{"charge":"ch_big","amount":250000}`, "amount: 250000 · charge: \"ch_big\""},
		{json, "", `{"note":"` + strings.Repeat(long, 30) + `","to":{"name":"M\u00fcller"}}`, "to.name: \"Müller\" · + 1 more value on the card"},
		{"application/x-www-form-urlencoded", "", "charge=ch_big&amount=250000", "amount = 250000 · charge = ch_big"},
		{json, "", `{"items":[{"qty":2}],"to":"DE89","amount":"9.00"}`, "amount: \"9.00\" · to: \"DE89\" · items[0].qty: 2"},
		{json, "force=true&count=12", "", "count = 12 · force = true"},
		{"text/plain", "", "refund all\nof it", "refund all↵of it"},
	} {
		v := pendingView(t, withPost(c.contentType, c.query, c.body))
		require.Equal(t, "POST billing.internal/v1/refunds · "+c.want+" · Requested by payroll-bot for ana · fingerprint "+v.Fingerprint, confirmationOf(t, v))
	}
}

func TestFullConfirmationKeepsTheFingerprint(t *testing.T) {
	t.Parallel()
	v := pendingView(t, withBody(`{"a":"`+strings.Repeat("x", 110)+`","b":"`+strings.Repeat("y", 110)+`"}`))
	require.Regexp(t, ` · a: "x+" · X-Api-Token: \[redacted\] · \+ 1 more value on the card · (.* · )?fingerprint `+v.Fingerprint+`$`, confirmationOf(t, v))
}

func TestConfirmationShowsEachValueWholeOrCountsIt(t *testing.T) {
	t.Parallel()
	rapid.Check(t, func(r *rapid.T) {
		var members, lines []string
		for i, value := range rapid.SliceOfN(rapid.StringMatching(`[1-9][0-9]{0,18}|"[a-zü ]{0,120}"`), 1, 30).Draw(r, "values") {
			members, lines = append(members, fmt.Sprintf(`"f%d":%s`, i, value)), append(lines, fmt.Sprintf("f%d: %s", i, value))
		}
		got := confirmationOf(r, pendingView(t, withPost("application/json", "", "{"+strings.Join(members, ",")+"}")))
		shown, counted := 0, 0
		for _, line := range strings.Split(got, " · ")[1:] {
			if n, _ := fmt.Sscanf(line, "+ %d more", &counted); n == 0 && strings.Contains(line, ": ") {
				require.Contains(r, lines, line)
				shown++
			}
		}
		require.Positive(r, shown)
		require.Equal(r, len(lines), shown+counted)
	})
}
