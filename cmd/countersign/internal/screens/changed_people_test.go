package screens

import (
	"fmt"
	"net/http"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"countersign/internal/incident"
	"countersign/slack/emulator"
)

func TestE2ENewManagerIsAskedAndTheOldOneCannotApprove(t *testing.T) {
	t.Parallel()
	b := newBriefingWorld(t, `groups: [{name: staff, members: [fay00], manager: bo00}]
rules: [{name: role, match: {}, stages: [{name: manager, need: [{from: ["requester:manager"], approvals: 1}]}]}]
`)
	id := b.pay(1, fields{"on_behalf_of": "fay00"})
	b.awaitNotified("bo00")
	b.reconfigure("manager: bo00", "manager: chen00")
	b.awaitNotified("chen00")
	status, body := b.try(keyOf("bo00"), "/v1/tickets/"+id+"/decisions", fields{"verdict": "approve", "digest": b.ticket(id)["digest"]})
	require.Contains(t, []int{http.StatusForbidden, http.StatusNotFound}, status, body)
	b.approveOnCard("chen00", id)
	b.awaitTicket(id, `"state":"succeeded"`)
	require.Equal(t, []string{"{chen00}"}, b.column(`SELECT asked::text FROM audit.timeline WHERE event = 'ticket.reassigned'`))
	b.requireTrue(id)
}

func TestE2EStalledRequestsHaveAnIncidentUntilTheirGroupGetsMembers(t *testing.T) {
	t.Parallel()
	i := newIncidentWorld(t)
	i.edit("people:\n", "groups: [{name: peers, members: [bo00]}]\npeople:\n"+entry("chen00")+entry("dev00"), "from: [bo00]", "from: [peers]")
	ticket := i.submit(keyOf("bot00"), http.MethodPost, "billing", "one", nil)
	i.submit(keyOf("bot00"), http.MethodPost, "billing", "two", nil)

	i.edit("members: [bo00]", "members: [ana00]", "from: [peers]", "from: [dev00, chen00]") // ana00 owns the caller
	i.awaitIncidents(incident.RequestsStalled)
	i.awaitMessage(alertChannel, "(?i)no one can complete . requests? of rule write", 1)
	i.requireAlerts("RequestsStalled")

	i.edit("members: [ana00]", "members: [ana00, chen00]")
	i.awaitNotified("chen00")
	i.awaitIncidents()
	i.decideAs("chen00", ticket, "approve")
	i.awaitTicket(ticket["id"].(string), `"state":"succeeded"`)
}

func TestE2EStallNamesAGroupThatIsGone(t *testing.T) {
	t.Parallel()
	b := newBriefingWorld(t, "groups: [{name: peers, members: [bo00]}]\n"+strings.Replace(payRule, "bo00, chen00, dev00", "peers", 1))
	id := b.pay(1, nil)
	b.reconfigure("peers", "colleagues")
	b.awaitOpenCard(id, "no longer has the group peers", true)
}

func TestE2EApproversCanStopTheScheduledCallOfALeaver(t *testing.T) {
	t.Parallel()
	b := newBriefingWorld(t, payRule)
	id := b.pay(1, fields{"on_behalf_of": "fay00", "not_before": inAnHour()})
	b.approveOnCard("bo00", id)
	b.w.slack.UpdateUser(slackID("fay00"), func(u *emulator.User) { u.Deleted = true })
	b.history.awaitMessage("bo00", "requester of a call that you approved became inactive")
	require.Equal(t, "approved", b.ticket(id)["state"])
	b.awaitMessage(b.team.channel(0), "requester is inactive.*Stop the call unless", 1)
	b.history.press("bo00", "cs.stop", "reason", "she has left")
	b.awaitTicket(id, `"state":"cancelled"`)
}

func TestE2EQuestionThatNoPersonGetsDoesNotStopTheEscalation(t *testing.T) {
	t.Parallel()
	b := newBriefingWorld(t, `rules:
  - {name: pay, match: {}, expires_in: 12s, stages: [{name: peer, need: [{from: [bo00], approvals: 1}], escalate: [{after: 6s, to: [chen00]}]}]}
`)
	b.reconfigure(", owners: [ana00]", "")
	id := b.pay(1, nil)
	b.post(keyOf("bo00"), "/v1/tickets/"+id+"/questions", fields{"question": "which invoice?"})
	b.awaitTicket(id, `"state":"expired"`)
	require.Contains(t, b.eventTypes(id), "ticket.escalated")
	require.Contains(t, fmt.Sprint(b.ticket(id)["error"]), "question")
	b.awaitMessage(b.team.channel(0), "expired while a question had no answer", 1)
	require.NotContains(t, strings.Join(b.said(b.team.channel(0)), "\n"), "No decision came from")
}

