package screens

import (
	"bytes"
	"crypto/sha256"
	"encoding/json"
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"net/url"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"countersign/audit"
	"countersign/db/dbtest"
	"countersign/db/tickets"
	"countersign/slack/emulator"
)

// sam is in the user group of the forms, and is not listed.
const (
	sam          = "U0SAM"
	supportGroup = "S0SUPPORT"
)

// formWorld has forms, and a caller that is the person eve.
type formWorld struct {
	*incidentWorld
	bodies lockedBuffer // of the upstream's calls
}

func newFormWorld(t *testing.T, pairs ...string) *formWorld {
	t.Helper()
	x := &team{suffix: "00"}
	w := &world{steps: map[string]int{}, teams: []*team{x}}
	f := &formWorld{incidentWorld: &incidentWorld{history: &history{t: t, w: w, team: x}}}
	api := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if strings.HasPrefix(r.URL.Path, "/policies/") && r.Method == http.MethodGet {
			servePolicy(w, r)
			return
		}
		body, _ := io.ReadAll(r.Body)
		_, _ = f.bodies.Write(append(body, '\n'))
		serveRefund(w, body)
	}))
	t.Cleanup(api.Close)
	workspace := w.workspace()
	workspace.Users = append(workspace.Users, account("sam"), account("eve"), account("out"), account("lone"))
	workspace.UserGroups = append(workspace.UserGroups, emulator.UserGroup{ID: supportGroup, Handle: "support", Members: []string{sam}},
		emulator.UserGroup{ID: "S0LATE", Handle: "late", Members: []string{slackID("chen00")}})
	for i := range workspace.Channels {
		workspace.Channels[i].Members = append(slices.Clone(workspace.Channels[i].Members), sam, slackID("eve"), slackID("out"))
	}
	w.run(t, workspace, func() {
		f.config = strings.NewReplacer(pairs...).Replace(fmt.Sprintf(`server: {public_url: %q}
slack: {bot_token: env:BOT_TOKEN, signing_secrets: [env:SIGNING_SECRET], api_url: %q, team_ids: [T0EMULATOR], app_id: A0EMULATOR, channel: %s}
encryption: {keyset: env:KEYSET}
operators: [%s]
upstreams: [{name: billing, base_url: %q}]
groups: [{name: support, slack_usergroup: S0SUPPORT, enroll: true}]
callers:
  - {name: bot-office, key_sha256: "%x", upstreams: [billing]}
  - {name: bot-eve, key_sha256: "%x", upstreams: [billing], person: eve}
  - {name: bot-owned, key_sha256: "%x", upstreams: [billing], owners: [eve]}
x-approval: &approval [{name: approval, need: [{from: [bo00], approvals: 1}]}]
rules:
  - {name: reads, match: {methods: [GET]}, action: allow}
  - {name: frozen, match: {when: "body.charge == 'ch_frozen'"}, action: deny, reason: it is disputed}
  - {name: tiny, match: {when: "body.amount < 100"}, action: allow}
  - {name: small, match: {path: /refunds, caller: bot-office}, action: allow, budget: {sum: body.amount, max: 100000, per: 1h}}
  - {name: refund, match: {path: /refunds}, stages: *approval, grants: {max_duration: 1h, max_calls: 5}, break_glass: {from: [eve], own_calls: true}}
forms:
  - name: refund
    title: Refund a charge
    for: [support, eve]
    caller: bot-office
    fields:
      - {name: charge, label: Charge, type: text, pattern: 'ch_\w+'}
      - {name: amount, label: Amount, type: money, currency: EUR, max: 500}
      - {name: reason, label: Reason, type: choice, options: [duplicate, fraud], optional: true}
      - {name: notify, label: Tell the customer, type: boolean, optional: true}
      - {name: due, label: Due, type: date, optional: true}
    call:
      upstream: billing
      method: POST
      path: /refunds
      body: {charge: "{{ fields.charge }}", amount: "{{ fields.amount }}", reason: "{{ fields.reason }}", notify: "{{ fields.notify }}", due: "{{ fields.due }}"}
people:
`, w.url, w.slack.APIURL(), x.channel(0), operator, api.URL, keyHash("bot-office"), keyHash("bot-eve"), keyHash("bot-owned"))) + entry(operator) + entry("bo00") + entry("eve")
		f.writeFile("countersign.yaml", f.config)
	})
	return f
}

