package screens

import (
	"fmt"
	"net/http"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"countersign/slack/emulator"
)

const announcingRules = `  - {name: forbidden, match: {path: "/admin/{id}"}, action: deny, announce: C0STAGE200}
  - {name: restarts, match: {path: /restarts}, action: allow, budget: {calls: 1, per: 1h}, announce: C0STAGE200, summary: {title: "Restart {{ body.charge }}"}}
  - {name: more-restarts, match: {path: /restarts}, action: allow}
  - {name: lookups, match: {path: "/people/{name}"}, action: allow, sensitive: true, announce: C0STAGE200}
  - {name: lost, match: {path: /lost}, action: deny, announce: C0MISSING}
`

func TestE2ERulesAnnounceTheirCalls(t *testing.T) {
	t.Parallel()
	f := newFormWorld(t, "rules:\n", "rules:\n"+announcingRules, "app_id: A0EMULATOR,", "app_id: A0EMULATOR, fallback_channel: C0STAGE100,")
	channel := f.team.channel(1)
	f.call("POST", "/admin/0", "on_behalf_of", "eve")
	require.Regexp(t, `^Denied: POST billing /admin/0\nRequested by bot-office for @eve · rule forbidden · tkt_`, f.card(channel, "forbidden").Text)
	for i := range 24 {
		f.call("POST", fmt.Sprint("/admin/", i+1))
	}
	status, _ := f.try(keyOf("bot-office"), "/proxy/billing/admin/25", fields{})
	require.Equal(t, http.StatusForbidden, status)
	f.awaitMessage(channel, "/admin/0.*bot-office then made 25 more calls under this rule", 1)
	f.post(keyOf("bot-owned"), "/v1/tickets", fields{"upstream": "billing", "method": "GET", "path": "/admin/1"})
	f.awaitMessage(channel, "rule forbidden", 2)

	_, err := f.w.pool.Exec(t.Context(), `UPDATE slack_outbox SET done_at = done_at - interval '10 minutes' WHERE done_at IS NOT NULL`)
	require.NoError(t, err)
	f.call("POST", "/admin/26")
	f.awaitMessage(channel, "rule forbidden", 3)

	f.w.slack.SetOutage(true)
	for _, why := range []string{"within the budget", "over it"} {
		f.awaitTicket(f.call("POST", "/restarts", "justification", why)["id"].(string), `"state":"succeeded"`)
	}
	f.awaitTicket(f.call("GET", "/people/ada", "body", nil)["id"].(string), `"state":"succeeded"`)
	f.w.slack.SetOutage(false)
	require.NotContains(t, f.card(channel, "Succeeded: Restart ch_1").Text, "more call")
	f.card(channel, "Succeeded: a call under the rule lookups")
	require.NotRegexp(t, "/ada|amount", strings.Join(f.said(channel), "\n"))
	require.Len(t, f.said(channel), 5)

	f.call("POST", "/people/bo", "body", fields{"charge": "ch_refunded"})
	f.call("POST", "/people/cy")
	f.card(channel, "2 more calls under this rule. Of those, 1 did not succeed.")

	f.call("POST", "/lost")
	f.card(f.team.channel(0), "rule lost")
}

func TestE2EAnnouncementListsTitlesAndCountsByEffect(t *testing.T) {
	t.Parallel()
	f := newFormWorld(t, "rules:\n", "rules:\n"+announcingRules)
	channel := f.team.channel(1)
	for i := range 40 {
		f.call("GET", fmt.Sprint("/admin/", i), "body", nil)
	}
	f.call("DELETE", "/admin/prod", "body", nil)
	text := f.card(channel, "40 more calls").Text
	require.Contains(t, text, "• DELETE billing /admin/prod")
	require.Equal(t, 5, strings.Count(text, "billing /admin/"), text)
	require.NotContains(t, text, "Of those", "a denial is no failure")

	f.call("POST", "/people/ada")
	doubted := f.call("POST", "/people/bo", "body", fields{"charge": "ch_doubt"})["id"].(string)
	require.NotContains(t, f.card(channel, "Of those, 1 is in doubt.").Text, "/people")
	f.post(keyOf(operator), "/v1/tickets/"+doubted+"/resolve", fields{"outcome": "succeeded", "reason": "it is there"})
	f.awaitMessage(channel, "Of those", 0)
}

