package screens

import (
	"fmt"
	"net/http"
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"countersign/slack/emulator"
)

func (h *history) awaitNotified(person string) {
	h.t.Helper()
	h.eventually(func(c *assert.CollectT) { assert.NotEmpty(c, h.w.slack.Notifications(slackID(person)), person) })
}

func TestE2EManagerWhoseCallJoinsABatchIsNotified(t *testing.T) {
	t.Parallel()
	b := newBriefingWorld(t, `groups: [{name: one, members: [ana00], manager: bo00}, {name: two, members: [fay00], manager: chen00}]
rules: [{name: role, match: {path: /roles}, batch: true, stages: [{name: manager, need: [{from: ["requester:manager"], approvals: 1}]}]}]
`)
	for _, c := range [][2]string{{"ana00", "bo00"}, {"fay00", "chen00"}} {
		b.open("bot00", fields{"upstream": "billing", "method": "POST", "path": "/roles", "body": fields{"for": c[0]}, "on_behalf_of": c[0]})
		b.awaitNotified(c[1])
	}
	require.Len(t, b.w.slack.Messages(b.team.channel(0)), 1, "the second call has joined the batch")
}

func TestE2EEscalationToMorePeopleThanAMessageMentionsNotifiesAll(t *testing.T) {
	t.Parallel()
	crowd := []string{}
	workspace := emulator.Workspace{Users: []emulator.User{account("bo")}, Channels: []emulator.Channel{{ID: "C0CARDS", Name: "cards", Members: []string{"U0BOT"}}}}
	people := entry("bo")
	for n := range 24 {
		name := fmt.Sprint("crowd", n)
		crowd = append(crowd, name)
		people += entry(name)
		workspace.Users = append(workspace.Users, account(name))
		workspace.Channels[0].Members = append(workspace.Channels[0].Members, slackID(name))
	}
	w := &world{steps: map[string]int{}}
	i := &incidentWorld{history: &history{t: t, w: w, team: &team{}}}
	w.run(t, workspace, func() {
		i.writeFile("countersign.yaml", fmt.Sprintf(`server: {public_url: %q}
slack: {bot_token: env:BOT_TOKEN, signing_secrets: [env:SIGNING_SECRET], api_url: %q, team_ids: [T0EMULATOR], app_id: A0EMULATOR, channel: C0CARDS}
encryption: {keyset: env:KEYSET}
upstreams: [{name: billing, base_url: %q}]
callers: [{name: bot, key_sha256: "%x", upstreams: [billing]}]
rules: [{name: write, match: {methods: [POST]}, stages: [{name: a, need: [{from: [bo], approvals: 1}], escalate: [{after: 1s, to: [%s]}]}]}]
people:
`, w.url, w.slack.APIURL(), w.upstream, keyHash("bot"), strings.Join(crowd, ", "))+people)
	})
	i.submit(keyOf("bot"), http.MethodPost, "billing", "pay", nil)
	for _, name := range crowd {
		i.awaitNotified(name)
	}
}

func TestE2ECorrectionWaitsForAMissingCaller(t *testing.T) {
	t.Parallel()
	i := newIncidentWorld(t)
	i.config = strings.ReplaceAll(i.config, "name: freeze", "name: stop")
	i.reconfigure(i.config)
	id := i.approved("billing", "pay", fields{"callback": fields{"url": i.hooks}})
	i.eventually(func(c *assert.CollectT) { assert.EqualValues(c, 1, i.got.Load()) })

	i.reconfigure(i.withoutCaller(i.config))
	i.requireCommand("no effect", "resolve", id, "failed", "--correct", "--reason", "it bounced")
	i.reconfigure(i.config)
	i.eventually(func(c *assert.CollectT) { assert.EqualValues(c, 2, i.got.Load()) })
}

func TestE2ECardWarnsOfAnUnlistedRequesterWhoIsDeactivated(t *testing.T) {
	t.Parallel()
	h := company(t)
	sam := employee(0, 0)
	h.eventually(func(c *assert.CollectT) { // the service first reads the user groups
		status, body := h.roleFor(sam + "@example.com")
		assert.Equal(c, http.StatusAccepted, status, body)
	})
	h.awaitMessage("max", "/roles")
	for _, deactivated := range []bool{true, false} {
		h.w.slack.UpdateUser(slackID(sam), func(u *emulator.User) { u.Deleted = deactivated })
		h.eventually(func(c *assert.CollectT) {
			warns := slices.ContainsFunc(h.w.slack.Messages("C0CARDS"), func(m emulator.Message) bool { return strings.Contains(m.Text, "The requester is inactive") })
			assert.Equal(c, deactivated, warns)
		})
	}
	h.awaitState("pending")
}

func TestE2EApproversHearThatALeaversRefundHasEnded(t *testing.T) {
	t.Parallel()
	n := newUniqueWorld(t)
	user := slackID("chen00")
	n.slash(user, "new refund")
	n.fill(user, "amount", "7", "_why", "charged twice")
	id := n.confirmed(user)
	n.requireCommand("", "halt", "--reason", "a drill")
	n.approve(n.ticket(id))
	n.w.slack.UpdateUser(user, func(u *emulator.User) { u.Deleted = true })
	n.awaitRow(`EXISTS (SELECT FROM slack_users u WHERE u::text LIKE '%deleted%' AND u::text LIKE '%` + user + `%')`)
	n.requireCommand("", "resume", "--reason", "the drill is over")
	n.eventually(func(c *assert.CollectT) {
		assert.Regexp(c, "(?s)A call that you approved has ended.*is inactive", n.said(n.w.slack.DM(slackID("bo00"))))
	})
	require.Empty(t, n.payments())
}

func TestE2EMessagesNameTheEditThatEndsAnApprovedCall(t *testing.T) {
	t.Parallel()
	i := newIncidentWorld(t)
	i.requireCommand("", "halt", "--reason", "a drill")
	id := i.approved("billing", "pay", nil)
	i.reconfigure(strings.Replace(i.config, "match: {methods: [POST]}", "match: {methods: [POST], path: /typo}", 1))
	i.requireCommand("", "resume", "--reason", "the drill is over")
	i.awaitTicket(id, `"done":true`)
	i.reconfigure(i.config)
	const why = `after an edit of the configuration, rule .?"write.?" no longer matches it`
	_, ticket := i.request("bot00", http.MethodGet, "/v1/tickets/"+id, nil, nil)
	require.Regexp(t, why, ticket)
	i.eventually(func(c *assert.CollectT) { assert.Regexp(c, why, i.said(i.team.channel(0))) })
}
