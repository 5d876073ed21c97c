package policy_test

import (
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"countersign/approvals"
	"countersign/policy"
	"countersign/policy/backtest"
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
		MaxDuration: time.Hour, MaxCalls: 50, Reach: offer(`{"to":[{"name":"other"}]}`).Reach, OldPolicyDigest: c.Digest,
		Same:   []string{"body.to.0.name", "method", "path", "query.mode", "vars.id"},
		Values: []string{`"A & B"`, `"POST"`, `"/customers/42/refunds"`, `"live"`, `"42"`},
	}, offer(`{"to":[{"name":"A \u0026 B"}]}`))
	for body, want := range map[string]string{`7`: `7`, `"7"`: `"7"`, `1.5`: `1.5`, `true`: `true`, `null`: `null`} {
		require.Equal(t, want, offer(`{"to":[{"name":` + body + `}]}`).Values[0])
	}
	for _, body := range []string{
		``, `not JSON`, `{}`, `{"to":[]}`, `{"to":"x"}`, `{"to":[{"name":{}}]}`, `{"to":[{"name":"a","name":"b"}]}`, `{"to":[{"name":"a","Name":"b"}]}`,
		`{"to":[{"name":"` + strings.Repeat("x", 400) + `"}]}`,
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
		limits + ", at_most: [method]}" + grantStages:                             "at_most takes body.FIELD",
		limits + ", at_most: [body.n], same: [body.n]}" + grantStages:             "body.n is also in same",
		limits + ", at_most: [body.n]}\n    redact: [body.n]" + grantStages:       "is redacted",
		limits + ", may_differ: [path]}" + grantStages:                            "may_differ takes method",
		limits + ", may_differ: [method], same: [method]}" + grantStages:          "method is also in same",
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

const customerGrants = "grants: {max_duration: 1h, max_calls: 2, same: [body.customer]}" + grantStages

func TestFixturesUnderstandGrants(t *testing.T) {
	t.Parallel()
	c, err := grantsConfig(customerGrants)
	require.NoError(t, err)
	call := func(customer, more string) string {
		return "call: {caller: bot, upstream: billing, method: POST, path: /customers/42/refunds, body: {customer: " + customer + "}" + more + "}"
	}
	f, err := policy.ParseFixture("grants.yaml", []byte(`
cases:
  - name: covered
    `+call("a", "")+`
    decisions: [{person: ana, verdict: approve, grant: 1h}, {person: bo, verdict: approve, grant: 30m, after: 5m}]
    expect: {grants: {max_duration: 1h, max_calls: 2, same: [body.customer]}, verdict: approved}
    similar:
      - {`+call("b", "")+`, covered: false}
      - {`+call("a", ", on_behalf_of: ana")+`, covered: false}
      - {`+call("a", "")+`, after: 34m, covered: true}
      - {`+call("a", "")+`, after: 35m, covered: false}
  - name: exhausted
    `+call("a", "")+`
    decisions: [{person: ana, verdict: approve, grant: 1h, grant_calls: 1}, {person: bo, verdict: approve, grant: 1h}]
    expect: {verdict: approved}
    similar: [{`+call("a", "")+`, covered: true}, {`+call("a", "")+`, covered: false}]
  - name: wrong
    `+call("a", "")+`
    decisions: [{person: ana, verdict: approve, grant: 1h}, {person: bo, verdict: approve}]
    expect: {grants: none}
    similar: [{`+call("a", "")+`, covered: true}]
`))
	require.NoError(t, err)
	var failed []string
	for _, r := range f.Run(c) {
		for _, d := range r.Differences {
			failed = append(failed, r.Name+" "+d.Field+": "+d.Got)
		}
	}
	require.Equal(t, []string{"wrong grants: {max_duration: 1h, max_calls: 2, same: [body.customer]}", "wrong similar[0].covered: false"}, failed)
}

func TestExplainSaysWhyNoGrantIsOffered(t *testing.T) {
	t.Parallel()
	c, err := grantsConfig(customerGrants)
	require.NoError(t, err)
	bot, _ := c.Caller("bot")
	require.Equal(t, "body.customer cannot be pinned: there is no such field", c.Explain(bot, "", refundCall(`{}`), time.Time{}).NoGrant)
	require.Empty(t, c.Explain(bot, "", refundCall(`{"customer":"a"}`), time.Time{}).NoGrant)
}

func TestBacktestUnderstandsGrants(t *testing.T) {
	t.Parallel()
	with, err := grantsConfig(customerGrants)
	require.NoError(t, err)
	without, err := grantsConfig(strings.TrimSpace(grantStages))
	require.NoError(t, err)
	bot, _ := with.Caller("bot")
	run := func(candidate, recorded *policy.Config) backtest.Report {
		b := policy.NewBacktest(policy.BacktestConfig{Candidate: candidate})
		for i, customer := range []string{"a", "a", "a", "a", "a", "b"} {
			at, call := time.Date(2026, 3, 2, 9, 59-i, 0, 0, time.UTC), refundCall(`{"customer":"`+customer+`"}`)
			b.Add(backtest.Recorded{CreatedAt: at, Caller: "bot", Call: call, Plan: recorded.Plan(bot, "", call, at), State: approvals.Succeeded})
		}
		return b.Report()
	}
	added := run(with, without)
	require.Equal(t, []backtest.GrantEstimate{{Rule: "refund", Calls: 6, AtMost: 3}}, added.Grants)
	require.Equal(t, backtest.Looser, added.Changes[0].Direction)
	require.Equal(t, "2 in 1h, same body.customer", added.Changes[0].After.Grants)
	require.Equal(t, backtest.Stricter, run(without, with).Changes[0].Direction)
	same := run(with, with)
	require.Equal(t, []int{6, 6, 0}, []int{same.Same, same.Grants[0].Covered, same.Votes.Approved})
}
