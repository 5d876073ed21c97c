package policy_test

import (
	"encoding/json"
	"strings"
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
		"retry_on: [4xx], idempotent: true":           "takes only 401, 429",
		"retry_on: [403]":                             "takes only 401, 429",
		"retry_on: [throttle]":                        "or throttled",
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
		{isOK, "", "", `{"ok":false}`, "inconclusive"},
		{isOK, "", "", `{"ok":"hidden"}`, "inconclusive"},
		{isOK, "", "", `{}`, "inconclusive"},
		{isOK, "", "", `<html>hidden`, "inconclusive"},
		{isOK, `success_when: 'response.status == 200 && response.headers["etag"] == "a"'`, "", ``, "success"},
		{"success_when: '!has(response.body.errors)'", "", "", withErrors, "inconclusive"},
		{"success_when: 'true'", "", "", `{"ok":false,"status":"failed"}`, "success"},
		{"success_when: 'true'", "", "", `{"Failed":[{"Id":"hidden"}]}`, "inconclusive"},
		{"success_when: '!has(response.body.errors)'", "", mutation, withErrors, "inconclusive"},
		{"", "", "", `{"ok":false,"error":"hidden"}`, "inconclusive"},
		{"preset: github", "", mutation, withErrors, "inconclusive"},
		{"preset: gitlab", "", "[" + mutation + "]", "[" + withErrors + "]", "inconclusive"},
		{"preset: github", "", mutation, `{"data":{"errors":[1]},"errors":[]}`, "success"},
		{"preset: gitlab", "", mutation, `{"data":{"a":{"errors":["hidden"]}}}`, "inconclusive"},
		{"preset: gitlab", "", mutation, `{"data":{"a":{"errors":[]},"b":null}}`, "success"},
		{"preset: github", "", query, withErrors, "success"},
		{"preset: generic", "", mutation, withErrors, "inconclusive"},
		{"", "", query, withErrors, "success"},
	} {
		config, err := parseOutcomes(c.upstream, c.rule)
		require.NoError(t, err)
		call := approvals.Call{
			Upstream: "api", Method: "POST", Path: "/api/endpoint", Body: []byte(c.request),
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

// planOfRefund plans a call to a path under some rules. The plan is returned as a ticket stores it.
func planOfRefund(t *testing.T, upstream, path string, rules ...string) (policy.Upstream, approvals.Plan) {
	t.Helper()
	config := doubtful(t, "generic", "", rules...)
	config.Upstreams[0].SuccessWhen = upstream
	call := approvals.Call{Upstream: config.Upstreams[0].Name, Method: "POST", Path: path}
	stored, err := json.Marshal(config.Plan(config.Callers[0], "", call, time.Time{}))
	require.NoError(t, err)
	var plan approvals.Plan
	require.NoError(t, json.Unmarshal(stored, &plan))
	require.NotEqual(t, approvals.ActionDeny, plan.Action, plan.Reason)
	return config.Upstreams[0], plan
}

// neededFields lists the fields a, e, u and v of a response that must be true for a success.
func neededFields(u policy.Upstream, plan approvals.Plan) (out string) {
	for _, name := range []string{"a", "e", "u", "v"} {
		body := strings.Replace(`{"a":true,"e":true,"u":true,"v":true}`, name+`":true`, name+`":false`, 1)
		if failure, _ := u.CheckResponse(approvals.Ticket{Plan: plan}, approvals.Result{Body: []byte(body)}); failure != "" {
			out += name
		}
	}
	return out
}

func TestConditionsOfSeveralRules(t *testing.T) {
	t.Parallel()
	const (
		added = "success_when: 'false || response.body.a == true', "
		exact = "success_when: 'response.body.e == true', "
		allow = "action: allow"
	)
	for _, c := range []struct{ path, first, second, want string }{
		{"/refunds/", added + needsOne, exact + needsOne, "ae"},
		{"/refunds/", added + needsOne, allow, "au"},
		{"/refunds/", needsOne, exact + allow, "e"},
		{"/refunds/", needsOne, allow, "u"},
		{"/refunds", added + needsOne, exact + allow, "a"},
		{"/refunds", "continue: true, " + needsOne, exact + allow, "e"},
		{"/refunds;v=1", added + allow, exact + allow, "ae"},
		{"/refunds", added + "budget: {calls: 1, per: 1h}, " + allow, needsOne, "au"},
	} {
		u, plan := planOfRefund(t, "response.body.u == true", c.path,
			"{name: first, match: {path: /refunds}, "+c.first+"}", "{name: second, match: {}, "+c.second+"}")
		require.Equal(t, c.want, neededFields(u, plan), "%+v", c)
		u.SuccessWhen = "response.body.v == true"
		require.Equal(t, strings.ReplaceAll(c.want, "u", "v"), neededFields(u, plan), "after a change of the upstream's: %+v", c)
		u.SuccessWhen = ""
		require.Equal(t, strings.ReplaceAll(c.want, "u", ""), neededFields(u, plan), "after its removal: %+v", c)
	}
}

// An older process evaluates a plan's condition as it is written.
func TestJoinedConditionStandsAlone(t *testing.T) {
	t.Parallel()
	for upstream, want := range map[string]string{"": "a", "response.body.u == true": "au"} {
		u, plan := planOfRefund(t, upstream, "/refunds/",
			"{name: first, match: {path: /refunds}, success_when: 'response.body.a == true', "+needsOne+"}", lastRule)
		u.SuccessWhen = plan.SuccessWhen
		require.Equal(t, want, neededFields(u, approvals.Plan{}))
	}
}

func TestStatusesOfSeveralRules(t *testing.T) {
	t.Parallel()
	for _, c := range []struct {
		added, exact string
		want         []int
	}{
		{"", "", []int{200, 202}},
		{"", "success: [404], ", []int{404}},
		{"success: [200, 404], ", "", []int{200}},
		{"success: [202, 4xx], ", "success: [2xx, 404], ", []int{202, 404}},
		{"success: [404], ", "success: [200], ", nil},
	} {
		_, plan := planOfRefund(t, "", "/refunds/",
			"{name: first, match: {path: /refunds}, "+c.added+needsOne+"}", "{name: second, match: {}, "+c.exact+needsOne+"}")
		var got []int
		for _, status := range []int{200, 202, 404, 409} {
			if plan.Succeeded(status, []approvals.StatusRange{{From: 200, To: 299}}) {
				got = append(got, status)
			}
		}
		require.Equal(t, c.want, got, "%+v", c)
	}
}
