package policy_test

import (
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"countersign/approvals"
	"countersign/policy"
)

func TestAllowRuleAddsOnlyItsSuccessToOtherReadings(t *testing.T) {
	t.Parallel()
	const conditions = `, success: [200], success_when: 'response.body.ok == true'`
	for _, c := range []struct {
		preset, before, match, path string
		adds                        bool
	}{
		{match: `{path: /refunds}`, path: "/refunds/", adds: true},
		{match: `{path: /refunds}`, path: "/Refunds", adds: true},
		{match: `{path: /refunds}`, path: "/REFUNDS/", adds: true},
		{match: `{path: /refunds}`, path: "/refunds.json", adds: true},
		{match: `{path: /refunds/}`, path: "/refunds", adds: true},
		{match: `{path: /Refunds.json}`, path: "/refunds", adds: true},
		{match: `{path: /refunds}, budget: {calls: 5, per: 1h}`, path: "/refunds/", adds: true},
		{match: `{when: 'path == "/Refunds"'}`, path: "/refunds/", adds: true},
		{match: `{path: "/refunds/{id}", when: 'vars.id == "7"'}`, path: "/Refunds/7/", adds: true},
		{preset: "gitlab", match: `{path: /a/refunds}`, path: "/a%2FRefunds", adds: true},
		{preset: "gitlab", match: `{path: /a%2Fb}`, path: "/a/b", adds: true},
		{preset: "stripe", match: `{upstream: api, path: /v1/refunds, operation: [refunds.create]}`, path: "/v1/Refunds/", adds: true},
		{match: `{path: /refunds}`, path: "/charges/"},
		{match: `{path: /refunds, methods: [PUT]}`, path: "/refunds/"},
		{match: `{path: /refunds, when: 'body.amount < 5'}`, path: "/refunds/"},
		{match: `{path: /refunds, when: 'body.missing < 5'}`, path: "/refunds/"},
		{before: `{name: first, match: {path: /refunds, when: 'body.amount == 7'}, action: allow},`, match: `{path: /refunds}`, path: "/refunds/"},
	} {
		t.Run(c.match+" "+c.path, func(t *testing.T) {
			t.Parallel()
			if c.preset != "" {
				c.preset = ", preset: " + c.preset
			}
			text := `
people: [{name: bo, email: bo@example.com}]
callers: [{name: bot, key_sha256: "` + hashOf("key") + `", upstreams: [api]}]
upstreams: [{name: api, base_url: "https://api.example.com"` + c.preset + `}]
runs: [{name: job, callers: [bot], covers: [rest], max_calls: 7, stages: [{name: s, need: [{from: [bo], approvals: 1}]}]}]
rules: [` + c.before + `{name: small, match: ` + c.match + `, action: allow` + conditions + `},
  {name: rest, match: {upstream: api}, grants: {max_duration: 1h, max_calls: 5}, stages: [{name: s, need: [{from: [bo], approvals: 1}]}]}]`
			call := approvals.Call{
				Upstream: "api", Method: "POST", Path: c.path, Body: []byte(`{"amount":7}`),
				Headers: []approvals.Header{{Name: "Content-Type", Value: "application/json"}},
			}
			planOf := func(text string) (*policy.Config, approvals.Plan) {
				config, err := policy.Parse("test.yaml", []byte(text), func(string) string { return "" })
				require.NoError(t, err)
				return config, config.Plan(config.Callers[0], "", call, time.Time{})
			}
			config, plan := planOf(text)
			require.Equal(t, approvals.ActionApprove, plan.Action, plan.Reason)
			require.Len(t, config.RunsCovering("bot", plan), 1)
			response := approvals.Result{ResultSummary: approvals.ResultSummary{Status: 200}, Body: []byte(`{"ok":false}`)}
			failure, _ := config.Upstreams[0].CheckResponse(approvals.Ticket{Call: call, Plan: plan}, response)
			require.Equal(t, c.adds, strings.Contains(failure, "success_when"), failure)
			require.Equal(t, c.adds, plan.Success != nil)

			_, plain := planOf(strings.Replace(text, conditions, "", 1))
			plain.PolicyDigest = plan.PolicyDigest
			if plain.Grants != nil {
				plain.Grants.OldPolicyDigest = plan.Grants.OldPolicyDigest
			}
			plain.Success, plain.SuccessWhen = plan.Success, plan.SuccessWhen
			require.Equal(t, plain, plan, "waiting tickets, standing approvals and runs depend on the rest of the plan")
		})
	}
}
