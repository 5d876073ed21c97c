package policy_test

import (
	"fmt"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"countersign/approvals"
	"countersign/internal/call/describe"
	"countersign/policy"
)

// previewRules returns a rule for /customers/{id} that asks a person, with the given lines added.
func previewRules(lines ...string) map[string]string {
	return map[string]string{"rules": "rules:\n  - name: it\n    match: {path: \"/customers/{id}\"}\n" +
		"    stages: [{name: one, need: [{from: [bo], approvals: 1}]}]\n    " + strings.Join(lines, "\n    ") + "\n"}
}

func TestPreviewIsRedactedBoundedAndKeptFromTheCaller(t *testing.T) {
	t.Parallel()
	c := parse(t, previewRules(`preview: {path: "/customers/{id}/profile"}`, `redact: [body.ssn, preview.notes]`,
		`summary: {title: "Erase {{ vars.id }}", fields: {Name: preview.name, SSN: preview.ssn, Method: method}}`))
	bot, _ := c.Caller("bot")
	call := approvals.Call{Upstream: "billing", Method: "DELETE", Path: "/customers/42"}
	e := c.Explain(bot, "", call, noon)
	require.Equal(t, &approvals.PreviewRequest{Path: "/customers/42/profile", FullViewOnly: true}, e.Plan.Preview)
	require.Equal(t, []approvals.SummaryField{{Label: "Method", Value: "DELETE"}}, e.Summary.Fields)

	ticket := approvals.Ticket{Caller: "bot", Call: call, Plan: e.Plan, CreatedAt: noon}
	p := c.ReadPreview(ticket, fmt.Appendf(nil, `{"name":"Acme","ssn":"canary","notes":["canary"],"long":%q,"list":[%s0]}`,
		strings.Repeat("x", 5000), strings.Repeat("0,", 99)))
	require.Equal(t, []approvals.SummaryField{{Label: "Name", Value: "Acme"}, {Label: "SSN", Value: "[redacted]"}}, p.Summary.Fields[:2])
	require.NotContains(t, fmt.Sprint(p.Fields), "canary")
	require.Len(t, p.Fields, 40)
	require.Equal(t, 64, p.MoreFields)
	require.Len(t, []rune(p.Fields[3].Value), 200)
	for _, response := range []string{"", "<html>", "5"} {
		require.Contains(t, c.ReadPreview(ticket, []byte(response)).Error, "not a JSON object", response)
	}
}

func TestFixtureWithAPreview(t *testing.T) {
	t.Parallel()
	c := parse(t, previewRules(`preview: {path: "/customers/{id}"}`, `summary: {title: "Erase {{ preview.name }}"}`))
	f := parseFixtureText(t, `cases:
  - name: erase
    call: {caller: bot, upstream: billing, method: DELETE, path: /customers/42}
    preview: {name: Acme}
    decisions: [{person: bo, verdict: approve}]
    expect: {preview: /customers/42, summary: Erase Acme, verdict: approved}
`)
	results := f.Run(c)
	require.Len(t, results, 1)
	require.Empty(t, results[0].Differences)
}

func TestPreviewMistakesAreReportedAtLoad(t *testing.T) {
	t.Parallel()
	for line, want := range map[string]string{
		`preview: {path: "/customers/{name}"}`:   `has no variable "name"`,
		`preview: {path: "/customers/{id...}"}`:  "as in the rule's path",
		`preview: {path: "/customers/{id}?a=b"}`: "the preview's path is not valid",
		`summary: {title: "{{ preview.name }}"}`: "the summary uses preview, but the rule has none",
	} {
		_, err := policy.Parse("config.yaml", []byte(sections(previewRules(line))), getenv)
		require.ErrorContains(t, err, want, line)
	}
}

func TestDifferentValuesNeverLookTheSame(t *testing.T) {
	t.Parallel()
	c := parse(t, previewRules(`preview: {path: "/customers/{id}"}`))
	bot, _ := c.Caller("bot")
	long, invisible := strings.Repeat("x", 3000), strings.Repeat("\U000e0041", 300)
	for _, v := range []struct{ before, after, want string }{
		{long + "read" + long, long + "write" + long, "xwritex"},
		{"a" + long + "1", "b" + long + "2", `x2"`},
		{long, long + "!", `x!"`},
		{"1" + long + "Deny" + long + "1", "2" + long + "Allow" + long + "2", "xAllowx"},
		{strings.Repeat("a"+long[:50], 60), strings.Repeat("b"+long[:50], 60), "…(more changes)"},
		{invisible + "1" + invisible, invisible + "2" + invisible, `2\U`},
		{"caf\u00e9", "cafe\u0301", `e\u0301`},
		{"a b", "a\u00a0b", `a\u00a0b`},
	} {
		call := approvals.Call{
			Upstream: "billing", Method: "PATCH", Path: "/customers/42",
			Headers: []approvals.Header{{Name: "Content-Type", Value: "application/json"}}, Body: []byte(`{"v":"` + v.after + `"}`),
		}
		p := c.ReadPreview(approvals.Ticket{Caller: "bot", Call: call, Plan: c.Plan(bot, "", call, noon)}, []byte(`{"v":"`+v.before+`"}`))
		require.Len(t, p.Changes, 1)
		require.LessOrEqual(t, len([]rune(p.Changes[0].Old+p.Changes[0].New)), 1030)
		shown := describe.ShortChange(p.Changes[0], 420)
		require.NotEqual(t, shown.Old, shown.New)
		require.Contains(t, shown.New, v.want)
		require.LessOrEqual(t, describe.Units(shown.Old+shown.New), 420)
	}
	require.Equal(t, `a␍↵b⇥\u21b5`, describe.DataLine("a\r\nb\t↵"))
}

func TestVisibleChangesComeBeforeRedactedFields(t *testing.T) {
	t.Parallel()
	c := parse(t, previewRules(`preview: {path: "/customers/{id}"}`))
	bot, _ := c.Caller("bot")
	users := `{"users":[` + strings.Repeat(`{"secret":"s","role":"viewer"},`, 44) + `{"secret":"s","role":"ROLE"}]}`
	call := approvals.Call{
		Upstream: "billing", Method: "PUT", Path: "/customers/42",
		Headers: []approvals.Header{{Name: "Content-Type", Value: "application/json"}}, Body: []byte(strings.Replace(users, "ROLE", "admin", 1)),
	}
	ticket := approvals.Ticket{Caller: "bot", Call: call, Plan: c.Plan(bot, "", call, noon)}
	ticket.Plan.Redact = []string{"body.users.secret"}
	p := c.ReadPreview(ticket, []byte(strings.Replace(users, "ROLE", "viewer", 1)))
	require.Equal(t, approvals.FieldChange{Name: "users[44].role", Old: `"viewer"`, New: `"admin"`}, p.Changes[0])
	require.Equal(t, 46, len(p.Changes)+p.MoreChanges)
}
