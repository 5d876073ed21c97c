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

const staffConfig = `
slack: {bot_token: env:SLACK_BOT_TOKEN, signing_secrets: [env:SLACK_SIGNING_SECRET], team_ids: [T0], app_id: A0, channel: C0X}
logins: [{issuer: "https://ci.example", audience: countersign}]
callers:
  - {name: bot, key_sha256: env:PAYROLL_KEY_SHA256, upstreams: [billing], requesters: slack}
  - {name: ci, login: {issuer: "https://ci.example", claims: {repository: acme/pay}, requester: actor_id}, upstreams: [billing]}
people:
  - {name: max, slack: U0MAX, manager: eve}
  - {name: eve, email: eve@example.com}
  - {name: bo, slack: U0BO, actors: {issuer: "https://ci.example", id: 77}}
  - {name: renovate, actors: [{issuer: "https://ci.example", id: "9"}]}
groups:
  - {name: support, slack_usergroup: S0SEC, manager: max}
  - {name: audit, members: [bo]}
upstreams: [{name: billing, base_url: "https://billing.internal"}]
rules:
  - {name: ask, match: {upstream: billing}, stages: [{name: s, need: [{from: ["requester:manager"], approvals: 1}]}]}
`

func staffWith(t *testing.T, edits ...string) *policy.Config {
	t.Helper()
	return enrolledWith(t, strings.NewReplacer(edits...).Replace(staffConfig),
		memberWithAddress("U0MAX", "max@example.com"), memberWithAddress("U0SAM", "sam@example.com"),
		memberWithAddress("U1MAX", "max+2@example.com"), memberWithAddress("U0EVE", "eve@example.com"), memberWithAddress("U0NOMAIL", ""),
		policy.SlackUser{ID: "U0GUEST", TeamID: "T0", Email: "g@example.org", Guest: true},
		policy.SlackUser{ID: "U0BOT", TeamID: "T0", Email: "b@example.com", Bot: true},
		policy.SlackUser{ID: "U0EXT", TeamID: "T9", Email: "e@example.org"})
}

func TestAnyColleagueCanAsk(t *testing.T) {
	t.Parallel()
	c := staffWith(t)
	require.Empty(t, c.Warnings())
	bot, _ := c.Caller("bot")
	for who, want := range map[string]string{
		"Sam@Example.com": "slack:U0SAM", "U0SAM": "slack:U0SAM", "slack:U0SAM": "slack:U0SAM", "g@example.org": "slack:U0GUEST",
		"max@example.com": "max", "max+x@example.com": "max", "U1MAX": "max", "slack:U0MAX": "max", "U0EVE": "eve",
	} {
		got, err := c.RequesterOf(bot, who)
		require.NoError(t, err, who)
		require.Equal(t, want, got, who)
	}
	for who, why := range map[string]string{"U0BOT": "a bot", "U0EXT": "workspaces", "U0NOMAIL": "users:read.email", "sam": "in the Slack workspace", "77": "in the Slack workspace"} {
		_, err := c.RequesterOf(bot, who)
		require.ErrorContains(t, err, why, who)
	}
	ci, _ := c.Caller("ci")
	_, err := c.RequesterOf(ci, "U0SAM")
	require.ErrorIs(t, err, policy.ErrNoRequester)
	require.NotContains(t, c.Directory().People, "slack:U0SAM", "a requester gains no right")

	plan := c.Plan(bot, "max", approvals.Call{Upstream: "billing", Method: "POST", Path: "/"}, time.Time{})
	require.Equal(t, []string{"max", "slack:U1MAX"}, plan.Excluded, "the second account stays excluded if its address changes")
}

func TestManagersOfPeopleAndGroups(t *testing.T) {
	t.Parallel()
	managers := staffWith(t).Directory().Managers
	require.Equal(t, []string{"max"}, managers["slack:U0SAM"])
	require.Equal(t, []string{"eve"}, managers["max"])
	require.Empty(t, staffWith(t, ", manager: eve", "").Directory().Managers["max"], "no one is their own manager")
	twice := staffWith(t, "{name: audit, members: [bo]}", "{name: other, slack_usergroup: S0SEC, manager: eve}")
	require.Equal(t, []string{"max", "eve"}, twice.Directory().Managers["slack:U0SAM"])
}

func TestManagerRuleDoesNotReplaceAnAddedRule(t *testing.T) {
	t.Parallel()
	c := staffWith(t, "rules:\n", "rules:\n  - {name: freeze, continue: true, match: {}, stages: [{name: s, need: [{from: [audit], approvals: 1}]}]}\n")
	bot, _ := c.Caller("bot")
	plan := c.Plan(bot, "slack:U0SAM", approvals.Call{Upstream: "billing", Method: "POST", Path: "/"}, time.Time{})
	require.ElementsMatch(t, []string{approvals.RequestersManager, "audit"}, plan.Asks())
	require.Equal(t, approvals.DistinctTicket, plan.Distinct)
}