func keyHash(name string) [32]byte { return sha256.Sum256([]byte(keyOf(name))) }

func (f *formWorld) reconfigure(pairs ...string) {
	f.config = strings.NewReplacer(pairs...).Replace(f.config)
	f.writeFile("countersign.yaml", f.config)
	f.w.reload(f.t)
}

func (f *formWorld) slash(user, text string) emulator.Seen {
	seen, err := f.w.slack.Slash(f.t.Context(), user, f.team.channel(0), "/approvals", text)
	require.NoError(f.t, err)
	return seen
}

// top waits until a user's top dialog has a text.
func (f *formWorld) top(user, text string) (view emulator.View) {
	f.t.Helper()
	f.eventually(func(c *assert.CollectT) {
		views := f.w.slack.OpenViews(user)
		require.NotEmpty(c, views)
		view = views[len(views)-1]
		assert.Contains(c, view.Text, text)
	})
	return view
}

// fill submits the user's open form. pairs are the names and values of the inputs that they change.
func (f *formWorld) fill(user string, pairs ...string) emulator.Seen {
	f.t.Helper()
	view := f.top(user, "Why do you need this?")
	values := map[string]map[string]string{}
	for pair := range slices.Chunk(pairs, 2) {
		values[inputsOf(view)[pair[0]].BlockID] = map[string]string{"v": pair[1]}
	}
	seen, err := f.w.slack.SubmitView(f.t.Context(), user, view.ID, values)
	require.NoError(f.t, err)
	return seen
}

// inputsOf returns the inputs of a form by their names.
func inputsOf(view emulator.View) map[string]emulator.Element {
	inputs := map[string]emulator.Element{}
	for _, part := range view.Parts {
		if part.Kind == "input" {
			inputs[strings.Split(part.BlockID, ":")[1]] = part.Elements[0]
		}
	}
	return inputs
}

var ticketID = regexp.MustCompile(`tkt_\w{26}`)

// confirmed closes the confirmation of a form, and returns its ticket.
func (f *formWorld) confirmed(user string) string {
	f.t.Helper()
	view := f.top(user, "is submitted as")
	_, err := f.w.slack.CloseView(f.t.Context(), user, view.ID)
	require.NoError(f.t, err)
	return ticketID.FindString(view.Text)
}

func (f *formWorld) askFor(user, charge, amount string) string {
	f.slash(user, "new refund")
	f.fill(user, "charge", charge, "amount", amount, "_why", "charged twice")
	return f.confirmed(user)
}

// dm waits until the app has written to a user, and returns that conversation.
func (f *formWorld) dm(user string) string {
	dbtest.Eventually(f.t, "a direct message", func() bool { return f.w.slack.DM(user) != "" })
	return f.w.slack.DM(user)
}

// press clicks a button of the newest direct message that has it.
func (f *formWorld) press(user, action string) {
	f.t.Helper()
	f.eventually(func(c *assert.CollectT) {
		for _, m := range slices.Backward(f.w.slack.Messages(f.w.slack.DM(user))) {
			if slices.ContainsFunc(m.Buttons, func(b emulator.Element) bool { return b.ActionID == action }) {
				_, err := f.w.slack.Click(f.t.Context(), user, f.w.slack.DM(user), m.TS, action, true)
				require.NoError(c, err)
				return
			}
		}
		c.Errorf("no button %s", action)
	})
}

func (f *formWorld) ticket(id string) (out fields) {
	_, body := f.request(operator, http.MethodGet, "/v1/tickets/"+id, nil, nil)
	require.NoError(f.t, json.Unmarshal([]byte(body), &out))
	return out
}

func (f *formWorld) ticketCount() (n int) {
	require.NoError(f.t, f.w.pool.QueryRow(f.t.Context(), `SELECT count(*) FROM tickets`).Scan(&n))
	return n
}

// try sends JSON with a key, and returns the status and the body.
func (f *formWorld) try(key, path string, in fields) (int, string) {
	raw, err := json.Marshal(in)
	require.NoError(f.t, err)
	header := http.Header{"Authorization": {"Bearer " + key}, "Content-Type": {"application/json"}, "Idempotency-Key": {fmt.Sprintf("%x", sha256.Sum256(raw))}}
	return f.send(apiClient, http.MethodPost, path, header, raw)
}

