package policy_test

import (
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"countersign/approvals"
	"countersign/policy"
)

const enrollingConfig = `
slack: {bot_token: env:SLACK_BOT_TOKEN, signing_secrets: [env:SLACK_SIGNING_SECRET], team_ids: [T0], app_id: A0, channel: C0X}
pagerduty: {token: env:UPSTREAM_SECRET}
callers: [{name: bot, key_sha256: env:PAYROLL_KEY_SHA256, owners: [ana], upstreams: [billing]}]
people: [{name: ana, slack: U0ANA}, {name: dee, email: dee@example.com}]
groups:
  - {name: security, slack_usergroup: S0SEC, enroll: true}
  - {name: listed, slack_usergroup: S0SEC}
  - {name: oncall, pagerduty: {schedule: P123ABC}}
upstreams: [{name: billing, base_url: "https://billing.internal"}]
rules: [{name: ask, match: {upstream: billing}, stages: [{name: s, need: [{from: [security, listed, oncall], approvals: 1}]}]}]
`

func memberWithAddress(id, email string) policy.SlackUser {
	return policy.SlackUser{ID: id, TeamID: "T0", Email: email, EmailConfirmed: true}
}

// enrolledWith loads a configuration in which these users are the members of the user group.
func enrolledWith(t *testing.T, text string, users ...policy.SlackUser) *policy.Config {
	t.Helper()
	c, err := policy.Parse("config.yaml", []byte(text), getenv)
	require.NoError(t, err)
	group, facts := policy.SlackGroup{ID: "S0SEC", Members: []string{"U0UNKNOWN"}}, policy.Facts{Users: map[string]policy.SlackUser{}}
	for _, u := range users {
		facts.Users[u.ID], group.Members = u, append(group.Members, u.ID)
	}
	facts.Groups = map[string]policy.SlackGroup{
		"S0SEC": group, "pagerduty:P123ABC": {ID: "pagerduty:P123ABC", Members: []string{"Bo@example.com", "dee@example.com", "mo@example.com"}},
	}
	return c.With(facts)
}

func TestEnrollAddsOnePersonPerHuman(t *testing.T) {
	t.Parallel()
	c := enrolledWith(t, enrollingConfig,
		memberWithAddress("U0ANA", "ana@example.com"), memberWithAddress("U0BO", "bo@example.com"),
		memberWithAddress("U1BO", "BO@example.com"), memberWithAddress("U1ANA", "ana@example.com"), memberWithAddress("U0DEE", "dee@example.com"),
		memberWithAddress("U0NOMAIL", ""), policy.SlackUser{ID: "U0MO", TeamID: "T0", Email: "mo@example.com"},
		policy.SlackUser{ID: "U0GUEST", TeamID: "T0", Email: "g@example.com", Guest: true},
		policy.SlackUser{ID: "U0BOT", TeamID: "T0", Email: "b@example.com", Bot: true},
		policy.SlackUser{ID: "U0LEFT", TeamID: "T0", Email: "l@example.com", Deleted: true},
		policy.SlackUser{ID: "U0EXT", TeamID: "T9", Email: "e@example.com"},
	)
	members := func(group string) []string { return approvals.Names(c.Directory().Members([]string{group})) }
	require.Equal(t, []string{"ana", "slack:U0BO", "slack:U0MO"}, members("security"))
	require.Equal(t, []string{"ana"}, members("listed"), "a group without enroll counts only listed people")
	require.Equal(t, []string{"dee", "slack:U0BO"}, members("oncall"), "an unconfirmed address is not on call")
	for account, why := range map[string]string{"U1BO": "as slack:U0BO", "U1ANA": "as ana", "U0DEE": "as dee", "U0NOMAIL": "users:read.email"} {
		require.Contains(t, c.EnrollRefusal(account), why)
		_, known := c.Directory().BySlack(account)
		require.False(t, known, account)
	}
	bot, _ := c.Caller("bot")
	for _, who := range []string{"bo@example.com", "U0BO", "slack:U0BO", "slack:U1BO"} {
		plan := c.Plan(bot, who, approvals.Call{Upstream: "billing", Method: "POST", Path: "/x"}, noon)
		require.Equal(t, []string{"ana", "slack:U0BO", "slack:U1BO"}, plan.Excluded, who)
	}
}

func TestEnrolledRequesterStaysExcluded(t *testing.T) {
	t.Parallel()
	ticket := approvals.Ticket{Caller: "bot", OnBehalfOf: "slack:U0BO", CreatedAt: noon, Call: approvals.Call{Upstream: "billing", Method: "POST", Path: "/x"}}
	listed := enrolledWith(t, strings.Replace(enrollingConfig, "people: [", "people: [{name: bo, slack: U0BO}, ", 1), memberWithAddress("U0BO", ""))
	require.Contains(t, listed.Today(ticket).Excluded, "bo", "after being added to people")
	require.Equal(t, approvals.ActionApprove, enrolledWith(t, enrollingConfig).Today(ticket).Action, "leaving the group does not deny the call")
}

func TestEnrollAndPagerDutyMistakes(t *testing.T) {
	t.Parallel()
	for _, c := range [][3]string{
		{"slack_usergroup: S0SEC, enroll", "members: [ana], enroll", "enroll applies only with slack_usergroup"},
		{"{name: ana, slack: U0ANA}", "{name: ana, key_sha256: env:BO_KEY_SHA256}", "would count as a second person"},
		{"name: dee,", `name: "slack:U0BO",`, "a name is 1 to 64"},
		{"pagerduty: {token: env:UPSTREAM_SECRET}", "", "needs an API token"},
		{"UPSTREAM_SECRET}", "UPSTREAM_SECRET, api_url: http://pagerduty.example}", "must be https"},
		{"P123ABC", "Primary", "not its name"},
		{"name: oncall,", "name: oncall, members: [ana],", "cannot have members"},
		{"groups:", "operators: [oncall]\ngroups:", "cannot be an operator"},
	} {
		_, err := policy.Parse("config.yaml", []byte(strings.Replace(enrollingConfig, c[0], c[1], 1)), getenv)
		require.ErrorContains(t, err, c[2])
	}
}

func TestFixtureNamesEnrolledAndOnCallPeople(t *testing.T) {
	t.Parallel()
	c, err := policy.Parse("config.yaml", []byte(enrollingConfig), getenv)
	require.NoError(t, err)
	f, err := policy.ParseFixture("f.yaml", []byte(`
usergroups: {S0SEC: ["slack:U0BO"], P123ABC: [dee]}
cases:
  - name: both can approve
    call: {caller: bot, upstream: billing, method: POST, path: /x}
    expect: {rule: ask, can_approve: [dee, "slack:U0BO"]}
`))
	require.NoError(t, err)
	got := f.Run(c)[0]
	require.True(t, got.OK, "%+v", got)
}
