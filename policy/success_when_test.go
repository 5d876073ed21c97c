package policy_test

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"countersign/approvals"
	"countersign/policy"
)

func parseOutcomes(upstream, rule string) (*policy.Config, error) {
	return policy.Parse("test.yaml", []byte(`
callers: [{name: bot, key_sha256: "`+hashOf("key")+`", upstreams: [api]}]
upstreams: [{name: api, base_url: "https://api.example.com", `+upstream+`}]
rules: [{name: all, match: {}, action: allow, `+rule+`}]`), func(string) string { return "" })
}

func TestOutcomeSettingsAreChecked(t *testing.T) {
	t.Parallel()
	plain, err := parseOutcomes("", "")
	require.NoError(t, err)
	set, err := parseOutcomes("retry_on: [429], success_when: 'true'", "")
	require.NoError(t, err)
	require.Equal(t, plain.Upstreams[0].Digest, set.Upstreams[0].Digest, "grants and runs go on")
	require.NotEqual(t, plain.Digest, set.Digest)
	require.Empty(t, set.Plan(set.Callers[0], "", approvals.Call{Upstream: "api", Method: "POST", Path: "/"}, time.Time{}).RetryOn, "an allowed call")
	for setting, want := range map[string]string{
		"retry_on: [503]":                             "only on an idempotent upstream",
		"retry_on: [4xx], idempotent: true":           "takes only 429",
		"success_when: 'body.ok == true'":             "can read response.status",
		"success_when: response.status":               "true or false",
		`success_when: 'response.headers.ETag == ""'`: "lower case",
	} {
		_, err := parseOutcomes(setting, "")
		require.ErrorContains(t, err, want)
	}
}

func TestCheckResponse(t *testing.T) {
	t.Parallel()
	const (
		isOK            = "success_when: 'response.body.ok == true'"
		mutation, query = `{"query":"mutation { a }"}`, `{"query":"{ a }"}`
		withErrors      = `{"data":null,"errors":[{"message":"hidden"}]}`
	)
	for _, c := range []struct{ upstream, rule, request, response, want string }{
		{isOK, "", "", `{"ok":true}`, "success"},
		{isOK, "", "", `{"ok":false}`, "failure"},
		{isOK, "", "", `{"ok":"hidden"}`, "inconclusive"},
		{isOK, "", "", `{}`, "inconclusive"},
		{isOK, "", "", `<html>hidden`, "inconclusive"},
		{isOK, `success_when: 'response.status == 200 && response.headers["etag"] == "a"'`, "", ``, "success"},
		{"success_when: '!has(response.body.errors)'", "", "", withErrors, "failure"},
		{"preset: github", "", mutation, withErrors, "inconclusive"},
		{"preset: gitlab", "", "[" + mutation + "]", "[" + withErrors + "]", "inconclusive"},
		{"preset: github", "", mutation, `{"data":{"errors":[1]},"errors":[]}`, "success"},
		{"preset: gitlab", "", mutation, `{"data":{"a":{"errors":["hidden"]}}}`, "inconclusive"},
		{"preset: gitlab", "", mutation, `{"data":{"a":{"errors":[]},"b":null}}`, "success"},
		{"preset: github", "", query, withErrors, "success"},
		{"preset: generic", "", mutation, withErrors, "success"},
	} {
		config, err := parseOutcomes(c.upstream, c.rule)
		require.NoError(t, err)
		call := approvals.Call{
			Upstream: "api", Method: "POST", Path: "/api/graphql", Body: []byte(c.request),
			Headers: []approvals.Header{{Name: "Content-Type", Value: "application/json"}},
		}
		ticket := approvals.Ticket{Call: call, Plan: config.Plan(config.Callers[0], "", call, time.Time{})}
		failure, inconclusive := config.Upstreams[0].CheckResponse(ticket, approvals.Result{
			ResultSummary: approvals.ResultSummary{Status: 200}, Headers: []approvals.Header{{Name: "Etag", Value: "a"}}, Body: []byte(c.response),
		})
		require.Equal(t, []bool{c.want != "success", c.want == "inconclusive"}, []bool{failure != "", inconclusive}, "%+v: %s", c, failure)
		require.NotContains(t, failure, "hidden")
	}
}
