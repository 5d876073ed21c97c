package policy_test

import (
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"countersign/approvals"
	"countersign/internal/mcp/toolcall"
	"countersign/policy"
)

const toolsBase = `
people: [{name: bo, email: bo@example.com}]
callers:
  - {name: agent, key_sha256: "` + "abababababababababababababababababababababababababababababababab" + `", upstreams: [tracker, billing]}
upstreams:
  - {name: billing, base_url: "https://billing.internal"}
  - {name: tracker, protocol: mcp, base_url: "https://tracker.internal/mcp/?project=shop&read_only=true"}
rules:
`

const toolRules = `
  - {name: reads, match: {upstream: tracker, tool: [get_issue, "search_*"]}, action: allow}
  - {name: drop, match: {tool: "*_repo"}, action: deny}
  - {name: admin, match: {upstream: tracker, when: 'tool.startsWith("admin")'}, action: deny}
  - {name: bulk, match: {upstream: tracker, tool: close, when: 'args.count > 10'}, action: deny}
  - {name: small, match: {upstream: tracker, when: 'tool == "label" && args.count < 3'}, action: allow}
  - name: close
    match: {upstream: tracker, tool: [close, admin_close]}
    redact: [args.token]
    summary: {title: "{{ tool }} {{ args.count }} issues", fields: {Token: args.token}}
    grants: {max_duration: 1h, max_calls: 5, same: [tool, args.count]}
    stages: [{name: peer, need: [{from: [bo], approvals: 1}]}]
  - {name: http, match: {upstream: billing}, action: allow}
`

func parseTools(text string) (*policy.Config, error) {
	return policy.Parse("config.yaml", []byte(text), func(string) string { return "" })
}

func TestToolRules(t *testing.T) {
	t.Parallel()
	c, err := parseTools(toolsBase + toolRules)
	require.NoError(t, err)
	agent, _ := c.Caller("agent")
	explain := func(tool, args string) policy.Explanation {
		return c.ExplainSubmit(agent, "", toolcall.New("tracker", tool, "d", []byte(args)), noon, time.Time{})
	}

	t.Run("MatchToolAndArguments", func(t *testing.T) {
		t.Parallel()
		for call, rule := range map[[2]string]string{
			{"get_issue", `{"_method":"x"}`}: "reads", {"search_code", ""}: "reads", {"get_issues", ""}: "", {"delete_repo", ""}: "drop",
			{"close", `{"count":11}`}: "bulk", {"close", `{"count":2}`}: "close", {"label", `{"count":2}`}: "small", {"label", `{"count":3}`}: "",
		} {
			require.Equal(t, rule, explain(call[0], call[1]).Plan.Rule, "%v", call)
		}
		require.Equal(t, "the rule requires the tool get_issue or search_*", explain("label", "").Steps[0].Why)
	})
	t.Run("SummarizeRedactAndPin", func(t *testing.T) {
		t.Parallel()
		e := explain("close", `{"count":2,"token":"hunter2"}`)
		require.Equal(t, "close 2 issues", e.Summary.Title)
		require.Equal(t, "[redacted]", e.Summary.Fields[0].Value)
		require.Equal(t, [][]string{{"body", "count"}}, e.Summary.Shows)
		require.Equal(t, []string{"2", `"close"`}, e.Plan.Grants.Values)
	})
	t.Run("FindToolsThatAreAlwaysDenied", func(t *testing.T) {
		t.Parallel()
		for tool, denied := range map[string]bool{
			"get_issue": false, "close": false, "label": false, "delete_repo": true, "admin_close": true, "unmatched": true,
		} {
			require.Equal(t, denied, c.AlwaysDenies(agent, "tracker", tool), tool)
		}
	})
	t.Run("KeepProtocolsApart", func(t *testing.T) {
		t.Parallel()
		raw := c.Plan(agent, "", approvals.Call{Upstream: "tracker", Method: "POST", Path: "/get_issue"}, noon)
		require.Equal(t, approvals.ActionDeny, raw.Action)
		require.Equal(t, approvals.ActionDeny, c.Plan(agent, "", toolcall.New("billing", "x", "d", nil), noon).Action)
		require.Equal(t, "http", c.Plan(agent, "", approvals.Call{Upstream: "billing", Method: "POST", Path: "/delete_repo"}, noon).Rule)
	})
	t.Run("KeepTheEndpointsTrailingSlashAndQuery", func(t *testing.T) {
		t.Parallel()
		tracker, _ := c.Upstream("tracker")
		require.Equal(t, "https://tracker.internal/mcp/?project=shop&read_only=true", tracker.BaseURL.String())
	})
	t.Run("RunInFixtures", func(t *testing.T) {
		t.Parallel()
		f, err := policy.ParseFixture("f.yaml", []byte(`
cases:
  - {name: many, call: {caller: agent, upstream: tracker, tool: close, args: {count: 50}}, expect: {rule: bulk}}
  - {name: wrong, call: {caller: agent, upstream: tracker, tool: get_issue}, expect: {rule: bulk}}
`))
		require.NoError(t, err)
		results := f.Run(c)
		require.True(t, results[0].OK, "%+v", results[0])
		require.Equal(t, "reads", results[1].Rule)
	})
}

func TestToolConfigurationMistakes(t *testing.T) {
	t.Parallel()
	const allow = "  - {name: a, match: {upstream: tracker}, action: allow}\n"
	for text, problem := range map[string]string{
		toolsBase + "  - {name: a, match: {upstream: billing, tool: x}, action: allow}":                                         "tool needs an upstream with protocol: mcp",
		toolsBase + "  - {name: a, match: {upstream: tracker, path: /x}, action: allow}":                                        "a tool call has no path",
		toolsBase + "  - {name: a, match: {upstream: tracker, tool: []}, action: allow}":                                        "tool",
		strings.Replace(toolsBase, "protocol: mcp", "protocol: http", 1) + allow:                                                "must not have a query",
		strings.Replace(toolsBase, "=shop", "=shop#x", 1) + allow:                                                               "must be percent-encoded",
		strings.Replace(toolsBase, "protocol: mcp", "protocol: mcp, preset: generic", 1) + allow:                                "preset does not apply",
		toolsBase + "  - {name: a, match: {tool: 'get_*'}, action: allow}\n  - {name: b, match: {tool: get_key}, action: deny}": "can never match",
	} {
		_, err := parseTools(text)
		require.ErrorContains(t, err, problem)
	}
}
