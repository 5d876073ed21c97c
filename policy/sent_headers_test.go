package policy_test

import (
	"testing"

	"github.com/stretchr/testify/require"

	"countersign/approvals"
	"countersign/internal/call/callcheck"
)

func TestRulesAndTitlesReadTheHeadersThatAreSent(t *testing.T) {
	t.Parallel()
	const ask = `{name: ask, match: {}, summary: {title: "Run in {{ headers['x-mode'] }}"}, stages: ` + stageForBo + "}"
	explain := func(settings, call string) (approvals.Plan, *approvals.Summary) {
		file := billingWith(settings)
		file["rules"] = `rules: [{name: test, action: allow, match: {when: 'headers["x-mode"] != "live"'}}, ` + ask + "]\n"
		e := explainWire(parse(t, file), call)
		return e.Plan, e.Summary
	}
	for _, call := range []string{"POST /a", "POST /a\nx-mode: test"} {
		plan, summary := explain("set_headers: {X-Mode: live}", call)
		require.Equal(t, "ask", plan.Rule)
		require.Equal(t, "Run in live", summary.Title)
	}
	plan, _ := explain("set_headers: {X-Mode: test}", "POST /a")
	require.Equal(t, "test", plan.Rule)

	plan, summary := explain("credentials: {header: X-Mode, value: env:HOOKS_TOKEN}", "POST /a")
	require.Equal(t, "ask", plan.Rule)
	require.Contains(t, summary.Error, "its value is secret")

	plan, _ = explain("credentials: {header: X-HTTP-Method-Override, value: env:HOOKS_TOKEN}", "POST /a")
	require.Contains(t, plan.Reason, "method override")
}

func TestASubmittedHeaderThatIsReplacedGetsTheRightAdvice(t *testing.T) {
	t.Parallel()
	u := parse(t, billingWith("set_headers: {X-Mode: live}")).Upstreams[0]
	got := callcheck.Call(wire("POST /a?fields=a;b\nx-mode: test"), u.Allowlist())
	require.Len(t, got, 2)
	require.ErrorContains(t, got[0].Err, "set_headers; leave it out")
	require.ErrorContains(t, got[1].Err, "semicolon, at which some servers start a new parameter; write it as %3B")
}

func TestGrantPinsTheHeadersThatSelectAnAccount(t *testing.T) {
	t.Parallel()
	with := func(name, value string) approvals.Call {
		call := couponCall("POST", "", "{}")
		call.Headers = append(call.Headers, approvals.Header{Name: name, Value: value})
		return call
	}
	plain, one, other := couponCall("POST", "", "{}"), with("Stripe-Account", "acct_1"), with("Stripe-Account", "acct_other")
	c := scopedConfig(t, scopedRule("methods: [POST]", ""))
	require.False(t, grantCovers(t, c, grantOn(t, c, plain), other))
	require.True(t, grantCovers(t, c, grantOn(t, c, plain), with("X-Request-Id", "7")))
	owner := grantOn(t, c, one)
	require.Equal(t, []string{`headers.stripe-account = "acct_1"`}, shownScope(c, owner))
	require.True(t, grantCovers(t, c, owner, one))
	require.False(t, grantCovers(t, c, owner, other))
	require.False(t, grantCovers(t, c, owner, plain))

	released := func(p *approvals.Plan) { p.Grants.Reach, p.Grants.Implied = "", nil }
	require.True(t, grantCovers(t, c, grantOn(t, c, plain, released), plain))
	require.False(t, grantCovers(t, c, grantOn(t, c, plain, released), other))
	owner = grantOn(t, c, one, released)
	require.NotNil(t, owner.GrantOver(c.Directory(), c.Today(owner), noon), "its account was never pinned")

	c = scopedConfig(t, scopedRule("methods: [POST]", "same: [headers.stripe-account]"))
	require.True(t, grantCovers(t, c, grantOn(t, c, one, released), one))
	c = scopedConfig(t, scopedRule("methods: [POST]", "may_differ: [headers.Stripe-Account]"))
	require.True(t, grantCovers(t, c, grantOn(t, c, one), other))
}
