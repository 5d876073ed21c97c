package policy_test

import (
	"testing"

	"github.com/stretchr/testify/require"

	"countersign/approvals"
)

func TestJustificationOfAnAddedRuleIsRequiredToo(t *testing.T) {
	t.Parallel()
	c := ruled(t, `{name: strict, match: {path: /a}, justification: {pattern: '#\S+', link: "https://t.example.com/?q={match}"}, stages: [{name: s, need: [{from: [bo], approvals: 1}]}]}`,
		`{name: rest, match: {}, action: allow}`)
	loose := plan(t, c, "bot", "GET", "/A/")
	require.Contains(t, c.Justify(loose, "none").Refusal, `rule "strict"`)
	require.Empty(t, c.Justify(plan(t, c, "bot", "GET", "/b"), "").Refusal)

	justified := c.Justify(loose, "see #1|x>&y")
	require.Equal(t, []approvals.Reference{{Text: "#1|x>&y", URL: "https://t.example.com/?q=%231%7Cx%3E%26y"}}, justified.References)
	justified.References = nil
	require.Equal(t, loose, justified, "the text changes nothing else")
}

func TestJustificationMistakes(t *testing.T) {
	t.Parallel()
	for rule, want := range map[string]string{
		`action: allow, justification: always`:                                        "must be optional or required",
		`action: allow, justification: {pattern: '('}`:                                "not a regular expression",
		`action: allow, justification: {pattern: '[0-9]*'}`:                           "matches an empty text",
		`action: allow, justification: {pattern: a, link: "https://{match}.example"}`: "after its host",
		`action: allow, justification: {pattern: a, link: "javascript:{match}"}`:      "http or https",
		`action: allow, justification: {pattern: a, link: "https://t.example.com"}`:   "{match} once",
		`action: deny, justification: required`:                                       "no effect in a deny rule",
	} {
		_, err := parseTools(toolsBase + "  - {name: r, match: {}, " + rule + "}\n")
		require.ErrorContains(t, err, want)
	}
}
