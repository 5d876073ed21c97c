package policy_test

import (
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"countersign/approvals"
	"countersign/policy"
)

func grantsConfig(rule string) (*policy.Config, error) {
	return policy.Parse("config.yaml", []byte(`
callers: [{name: bot, key_sha256: `+strings.Repeat("ab", 32)+`, upstreams: [billing]}]
people: [{name: ana, email: ana@example.com}, {name: bo, email: bo@example.com}, {name: chen, email: chen@example.com}]
groups: [{name: team, members: [ana, bo, chen]}]
upstreams: [{name: billing, base_url: "https://billing.internal"}]
rules:
  - name: refund
    match: {path: "/customers/{id}/refunds"}
    `+rule+`
`), func(string) string { return "" })
}

const grantStages = "\n    stages: [{name: team, need: [{from: [team], approvals: 2}]}]"

func refundCall(body string) approvals.Call {
	return approvals.Call{Upstream: "billing", Method: "POST", Path: "/customers/42/refunds", Query: "mode=live", Body: []byte(body)}
}

func TestGrantsPinValuesOfTheCall(t *testing.T) {
	t.Parallel()
	c, err := grantsConfig("grants: {max_duration: 1h, max_calls: 50, same: [vars.id, body.to.0.name, query.mode, method, path]}" + grantStages)
	require.NoError(t, err)
	bot, _ := c.Caller("bot")
	offer := func(body string) *approvals.GrantOffer { return c.Plan(bot, "", refundCall(body), time.Time{}).Grants }
	require.Equal(t, &approvals.GrantOffer{
		MaxDuration: time.Hour, MaxCalls: 50,
		Same:   []string{"body.to.0.name", "method", "path", "query.mode", "vars.id"},
		Values: []string{`"A & B"`, `"POST"`, `"/customers/42/refunds"`, `"live"`, `"42"`},
	}, offer(`{"to":[{"name":"A \u0026 B"}]}`))
	for body, want := range map[string]string{`7`: `7`, `"7"`: `"7"`, `1.5`: `1.5`, `true`: `true`, `null`: `null`} {
		require.Equal(t, want, offer(`{"to":[{"name":` + body + `}]}`).Values[0])
	}
	for _, body := range []string{
		``, `not JSON`, `{}`, `{"to":[]}`, `{"to":"x"}`, `{"to":[{"name":{}}]}`, `{"to":[{"name":"a","name":"b"}]}`, `{"to":[{"name":"a","Name":"b"}]}`,
		`{"to":[{"name":"` + strings.Repeat("x", 200) + `"}]}`,
	} {
		require.Nil(t, offer(body), body)
	}
}

func TestGrantsMistakes(t *testing.T) {
	t.Parallel()
	const limits = "grants: {max_duration: 1h, max_calls: 5"
	for rule, want := range map[string]string{
		"action: allow\n    " + limits + "}":                                      "grants applies only to rules with stages",
		"grants: {max_calls: 5}" + grantStages:                                    "max_duration",
		"grants: {max_duration: 1h, max_calls: 1001}" + grantStages:               "max_calls",
		limits + ", same: [customer]}" + grantStages:                              "same takes body.FIELD",
		limits + ", same: [vars.customer]}" + grantStages:                         `the path has no variable "customer"`,
		limits + ", same: [headers.X-Token]}" + grantStages:                       "is redacted",
		limits + ", same: [body.to.0.ssn]}\n    redact: [body.to]" + grantStages:  "is redacted",
		limits + ", same: [body.to.ssn]}\n    redact: [body.*.ssn]" + grantStages: "is redacted",
		limits + ", same: [form.card]}\n    redact: [body.card]" + grantStages:    "is redacted",
	} {
		_, err := grantsConfig(rule)
		require.ErrorContains(t, err, want, rule)
	}
	_, err := grantsConfig(limits + ", same: [body.to.name]}\n    redact: [body.to.ssn]" + grantStages)
	require.NoError(t, err)
}