func refundOf(amount int, more ...any) fields {
	out := fields{"upstream": "billing", "method": "POST", "path": "/refunds", "body": fields{"charge": "ch_1", "amount": amount}}
	for pair := range slices.Chunk(more, 2) {
		out[pair[0].(string)] = pair[1]
	}
	return out
}

// requireTrue checks a ticket's events as an auditor's verifier does.
func (f *formWorld) requireTrue(id string) {
	events, err := dbtest.Store(f.t, f.w.pool, &dbtest.Outbox{}).Events(f.t.Context(), tickets.Ref{ID: id}, 0, 100)
	require.NoError(f.t, err)
	require.Empty(f.t, audit.Judge(events))
}

func TestE2EFormShowsEachMistakeAndNeedsAnApproval(t *testing.T) {
	t.Parallel()
	f := newFormWorld(t)
	require.Contains(t, f.slash(slackID("out"), "new refund").Message.Text, "no form for you")
	require.Contains(t, f.slash(slackID("bo00"), "new").Message.Text, "no form for you")
	require.Contains(t, f.slash(sam, "new refnud").Message.Text, "Refund a charge")

	// A standing approval and a budget would cover the caller's own refunds.
	first := f.post(keyOf("bot-office"), "/v1/tickets", refundOf(100001))
	f.post(keyOf("bo00"), "/v1/tickets/"+first["id"].(string)+"/decisions", fields{"verdict": "approve", "digest": first["digest"], "grant": fields{"duration_seconds": 600, "calls": 5}})
	f.awaitTicket(first["id"].(string), `"state":"succeeded"`)

	f.slash(sam, "NEW Refund")
	require.Equal(t, map[string]string{
		"field:charge": `This must match the pattern ch_\w+.`, "field:_why": "This field is required.",
		"field:amount": "1.000 can be read in two ways. Type 1 or 1000.",
	}, f.fill(sam, "charge", "1", "amount", "1.000", "_why", " ").Errors)
	require.Contains(t, f.fill(sam, "charge", "ch_frozen", "amount", "5", "_why", "x").Errors["field:_why"], `Rule "frozen" denies this call: it is disputed.`)
	require.Contains(t, f.fill(sam, "charge", "ch_1", "amount", "0,99", "_why", "x").Errors["field:_why"], "without approval")
	f.reconfigure("max: 500", "max: 50")
	require.Equal(t, "Enter at most 50 EUR.", f.fill(sam, "charge", "ch_1", "amount", "60", "_why", "x").Errors["field:amount"])
	f.reconfigure("currency: EUR", "currency: USD")
	f.fill(sam, "charge", "ch_1", "amount", "12,50", "reason", "fraud", "notify", "false", "due", "2027-03-31", "_why", "x")
	f.top(sam, "The form has changed")
	require.Equal(t, 1, f.ticketCount())

	f.fill(sam)
	f.top(sam, "Amount (USD): 12.50")
	id := f.confirmed(sam)
	ticket := f.ticket(id)
	require.Equal(t, []any{"pending", "slack:" + sam, true, nil}, []any{ticket["state"], ticket["on_behalf_of"], ticket["requester_proved"], ticket["grant_offer"]})
	f.awaitMessage(f.team.channel(0), "Approval needed.*for @sam .with the form refund", 1)
	status, body := f.try(keyOf("bo00"), "/v1/tickets/"+id+"/decisions", fields{"verdict": "approve", "digest": ticket["digest"], "grant": fields{"duration_seconds": 600, "calls": 5}})
	require.GreaterOrEqual(t, status, http.StatusBadRequest, body)
	f.approve(ticket)
	f.awaitTicket(id, `"state":"succeeded"`)
	require.Equal(t, `{"amount":100001,"charge":"ch_1"}`+"\n"+`{"charge":"ch_1","amount":1250,"reason":"fraud","notify":false,"due":"2027-03-31"}`+"\n", f.bodies.String())
	f.awaitMessage(f.dm(sam), "^Succeeded: Refund a charge.*Amount: 12.50 USD.*Tell the customer: No.*Approved by @bo00", 1)
	f.requireTrue(id)

	f.slash(sam, "new refund")
	f.reconfigure("for: [support, eve]", "for: [eve]")
	f.fill(sam, "charge", "ch_1", "amount", "5", "_why", "x")
	f.top(sam, "it is not for you")
	require.Equal(t, 2, f.ticketCount())
}

