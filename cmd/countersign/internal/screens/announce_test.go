package screens

import (
	"fmt"
	"net/http"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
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
	require.Regexp(t, `^Denied: POST · billing /admin/0\nRequested by bot-office for @eve · rule forbidden · tkt_`, f.card(channel, "forbidden").Text)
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
