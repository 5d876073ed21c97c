package cli

import (
	"fmt"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"countersign/approvals"
	"countersign/policy"
)

func TestExplainHidesTheRulesForOtherCalls(t *testing.T) {
	t.Parallel()
	text := `
callers: [{name: agent, key_sha256: abababababababababababababababababababababababababababababababab, upstreams: [api]}]
upstreams: [{name: api, base_url: "https://api.example"}]
rules:
  - {name: near, match: {path: "/last/{id}", when: 'vars.id == "2"'}, action: deny}
`
	for i := range 30 {
		text += fmt.Sprintf("  - {name: other%d, match: {methods: [%s], path: /other%[1]d}, action: deny}\n", i, []string{"POST", "DELETE"}[i%2])
	}
	config, err := policy.ParseUnresolved("config.yaml", []byte(text+"  - {name: last, match: {}, action: deny}\n"))
	require.NoError(t, err)
	caller, _ := config.Caller("agent")
	call := approvals.Call{Upstream: "api", Method: "DELETE", Path: "/last/1"}
	steps := explanation{e: config.Explain(caller, "", call, policy.FixtureTime)}.steps()
	require.Regexp(t, `(?s) 1 +near .* 32 +last .*Not shown: 30 rules for other paths`, steps)
	require.Equal(t, 3, strings.Count(steps, "\n"))
}