func TestE2EAnnouncementMarksTheCallsThatDidNotSucceed(t *testing.T) {
	t.Parallel()
	f := newFormWorld(t, "rules:\n", "rules:\n  - {name: members, match: {path: \"/members/{name}\"}, action: allow, announce: C0STAGE200}\n")
	channel := f.team.channel(1)
	f.call("POST", "/members/first")
	f.card(channel, "/members/first")
	for _, charge := range []string{"ch_1", "ch_refunded", "ch_doubt"} {
		f.call("POST", "/members/"+charge, "body", fields{"charge": charge})
	}
	f.card(channel, "/members/ch_refunded (did not succeed)")
	require.NotContains(t, f.card(channel, "/members/ch_doubt (in doubt)").Text, "/members/ch_1 (")
}

func TestE2ERefusedOrDeletedAnnouncementSwallowsNoLaterCall(t *testing.T) {
	t.Parallel()
	f := newFormWorld(t, "rules:\n", "rules:\n"+announcingRules, "app_id: A0EMULATOR,", "app_id: A0EMULATOR, alert_channel: C0STAGE100,")
	channel := f.team.channel(1)
	var members []string
	f.w.slack.UpdateChannel(channel, func(c *emulator.Channel) { members, c.Members, c.Private = c.Members, []string{sam}, true })
	f.call("POST", "/admin/1")
	f.card("C0STAGE100", "Slack refused an announcement in "+channel)

	f.w.slack.UpdateChannel(channel, func(c *emulator.Channel) { c.Members = members })
	f.call("POST", "/admin/2")
	require.True(t, f.w.slack.Delete(channel, f.card(channel, "/admin/2").TS))
	report, _ := f.cli("doctor", "--config", f.w.path, "--only", "incidents", "--json")
	require.NotContains(t, report, "announcement_refused")

	f.call("POST", "/admin/3")
	f.card(channel, "/admin/3")
	f.call("POST", "/admin/4")
	f.card(channel, "/admin/4")
	require.Len(t, f.said(channel), 1)
}

func TestE2EPrivateTitleStaysInItsChannel(t *testing.T) {
	t.Parallel()
	const rules = `  - {name: bonus, match: {path: /bonus}, action: allow, budget: {calls: 2, per: 1h}, announce: C0STAGE100}
  - {name: tip, match: {path: /tip}, action: allow, budget: {calls: 2, per: 1h}, announce: C0STAGE200}
  - name: payroll
    match: {methods: [POST]}
    summary: {title: "Pay {{ body.name }}"}
    break_glass: {from: [bo00], announce: C0STAGE100}
    stages: [{name: hr, need: [{from: [bo00], approvals: 1}], notify: {channel: C0STAGE200}}]
`
	f := newFormWorld(t, "rules:\n", "rules:\n"+rules, "app_id: A0EMULATOR,", "app_id: A0EMULATOR, alert_channel: C0STAGE100,")
	public, private := f.team.channel(0), f.team.channel(1)
	f.call("POST", "/tip", "body", fields{"name": "Ada"})
	f.card(private, "Succeeded: Pay Ada")

	doubted := f.call("POST", "/bonus", "body", fields{"name": "Ada", "charge": "ch_dropped"})["id"].(string)
	f.call("POST", "/bonus", "body", fields{"name": "Adam"})
	f.awaitMessage(public, "a call under the rule bonus.*1 more call", 1)
	require.Contains(t, f.card(public, "may or may not have taken effect").Text, doubted)

	asked := f.call("POST", "/salary", "body", fields{"name": "Ada"})
	f.post(keyOf("bo00"), "/v1/tickets/"+asked["id"].(string)+"/decisions", fields{"verdict": "break_glass", "digest": asked["digest"], "stage": 1, "comment": "payday"})
	f.card(public, "Glass broken: a call under the rule payroll")
	require.NotRegexp(t, "Ada|salary", strings.Join(f.said(public), "\n"))
}
