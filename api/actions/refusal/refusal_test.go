package refusal_test

import (
	"net/http"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"countersign/api/actions/refusal"
	"countersign/approvals"
	"countersign/policy"
)

const twoStages = `
people: [{name: ana, slack: U0ANA0001}, {name: bo, slack: U0BO00001}, {name: chen, slack: U0CHEN001}]
groups: [{name: payments, members: [ana]}, {name: security, members: [bo]}]
callers: [{name: bot, key_sha256: env:HASH, upstreams: [billing]}]
upstreams: [{name: billing, base_url: "https://billing.internal"}]
rules:
  - name: all
    match: {}
    stages: [{name: peer, need: [{from: [payments], approvals: 1}]}, {name: review, need: [{from: [security], approvals: 1}]}]
`

func TestAdviceTellsALaterApproverToWait(t *testing.T) {
	t.Parallel()
	config, err := policy.Parse("test.yaml", []byte(twoStages), func(string) string { return strings.Repeat("ab", 32) })
	require.NoError(t, err)
	caller, _ := config.Caller("bot")
	call := approvals.Call{Upstream: "billing", Method: http.MethodPost, Path: "/refunds"}
	ticket := approvals.Ticket{State: approvals.Pending, Call: call, Plan: config.Plan(caller, "", call, time.Unix(0, 0))}

	require.Equal(t, "You can decide in stage 2 (review), when the earlier stages are complete.", refusal.Advice(config, ticket, "bo", false))
	require.Contains(t, refusal.Advice(config, ticket, "chen", false), "You are not in the group payments")
}

func TestAdviceAsksForAnEntryUnderPeopleOnlyIfItWouldHelp(t *testing.T) {
	t.Parallel()
	advice := func(group string, links map[string]string) string {
		text := "slack: {app_id: A0APP0001, bot_token: env:HASH, signing_secrets: [env:HASH], team_ids: [T0TEAM001]}" +
			strings.NewReplacer("members: [ana]", group, ", slack: U0CHEN001", ", email: chen@example.com").Replace(twoStages)
		config, err := policy.Parse("test.yaml", []byte(text), func(string) string { return strings.Repeat("ab", 32) })
		require.NoError(t, err)
		config = config.With(policy.Facts{Links: links, Groups: map[string]policy.SlackGroup{"S0PAYMENT": {ID: "S0PAYMENT", Members: []string{"U0CHEN001"}}}})
		caller, _ := config.Caller("bot")
		call := approvals.Call{Upstream: "billing", Method: http.MethodPost, Path: "/refunds"}
		ticket := approvals.Ticket{State: approvals.Pending, Call: call, Plan: config.Plan(caller, "", call, time.Unix(0, 0))}
		return refusal.Advice(config, ticket, "chen", false)
	}
	linked := map[string]string{"chen": "U0CHEN001"}
	require.Contains(t, advice("slack_usergroup: S0PAYMENT", nil), "knows no Slack account of yours")
	require.Contains(t, advice("slack_usergroup: S0PAYMENT", linked), "counts only accounts that are listed under people")
	require.NotContains(t, advice("slack_usergroup: S0PAYMENT, enroll: true", linked), "under people")
}

func TestRefusalNamesTheMissingMemberIDAndOnlyTheRulesGroups(t *testing.T) {
	t.Parallel()
	text := "slack: {app_id: A0APP0001, bot_token: env:HASH, signing_secrets: [env:HASH], team_ids: [T0TEAM001], channel: C0X}" + strings.NewReplacer(
		"members: [ana]}", "slack_usergroup: S0PAYMENT, enroll: true}, {name: support, slack_usergroup: S0SUPPORT, enroll: true}",
		"slack: U0CHEN001", "email: chen@example.com", "slack: U0BO00001", "email: bo@example.com").Replace(twoStages)
	config, err := policy.Parse("test.yaml", []byte(text), func(string) string { return strings.Repeat("ab", 32) })
	require.NoError(t, err)
	users := map[string]policy.SlackUser{}
	for id, name := range map[string]string{"U0CHEN001": "chen", "U0BO00001": "bo", "U0ZOE0001": "zoe"} {
		users[id] = policy.SlackUser{ID: id, TeamID: "T0TEAM001", Email: name + "@example.com", EmailConfirmed: true}
	}
	config = config.With(policy.Facts{Users: users, Groups: map[string]policy.SlackGroup{
		"S0PAYMENT": {ID: "S0PAYMENT", Handle: "payments", Members: []string{"U0CHEN001"}}, "S0SUPPORT": {ID: "S0SUPPORT", Handle: "support"},
	}})
	caller, _ := config.Caller("bot")
	call := approvals.Call{Upstream: "billing", Method: http.MethodPost, Path: "/refunds"}
	ticket := approvals.Ticket{ID: "tkt_1", State: approvals.Pending, Call: call, Plan: config.Plan(caller, "", call, time.Unix(0, 0))}

	require.Contains(t, refusal.Unlisted(config, "U0CHEN001", ticket), "add slack: U0CHEN001")
	require.Contains(t, refusal.Advice(config, ticket, "chen", false), "add slack: U0CHEN001")
	require.Contains(t, refusal.Unlisted(config, "U0BO00001", approvals.Ticket{}), "add slack: U0BO00001", "bo is in no user group")
	require.Contains(t, refusal.Unlisted(config, "U0ZOE0001", ticket), "@payments")
	require.NotContains(t, refusal.Unlisted(config, "U0ZOE0001", ticket), "@support")
}
