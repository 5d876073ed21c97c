package policy_test

import (
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"countersign/approvals"
	"countersign/policy"
)

const guessedConfig = `
people: [{name: ana, slack: U0ANA}]
callers:
  - name: bot
    key_sha256: env:PAYROLL_KEY_SHA256
    upstreams: [billing]
    callbacks: {origins: ["https://hooks.example.com"], secret: env:PAYROLL_CALLBACK_SECRET}
upstreams:
  - name: billing
    base_url: https://billing.internal
forms:
  - name: refund
    title: Refund
    for: [ana]
    caller: bot
    fields: [{name: amount, label: Amount, type: integer, max: 5}]
    call: {upstream: billing, method: POST, path: /refunds, body: {amount: "{{ fields.amount }}"}}
    result:
      success: Done
rules:
  - name: ask
    match: {upstream: billing}
    stages:
      - name: s
        need: [{from: [ana], approvals: 1}]
`

func parseGuess(before, after string) (*policy.Config, error) {
	return policy.Parse("config.yaml", []byte(strings.Replace(guessedConfig, before, after, 1)), getenv)
}

func TestAGuessedSettingGetsTheRightOne(t *testing.T) {
	t.Parallel()
	const rule, match = "  - name: ask\n", "match: {upstream: billing"
	for _, c := range []struct{ before, after, hint string }{
		{rule, rule + "    approvers: [ana]\n", "the valid fields are action, announce, assurance"},
		{rule, rule + "    timeout: 1h\n", "expires_in"},
		{rule, rule + "    when: 'true'\n", "match"},
		{"      - name: s\n", "      - name: s\n        remind_after: 1h\n", "remind"},
		{"base_url:", "url:", "base_url"},
		{match, match + ", when: amount > 1000", "write body.amount"},
		{match, match + ", when: total > 1000", "write body.total"},
		{match, match + ", when: customer.id == 1", "write body.customer"},
		{match, match + ", when: request.body.amount > 1", `leave out "request."`},
		{match, match + ", when: response.body.id > 1", `a match cannot read the response`},
		{"success: Done", "success: {{ response.body.id }}", "put the text in quotes"},
		{"success: Done", "success: {{ money(response.body.amount, 'EUR') }} refunded", "put the text in quotes"},
		{"env:PAYROLL_KEY_SHA256", "[env:PAYROLL_KEY_SHA256, env:BO_KEY_SHA256]", "keys: [{name: old, sha256:"},
	} {
		_, err := parseGuess(c.before, c.after)
		require.ErrorContains(t, err, c.hint, c.after)
	}
	for _, condition := range []string{"length(path) > 1", "bdy.amount > 1"} {
		_, err := parseGuess(match, match+", when: '"+condition+"'")
		require.Error(t, err)
		require.NotContains(t, err.Error(), "field of the body")
	}
}

func TestDelegatesAreListedPeople(t *testing.T) {
	t.Parallel()
	const people = "people: [{name: ana, slack: U0ANA}"
	with := func(delegates string) (*policy.Config, error) {
		return parseGuess(people, "delegates: "+delegates+"\ngroups: [{name: team, members: [ana]}]\n"+people+", {name: bo, slack: U0BO}")
	}
	for delegates, want := range map[string]string{
		"{ana: ana}": "their own delegate", "{U0ANA: ana}": "their own delegate", "{ana: bo, U0ANA: bo}": "already has a delegate",
		"{ana: U0BO}": "not a member ID", "{ana: zed}": `unknown person "zed"`, "{Nia Long: bo}": "a Slack member ID",
		"{ana: team}": "a delegate is one person", "{team: bo}": "give each member a delegate", "[ana]": "must be a mapping", "{ana: [bo]}": "the delegate of ana",
	} {
		_, err := with(delegates)
		require.ErrorContains(t, err, want, delegates)
	}

	c, err := with("{ana: bo, U0BO: ana, 'slack:U03NIA': bo}")
	require.NoError(t, err)
	require.Equal(t, map[string]string{"ana": "bo", "bo": "ana", "slack:U03NIA": "bo"}, c.Directory().Delegates)
	require.ErrorContains(t, c.Advice(), "no effect without Slack")
	away := c.With(policy.Facts{Absences: map[string]approvals.Absence{"slack:U0ANA": {}}})
	require.Contains(t, away.Directory().Entered, "ana")
	require.Equal(t, c.Digest, away.Digest)
	other, err := with("{ana: bo}")
	require.NoError(t, err)
	require.NotEqual(t, c.Digest, other.Digest)
}