// resend sends the last submit of a dialog again, as after a late acknowledgement, and returns the response.
func (f *formWorld) resend(edit func(state fields)) string {
	var payload fields
	for _, d := range f.w.slack.Deliveries() {
		if form, _ := url.ParseQuery(d.Body); strings.Contains(form.Get("payload"), "view_submission") {
			payload = nil
			require.NoError(f.t, json.Unmarshal([]byte(form.Get("payload")), &payload))
		}
	}
	payload["trigger_id"] = fmt.Sprint(now().UnixNano())
	edit(payload["view"].(fields)["state"].(fields)["values"].(fields))
	raw, err := json.Marshal(payload)
	require.NoError(f.t, err)
	body := []byte(url.Values{"payload": {string(raw)}}.Encode())
	header := f.w.slack.Sign(body, now())
	header.Set("Content-Type", "application/x-www-form-urlencoded")
	_, response := f.send(apiClient, http.MethodPost, "/slack/interactions", header, body)
	return response
}

func TestE2EOneOpenedFormMakesOneTicket(t *testing.T) {
	t.Parallel()
	f := newFormWorld(t)
	id := f.askFor(sam, "ch_1", "30")
	require.Contains(t, f.resend(func(fields) {}), "is submitted as "+id)
	for _, amount := range []string{"300", "nonsense"} {
		other := f.resend(func(state fields) { state["field:amount"] = fields{"v": fields{"value": amount}} })
		require.Regexp(t, "already submitted this form with other values, as "+id+".*30.00", other)
	}
	require.Equal(t, 1, f.ticketCount())
}

func TestE2EFormOutlastsASlowSlack(t *testing.T) {
	t.Parallel()
	f := newFormWorld(t)
	f.slash(sam, "new refund")
	for _, step := range []struct{ amount, result string }{{"501", "Amount: Enter at most 500 EUR."}, {"50", "is submitted as"}} {
		f.w.slack.AddFault(emulator.Fault{Method: "users.info", Kind: emulator.ServerError, Times: 100})
		require.True(t, f.w.slack.UpdateUser(sam, func(u *emulator.User) { u.RealName += "." })) // so that the submit looks sam up
		require.NoError(t, f.w.slack.WaitEvents(t.Context()))
		if f.fill(sam, "charge", "ch_1", "amount", step.amount, "_why", "x"); step.amount == "501" {
			f.top(sam, "still checking")
		}
		f.w.slack.ClearFaults()
		_, err := f.w.pool.Exec(t.Context(), `UPDATE slack_inbound SET at = at - interval '1 minute' WHERE state = 'received'`) // a worker retries only older requests
		require.NoError(t, err)
		f.top(sam, step.result)
	}
	require.Equal(t, 1, f.ticketCount())
}