func TestStaffSettingsAreChecked(t *testing.T) {
	t.Parallel()
	for want, edit := range map[string][2]string{
		"cannot be their own manager":    {"manager: eve", "manager: max"},
		`unknown person "zed"`:           {"manager: max", "manager: zed"},
		"name different managers":        {"{name: audit, members: [bo]}", "{name: a, members: [bo], manager: max}\n  - {name: b, members: [bo], manager: eve}"},
		"cannot have standing approvals": {"{name: ask, ", "{name: ask, grants: {max_duration: 1h, max_calls: 5}, "},
		"a run cannot cover it":          {"rules:", `runs: [{name: r, callers: [bot], covers: [ask], stages: [{name: s, need: [{from: ["requester:manager"], approvals: 1}]}]}]` + "\nrules:"},
		"only in a stage":                {"{name: ask, ", `{name: ask, break_glass: {from: ["requester:manager"]}, `},
		"only 1 person may decide":       {"approvals: 1", "approvals: 2"},
		"with requesters: slack":         {"email: eve@example.com", `login: {issuer: "https://ci.example", subject: eve}`},
		"requesters must be slack":       {"requesters: slack", "requesters: all"},
		"is already defined":             {`id: "9"`, `id: "77"`},
		"any project can carry":          {"repository: acme/pay", `actor_id: "77"`},
		"from must be before until":      {"manager: eve", "away: {from: 2027-02-02, until: 2027-02-01}"},
	} {
		_, err := policy.Parse("config.yaml", []byte(strings.Replace(staffConfig, edit[0], edit[1], 1)), getenv)
		require.ErrorContains(t, err, want)
	}
}

func TestTwoPeopleStandInForEachOtherAtDifferentTimes(t *testing.T) {
	t.Parallel()
	staffWith(t, "manager: eve", "away: {from: 2027-07-01, until: 2027-07-15, delegate: eve}",
		"email: eve@example.com", "email: eve@example.com, away: {from: 2027-07-15, until: 2027-08-01, delegate: max}")
}

func TestConditionOnAPersonWhoIsNotListed(t *testing.T) {
	t.Parallel()
	load := func(name string) error {
		text := strings.Replace(staffConfig, "match: {upstream: billing}", `match: {when: 'on_behalf_of == "`+name+`"'}`, 1)
		_, err := policy.Parse("config.yaml", []byte(text), getenv)
		return err
	}
	require.NoError(t, load("slack:U0SAM"))
	require.ErrorContains(t, load("slack:U0MAX"), `did you mean "max"?`)
	require.ErrorContains(t, load("sam@example.com"), "never equals")
}

func TestPolicyTestsAskTheManager(t *testing.T) {
	t.Parallel()
	c, err := policy.Parse("config.yaml", []byte(staffConfig), getenv)
	require.NoError(t, err)
	f, err := policy.ParseFixture("test.yaml", []byte(`
usergroups: {S0SEC: ["slack:U0SAM"]}
cases:
  - name: the manager approves
    call: {caller: bot, on_behalf_of: U0SAM, upstream: billing, method: POST, path: /refunds}
    decisions: [{person: max, verdict: approve}]
    expect: {can_approve: [max], verdict: approved}
`))
	require.NoError(t, err)
	require.Empty(t, f.Run(c)[0].Differences)
}

func TestBacktestDoesNotGuessTheManagerOffline(t *testing.T) {
	t.Parallel()
	call := approvals.Call{Upstream: "billing", Method: "POST", Path: "/x"}
	offline, err := policy.Parse("config.yaml", []byte(staffConfig), getenv)
	require.NoError(t, err)
	bot, _ := offline.Caller("bot")
	plan := offline.Plan(bot, "slack:U0SAM", call, noon)
	plan.Roster = map[string][]string{approvals.RequestersManager: {"max"}}
	b := policy.NewBacktest(policy.BacktestConfig{Candidate: offline})
	b.Add(backtest.Recorded{TicketID: "tkt_1", CreatedAt: noon, Caller: "bot", OnBehalfOf: "slack:U0SAM", Call: call, Plan: plan, State: approvals.Succeeded})
	require.Equal(t, 1, b.Report().Same)
	require.Equal(t, 1, b.Report().Unjudged)
}

func TestALoginThatAnyProjectCanUseDoesNotLoad(t *testing.T) {
	t.Parallel()
	for _, claims := range []string{"ref: refs/heads/main", `actor_id: "77"`, "environment: prod, workflow: deploy", "build_branch: main"} {
		text := strings.Replace(staffConfig, "repository: acme/pay}, requester: actor_id", claims+"}", 1)
		_, err := policy.Parse("config.yaml", []byte(text), getenv)
		require.ErrorContains(t, err, "any project can carry", claims)
		staffWith(t, "claims: {repository: acme/pay}", "subject: job, claims: {"+claims+"}")
	}
}