func TestOriginMayEndInASlash(t *testing.T) {
	t.Parallel()
	plain, err := parseGuess("", "")
	require.NoError(t, err)
	slashed, err := parseGuess("hooks.example.com", "hooks.example.com/")
	require.NoError(t, err)
	require.Equal(t, plain.Callers[0].Origins, slashed.Callers[0].Origins)
	require.Equal(t, plain.Digest, slashed.Digest)
	_, err = parseGuess("hooks.example.com", "hooks.example.com//")
	require.ErrorContains(t, err, "must not have a path")
}

func TestPolicyTestSaysWhyAFormRefusedItsFields(t *testing.T) {
	t.Parallel()
	config, err := parseGuess("", "")
	require.NoError(t, err)
	fixture := parseFixtureText(t, `cases: [{name: large, form: refund, requester: ana, fields: {amount: 6}, expect: {rule: ask}}]`)
	differences := fixture.Run(config)[0].Differences
	require.Len(t, differences, 1)
	require.Regexp(t, `refused: amount: .*5`, differences[0].Got)
}

func TestPolicyTestSaysThatABudgetSkipsAForm(t *testing.T) {
	t.Parallel()
	config, err := parseGuess("rules:\n", "rules:\n  - {name: small, match: {upstream: billing}, action: allow, budget: {calls: 5, per: 1h}}\n")
	require.NoError(t, err)
	fixture := parseFixtureText(t, `cases: [{name: small, form: refund, requester: ana, fields: {amount: 1}, expect: {rule: small}}]`)
	walk := fixture.Run(config)[0].Walk
	require.False(t, walk[0].Matched)
	require.Equal(t, "a budget never covers a form's call", walk[0].Why)
	require.True(t, walk[1].Matched)
}

func TestMemberWhoIsListedByAddressIsNamedWithTheirID(t *testing.T) {
	t.Parallel()
	text := strings.Replace(enrollingConfig, "[security, listed, oncall], approvals: 1", "[security], approvals: 2", 1)
	c := enrolledWith(t, text, memberWithAddress("U0BO", "bo@example.com"), memberWithAddress("U0DEE", "Dee@example.com"))
	advice := c.Advice()
	require.Len(t, advice, 1)
	require.Contains(t, advice[0].Message, `"dee" has no Slack member ID`)
	require.Empty(t, c.Warnings(), "--strict accepts what a release accepted")
	bot, _ := c.Caller("bot")
	call := approvals.Call{Upstream: "billing", Method: "POST", Path: "/x"}
	require.Contains(t, c.Explain(bot, "", call, noon).Problem, "the entry of dee under people needs slack: U0DEE")

	c = enrolledWith(t, text, memberWithAddress("U0BO", ""))
	require.Contains(t, c.Explain(bot, "", call, noon).Problem, "U0BO cannot be enrolled until the Slack app has the scope users:read.email")

	for before, after := range map[string]string{"name: dee,": "name: dee, slack: U0DEE,", "channel: C0X": "channel: C0X, match_email: true, email_domains: [example.com]"} {
		c = enrolledWith(t, strings.Replace(text, before, after, 1), memberWithAddress("U0BO", "bo@example.com"), memberWithAddress("U0DEE", "dee@example.com"))
		require.Empty(t, c.Advice())
		require.Empty(t, c.Explain(bot, "", call, noon).Problem)
	}
}