func TestE2EFormsTicketChangesOnlyThroughItsForm(t *testing.T) {
	t.Parallel()
	f := newFormWorld(t)
	eve := slackID("eve")
	f.slash(eve, "new refund")
	f.fill(eve, "charge", "ch_"+canary, "amount", "30", "reason", "fraud", "_why", "charged twice")
	f.id = f.confirmed(eve)
	old := f.id

	status, body := f.try(keyOf("bot-office"), "/v1/tickets", refundOf(200000, "supersedes", old))
	require.Equal(t, http.StatusConflict, status, body)
	browser, page := f.openPage("eve")
	require.Contains(t, page, "/console/forms/refund?replaces="+old)
	csrf := regexp.MustCompile(`name="csrf" value="([^"]+)"`).FindStringSubmatch(page)[1]
	status, page = f.postForm(browser, "/console/t/"+old+"/change", url.Values{"csrf": {csrf}, "path": {"/refunds"}, "body": {`{"charge":"ch_1","amount":999999}`}})
	require.Equal(t, http.StatusConflict, status)
	require.Contains(t, page, "This call comes from a form")

	f.press(eve, "cs.change")
	require.Contains(t, f.fill(eve).Errors["field:_why"], "You did not change anything")
	require.Contains(t, f.resend(func(state fields) {
		state["field:amount"] = fields{"v": fields{"value": "300"}}
		delete(state, "field:reason")
	}), `"field:reason":"Slack did not send this value`)
	f.fill(eve, "amount", "300")
	id := f.confirmed(eve)
	f.awaitTicket(old, `"superseded_by":"`+id)
	f.awaitMessage(f.dm(eve), "Superseded", 1)
	f.awaitMessage(f.team.channel(0), "3000 → 30000", 1)

	status, body = f.try(keyOf("eve"), "/v1/tickets/"+id+"/decisions", fields{"verdict": "break_glass", "digest": f.ticket(id)["digest"], "comment": "now"})
	require.Equal(t, http.StatusForbidden, status, "without a passkey, one account could ask and approve: %s", body)
	require.Contains(t, body, "assurance: passkey")

	f.awaitMessage(f.dm(eve), "waits for its approvers", 1)
	f.press(eve, "cs.stop")
	_, err := f.w.slack.SubmitView(t.Context(), eve, f.top(eve, "Reason").ID, map[string]map[string]string{"reason": {"v": "not needed"}})
	require.NoError(t, err)
	f.awaitMessage(f.dm(eve), "not needed", 1)
	require.Len(t, f.said(f.w.slack.DM(eve)), 2, "no message tells a person what they did themselves")
	require.Empty(t, f.bodies.String())

	store := dbtest.Store(t, f.w.pool, &dbtest.Outbox{})
	var sealed []byte
	require.NoError(t, f.w.pool.QueryRow(t.Context(), `SELECT convert_to(c::text, 'UTF8') || sealed FROM calls c WHERE ticket_id = $1`, id).Scan(&sealed))
	require.False(t, bytes.Contains(sealed, []byte(canary)))
	f.post(keyOf(operator), "/v1/tickets/"+id+"/shred", fields{"reason": "erasure"})
	shredded, err := store.Ticket(t.Context(), tickets.Ref{ID: id})
	require.NoError(t, err)
	require.Empty(t, shredded.Call.FormValues)
}

func TestE2EListOfFormsOutgrowsAHundred(t *testing.T) {
	t.Parallel()
	var forms strings.Builder
	for n := range 500 - 1 {
		fmt.Fprintf(&forms, "  - {name: f%d, title: Form number %[1]d, for: [support], caller: bot-office, call: {upstream: billing, method: GET, path: /f}}\n", n)
	}
	f := newFormWorld(t, "people:\n", forms.String()+"people:\n")
	require.Contains(t, f.slash(sam, "new").Message.Text, "All 500 forms…")
	_, err := f.w.slack.OpenHome(t.Context(), sam)
	require.NoError(t, err)
	click := func(view emulator.View, label string) {
		at := slices.IndexFunc(view.Buttons, func(b emulator.Element) bool { return b.Text == label })
		require.GreaterOrEqual(t, at, 0, label)
		_, err := f.w.slack.Do(t.Context(), emulator.Action{User: sam, ViewID: view.ID, ActionID: view.Buttons[at].ActionID, BlockID: view.Buttons[at].BlockID})
		require.NoError(t, err)
	}
	var home emulator.View
	dbtest.Eventually(t, "the Home tab", func() (published bool) { home, published = f.w.slack.PublishedHome(sam); return published })
	click(home, "All 500 forms…")
	click(f.top(sam, "Choose a form"), "Form number 498")
	require.Equal(t, "Form number 498", f.top(sam, "Why do you need this?").Title)
}

func (f *formWorld) deactivate(user string) {
	require.True(f.t, f.w.slack.UpdateUser(user, func(u *emulator.User) { u.Deleted = true }))
}