func TestE2EAskDialogSaysWhoGetsTheQuestionAndHomeOffersAnswer(t *testing.T) {
	t.Parallel()
	b := newBriefingWorld(t, payRule)
	id, requester := b.pay(1, fields{"on_behalf_of": "fay00"}), slackID("fay00")
	b.dialog(t, "bo00", b.awaitOpenCard(id, "waiting for", true), "cs.ask")
	dialog := b.top(slackID("bo00"), "The question goes to @ana00 and @fay00")
	b.fillIn(slackID("bo00"), &dialog, "question", "which invoice?")
	b.awaitTicket(id, `"state":"needs_info"`)
	b.eventually(func(c *assert.CollectT) {
		_, err := b.w.slack.OpenHome(t.Context(), requester)
		require.NoError(c, err)
		home, _ := b.w.slack.PublishedHome(requester)
		_, err = b.w.slack.Do(t.Context(), emulator.Action{User: requester, ViewID: home.ID, ActionID: "cs.answer"})
		require.NoError(c, err)
	})
	dialog = b.top(requester, "which invoice?")
	b.fillIn(requester, &dialog, "answer", "number 12")
	b.awaitOpenCard(id, "number 12", true)
}

func TestE2EFinishedCardKeepsAnOutvotedDenial(t *testing.T) {
	t.Parallel()
	b := newBriefingWorld(t, strings.Replace(payRule, "name: peer,", "name: peer, denials: 2,", 1))
	id := b.pay(1, nil)
	b.awaitOpenCard(id, "waiting for", true)
	b.decide("chen00", id, "deny", nil)
	b.decide("bo00", id, "approve", nil)
	b.awaitTicket(id, `"state":"succeeded"`)
	b.awaitMessage(b.team.channel(0), "@chen00 had denied it", 1)
}

func TestE2EOneViewTiesAnApprovalToItsSlackAction(t *testing.T) {
	t.Parallel()
	b := newBriefingWorld(t, `rules:
  - {name: pay, match: {}, stages: [{name: peer, need: [{from: [bo00], approvals: 1}], escalate: [{after: 1s, to: [chen00]}]}]}
`)
	id := b.pay(1, nil)
	card := b.awaitOpenCard(id, "chen00", true)
	b.approveOnCard("chen00", id)
	b.awaitTicket(id, `"state":"succeeded"`)
	link := "https://slack.com/archives/" + card.Channel + "/p" + strings.ReplaceAll(card.TS, ".", "")
	require.Equal(t, []string{fmt.Sprintf("(chen00,t,1,slack,U0CHEN00,%s,%s,%s)", card.Channel, card.TS, link)},
		b.column(`SELECT (person, waited >= '1s', tier, via, slack_user, slack_channel, slack_message, slack_link)::text FROM audit.approvals`))
	require.Equal(t, []string{"{chen00}"}, b.column(`SELECT asked::text FROM audit.timeline WHERE event = 'ticket.escalated'`))

	superuser := b.superuser()
	address := func(name string) (found string) {
		_, err := superuser.Exec(t.Context(), `SET SESSION AUTHORIZATION countersign_auditor`)
		require.NoError(t, err)
		require.NoError(t, superuser.QueryRow(t.Context(), `SELECT coalesce(audit.address($1), '')`, name).Scan(&found))
		_, err = superuser.Exec(t.Context(), `RESET SESSION AUTHORIZATION`)
		require.NoError(t, err)
		return found
	}
	await := func(name, want string) {
		b.eventually(func(c *assert.CollectT) { assert.Equal(c, want, address(name)) })
	}
	await("chen00", "chen00@example.com")
	b.reconfigure(entry("dev00"), "", entry("chen00"), strings.Replace(entry("dev00"), "name: dev00", "name: chen00", 1))
	await("chen00", "") // the name has passed to another person
	await("bo00", "bo00@example.com")
	_, err := superuser.Exec(t.Context(), `INSERT INTO auditor_limits VALUES ('countersign_auditor', 'bot00')`)
	require.NoError(t, err)
	require.Empty(t, address("bo00"), "for a limited auditor")
	_, err = superuser.Exec(t.Context(), `DELETE FROM auditor_limits`)
	require.NoError(t, err)
}

func TestE2ECallbacksHaveTheQuestionAndTheRequestersAddresses(t *testing.T) {
	t.Parallel()
	i := newIncidentWorld(t)
	ticket := i.submit(keyOf("bot00"), http.MethodPost, "billing", "one", fields{"callback": fields{"url": i.hooks}})
	id := ticket["id"].(string)
	i.post(keyOf("bo00"), "/v1/tickets/"+id+"/questions", fields{"question": "which invoice?"})
	i.awaitCallback(`"type":"ticket.question_asked".*"done":false.*which invoice`)
	i.approve(ticket)
	i.awaitCallback(`"type":"ticket.succeeded".*"requester_emails":\{"ana00":"ana00@example.com"\}`)
	var signed bool
	require.NoError(t, i.w.pool.QueryRow(t.Context(), `SELECT bool_or(data::text LIKE '%@example.com%') FROM ticket_events`).Scan(&signed))
	require.False(t, signed, "no signed event has an address")
}

func (i *incidentWorld) awaitCallback(pattern string) {
	i.t.Helper()
	i.eventually(func(c *assert.CollectT) { assert.Regexp(c, pattern, i.callbacks.String()) })
}
