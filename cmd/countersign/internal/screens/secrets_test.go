package screens

import (
	"fmt"
	"net/http"
	"testing"

	"github.com/stretchr/testify/require"
)

const userRules = `  - name: users
    match: {path: /users}
    summary: {title: "Set {{ body.login }} to {{ body.password }}", fields: {Password: body.password}}
    stages: *approval
  - name: many
    match: {path: /many}
    batch: true
    summary: {title: "Set {{ body.password }}"}
    stages: *approval
  - {name: hooks, match: {path: /hooks}, stages: *approval}
  - {name: hidden, match: {path: /hidden}, redact: [body.password], stages: *approval}
`

func TestE2ESecretsStayOutOfMessages(t *testing.T) {
	t.Parallel()
	f := newCardWorld(t, "", userRules)
	channel := f.team.channel(0)
	submit := func(path string, body fields, more ...any) string {
		return f.call("POST", path, append(more, "body", body, "on_behalf_of", "eve")...)["id"].(string)
	}
	user := submit("/users", fields{"login": "ana", "password": "hunter22"})
	require.Contains(t, f.card(channel, "Set ana to [redacted]").Text, "Hidden as secrets: password")
	f.pressApprove("bo00", channel, user)
	f.awaitTicket(user, `"state":"succeeded"`)
	require.Contains(t, f.bodies.String(), `"hunter22"`)
	_, shown := f.request("bo00", http.MethodGet, "/v1/tickets/"+user, nil, nil)
	require.NotContains(t, shown, "hunter22")
	f.card(f.dm(slackID("eve")), "Succeeded")

	vague := submit("/users", fields{"login": "eli", "password": "hunter22", "password_hint": "hunter77"})
	card := f.card(channel, "Set eli to")
	require.Contains(t, card.Text, "This card masks a value")
	button, _ := card.Button("cs.approve")
	require.Equal(t, "Review…", button.Text)
	f.approveInFullView("bo00", vague, `"hunter77"`)
	f.awaitTicket(vague, `"state":"succeeded"`)

	first := submit("/hooks", fields{"config": fields{"url": "https://ci.example", "secret": "hunter33"}, "authorization_header": "hunter44"})
	require.Contains(t, f.card(channel, "https://ci.example").Text, "[redacted]")
	submit("/hooks", fields{"config": fields{"url": "https://other.example"}}, "supersedes", first)
	require.Regexp(t, `config.secret: "\[redacted\]" →`, f.card(channel, "Changed from the request").Text)

	for i := range 3 {
		submit("/many", fields{"password": fmt.Sprint("hunter5", i)})
	}
	require.Contains(t, f.card(channel, "3 calls from").Text, "Set [redacted]")

	submit("/hidden", fields{"password": "hunter66"})
	button, _ = f.card(channel, "/hidden").Button("cs.approve")
	require.Equal(t, "Approve", button.Text, "a redacted value leaves the card complete")

	f.slash(slackID("bo00"), "")
	f.slash(slackID("bo00"), "show "+user)
	_, err := f.w.slack.OpenHome(t.Context(), slackID("bo00"))
	require.NoError(t, err)
	require.NotContains(t, f.inSlack(), "hunter")
}

func TestE2EFormsSecretStaysOutOfMessages(t *testing.T) {
	t.Parallel()
	f := newFormWorld(t, "{name: charge, label: Charge", "{name: new_password, label: Charge", "fields.charge", "fields.new_password")
	f.slash(sam, "new refund")
	f.fill(sam, "new_password", "ch_hunter22", "amount", "5", "_why", "forgotten")
	id := f.confirmed(sam)
	f.following(sam, id, `Charge: \[masked\]`)
	f.card(f.team.channel(0), "Charge: [masked]")
	require.Contains(t, f.slash(sam, "mine").Message.Text, "Charge: [masked]")
	require.Contains(t, f.slash(slackID("bo00"), "").Message.Text, "Charge: [masked]")
	f.approveInFullView("bo00", id, "ch_hunter22")
	f.following(sam, id, "^Succeeded")
	require.NotContains(t, f.inSlack(), "hunter")
}

func TestE2EQuotedSecretStaysMaskedWhenItsTicketIsReplacedAndShredded(t *testing.T) {
	t.Parallel()
	f := newCardWorld(t, "", userRules)
	channel := f.team.channel(0)
	rotate := func(password string, more ...any) string {
		more = append(more, "body", fields{"password": password}, "justification", "rotate to "+password, "on_behalf_of", "eve")
		return f.call("POST", "/hooks", more...)["id"].(string)
	}
	first := rotate("hunter-old")
	f.card(channel, "rotate to [masked]")
	second := rotate("hunter-new", "supersedes", first)
	f.card(channel, "justification: rotate to [masked] → rotate to [masked]")
	f.post(keyOf("bo00"), "/v1/tickets/"+second+"/questions", fields{"question": "why hunter-new, and not hunter-old?"})
	f.post(keyOf("bot-office"), "/v1/tickets/"+second+"/answers", fields{"answer": "hunter-new is longer"})
	f.card(channel, "[masked] is longer")
	f.post(keyOf("bot-office"), "/v1/tickets/"+second+"/cancel", fields{"reason": "hunter-new has leaked"})
	f.card(channel, "[masked] has leaked")
	f.slash(slackID("eve"), "mine")
	require.NotContains(t, f.inSlack(), "hunter")

	for _, id := range []string{first, second} {
		f.post(keyOf(operator), "/v1/tickets/"+id+"/shred", fields{"reason": "it has leaked"})
	}
	f.awaitMessage(channel, "rotate to", 0)
	f.slash(slackID("eve"), "mine")
	require.NotContains(t, f.inSlack(), "hunter")
}