func TestE2ELeaversCallsAreNotSent(t *testing.T) {
	t.Parallel()
	f := newFormWorld(t)
	eve, later := slackID("eve"), now().Add(time.Hour).Format(time.RFC3339)
	own := f.post(keyOf("bot-eve"), "/v1/tickets", refundOf(500))
	require.Equal(t, []any{"eve", true}, []any{own["on_behalf_of"], own["requester_proved"]})
	status, body := f.try(keyOf("bot-eve"), "/v1/tickets", refundOf(500, "on_behalf_of", "bo00"))
	require.Equal(t, http.StatusUnprocessableEntity, status, body)
	f.awaitMessage(f.dm(eve), "waits for its approvers", 1)
	f.awaitMessage(f.team.channel(0), "for @eve .with their own key", 1)
	waiting := []string{
		own["id"].(string), f.approve(f.post(keyOf("bot-eve"), "/v1/tickets", refundOf(600, "not_before", later))),
		f.post(keyOf("bot-eve"), "/v1/tickets", refundOf(1, "not_before", later))["id"].(string),
		f.askFor(eve, "ch_1", "5"), f.askFor(sam, "ch_2", "5"),
	}
	owned := f.post(keyOf("bot-owned"), "/v1/tickets", refundOf(700))
	f.awaitMessage(f.team.channel(0), "requested by bot-owned|Requested by bot-owned", 1)

	f.deactivate(eve)
	f.deactivate(sam)
	for _, id := range waiting {
		f.awaitTicket(id, "is inactive, because this Slack account is deactivated; nothing was sent")
		f.requireTrue(id)
	}
	status, body = f.try(keyOf("bot-eve"), "/v1/tickets", fields{"upstream": "billing", "method": "GET", "path": "/x"})
	require.Equal(t, http.StatusUnauthorized, status)
	require.Contains(t, body, "belongs to eve, who is inactive")
	_, body = f.try(keyOf("bot-eve"), "/proxy/billing/x", fields{})
	require.Contains(t, body, "belongs to eve, who is inactive")

	status, body = f.request("eve", http.MethodGet, "/v1/tickets", nil, nil)
	require.Equal(t, http.StatusUnauthorized, status, "her personal key reads nothing")
	require.Contains(t, body, "belongs to eve, who is inactive")

	f.awaitMessage(f.team.channel(0), "All owners of this caller are inactive", 1)
	report, _ := f.cli("doctor", "--config", f.w.path, "--only", "slack")
	require.Regexp(t, "(?s)keys of caller bot-eve do not work.*all owners of caller bot-owned are inactive", report)
	f.awaitTicket(f.approve(owned), `"state":"succeeded"`)
	require.Equal(t, `{"amount":700,"charge":"ch_1"}`+"\n", f.bodies.String())
}

func TestE2ELeaversRunLearnsOfItsEnd(t *testing.T) {
	t.Parallel()
	f := newFormWorld(t, "\nrules:\n", "\nruns: [{name: shell, callers: [bot-eve], stages: *approval}]\nrules:\n")
	command := fields{"command": []string{"bash"}}
	id := f.approve(f.post(keyOf("bot-eve"), "/v1/runs", fields{"name": "shell", "command": command["command"]}))
	key := f.post(keyOf("bot-eve"), "/v1/runs/"+id+"/start", command)["key"].(string)

	f.deactivate(slackID("eve"))
	f.eventually(func(c *assert.CollectT) {
		status, body := f.try(key, "/v1/runs/"+id+"/heartbeat", fields{})
		require.Equal(c, http.StatusOK, status, body)
		require.Contains(c, body, "eve is inactive")
	})
	status, body := f.try(key, "/v1/tickets", refundOf(1))
	require.Equal(t, http.StatusUnauthorized, status, body)
	require.Equal(t, "failed", f.post(key, "/v1/runs/"+id+"/finish", fields{"exit_status": 0})["state"])
}

func TestE2EPersonOnCallBreaksTheGlassOnTheirOwnCall(t *testing.T) {
	t.Parallel()
	f := newFormWorld(t)
	glass := func(ticket fields) (int, string) {
		return f.try(keyOf("eve"), "/v1/tickets/"+ticket["id"].(string)+"/decisions", fields{"verdict": "break_glass", "digest": ticket["digest"], "comment": "the site is down"})
	}
	ticket := f.post(keyOf("bot-eve"), "/v1/tickets", refundOf(500))
	f.id = ticket["id"].(string)
	f.awaitMessage(f.team.channel(0), "Approval needed", 1)
	status, body := glass(ticket)
	require.Less(t, status, http.StatusMultipleChoices, body)
	f.awaitTicket(f.id, `"state":"succeeded"`)
	f.awaitTicket(f.id, `"own_call":true`)
	f.awaitMessage(f.team.channel(0), "@eve approved their own call alone", 2)
	f.requireTrue(f.id)
	browser, page := f.openPage(operator)
	require.Contains(t, page, "broke the glass on their own call")
	_, sheet := f.send(browser, http.MethodGet, "/console/tickets.csv", http.Header{}, nil)
	require.Contains(t, sheet, "break glass on their own call")
	_, events := f.request(operator, http.MethodGet, "/v1/tickets/"+f.id+"/events", nil, nil)
	require.Contains(t, events, "glass broken by eve on their own call")
	require.Equal(t, []string{"true"}, f.column(`SELECT own_break_glass::text FROM audit.calls WHERE ticket = $1`))

	// A rule that is added later has no such setting.
	ticket = f.post(keyOf("bot-eve"), "/v1/tickets", refundOf(600))
	f.reconfigure("rules:\n", "rules:\n  - {name: freeze, continue: true, match: {path: /refunds}, stages: *approval, break_glass: {from: [eve, bo00]}}\n")
	for _, ticket := range []fields{ticket, f.post(keyOf("bot-eve"), "/v1/tickets", refundOf(700))} {
		status, body = glass(ticket)
		require.Equal(t, http.StatusForbidden, status, body)
	}
	require.Equal(t, 1, strings.Count(f.bodies.String(), "\n"))
}

func TestE2EDoctorAdvisesOnRequesters(t *testing.T) {
	t.Parallel()
	f := newFormWorld(t)
	f.writeFile("other.yaml", strings.NewReplacer(
		"rules:\n", "logins: [{issuer: \"https://ci.example\", audience: gate}]\nrules:\n  - {name: freeze, continue: true, match: {path: /refunds}, stages: *approval}\n",
		"callers:\n", "callers:\n  - {name: ci, upstreams: [billing], login: {issuer: \"https://ci.example\", claims: {repository: acme/pay}, requester: actor_id}}\n",
		"slack: "+slackID("eve")+", ", "", ", enroll: true", "",
	).Replace(f.config))
	report, _ := f.cli("doctor", "--config", filepath.Join(filepath.Dir(f.w.path), "other.yaml"), "--only", "configuration,slack", "--strict")
	for _, advice := range []string{
		"no one can break the glass of rule refund", `add run_attempt: "1"`,
		"0 of 1 in Slack can use its forms; set enroll: true", "keep working after they leave",
		"own_calls of rule refund does not apply to the calls of form refund",
	} {
		require.Regexp(t, `(?m)^warn .*`+regexp.QuoteMeta(advice), report)
	}
}

func TestE2EARequestersMessagesStayFew(t *testing.T) {
	t.Parallel()
	f := newFormWorld(t, "people:\n", "runs: [{name: job, callers: [bot-eve], covers: [refund], max_duration: 1h, max_calls: 50, stages: *approval}]\npeople:\n")
	eve := slackID("eve")
	waiting := f.post(keyOf("bot-eve"), "/v1/tickets", refundOf(100))["id"].(string)
	run := f.post(keyOf("bot-eve"), "/v1/runs", fields{"name": "job"})
	f.awaitMessage(f.dm(eve), "waits for its approvers", 2)
	id := f.approve(run)
	key := f.post(keyOf("bot-eve"), "/v1/runs/"+id+"/start", fields{})["key"].(string)
	for n := range 20 {
		f.post(key, "/v1/runs/"+id+"/heartbeat", fields{})
		f.awaitTicket(f.post(key, "/v1/tickets", refundOf(200+n))["id"].(string), `"state":"succeeded"`)
	}
	f.post(key, "/v1/runs/"+id+"/finish", fields{"exit_status": 0})
	f.awaitMessage(f.dm(eve), "20 of 50 calls used", 1)
	f.awaitMessage(f.dm(eve), `^Finished: [^\n]+ · tkt_[^\n]+$`, 1)
	require.Len(t, f.said(f.dm(eve)), 3, "the calls of a run have no messages")

	mine := f.slash(eve, "mine").Message.Text
	require.Equal(t, waiting[len(waiting)-4:], regexp.MustCompile(`tkt_\w+…(\w+)`).FindStringSubmatch(mine)[1], "a waiting request comes first")
	require.Contains(t, mine, "There are more")
}
