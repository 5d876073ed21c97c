package smoke_test

import (
	"encoding/json"
	"fmt"
	"net"
	"net/http"
	"os"
	"path/filepath"
	"runtime"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"countersign/client"
	"countersign/db/dbtest"
	"countersign/slack/emulator"
	"countersign/test/auditcheck"
	"countersign/test/harness"
)

// TestE2ESmokeDev takes tickets through `countersign dev`, stops it with Ctrl-C, and continues after a restart.
func TestE2ESmokeDev(t *testing.T) { //nolint:tparallel // the scenarios share one Slack, and the later ones count all tickets
	t.Parallel()
	dir, binary := build(t)
	port := freePorts(t)
	d := startDev(t, binary, dir, port)
	for _, scenario := range []struct {
		name string
		run  func(*dev, *testing.T)
	}{
		{"AllowedByRule", (*dev).allowedByRule},
		{"DeniedByRule", (*dev).deniedByRule},
		{"DeniedInSlack", (*dev).deniedInSlack},
		{"QuestionThenApproval", (*dev).questionThenApproval},
		{"TwoStages", (*dev).twoStages},
		{"Cancelled", (*dev).cancelled},
		{"Superseded", (*dev).superseded},
		{"Scheduled", (*dev).scheduled},
		{"BreakGlass", (*dev).breakGlass},
		{"Proxy", (*dev).proxy},
		{"Reload", (*dev).reload},
		{"Totals", (*dev).totals},
	} {
		if !t.Run(scenario.name, func(t *testing.T) { scenario.run(d, t) }) {
			return
		}
	}

	undecided, halfApproved := d.submit(t, refund("before the restart")), d.submit(t, erasure)
	d.Slack.card(t, undecided.ID, 1, "[Approve]")
	d.Slack.click(t, devUser, d.Slack.card(t, halfApproved.ID, 1, "[Approve]"), "approve")
	d.Slack.click(t, bo, d.Slack.card(t, halfApproved.ID, 2, "[Approve]"), "approve")
	d.Slack.card(t, halfApproved.ID, 2, "1 of 2 approvals: @bo")
	before := d.states(t)
	d.interrupt(t)

	again := startDev(t, binary, dir, port)
	require.Equal(t, d.APIKey, again.APIKey)
	require.Equal(t, before, again.states(t))
	// The emulator starts empty, so dev posts the open cards again.
	again.Slack.click(t, chen, again.Slack.card(t, undecided.ID, 1, "Approval needed", "Now waiting for", "[Approve]"), "approve")
	again.requireEnd(t, undecided.ID, client.Succeeded, 1, "Succeeded: Refund 42.00 EUR", "Approved by @chen")
	again.Slack.click(t, chen, again.Slack.card(t, halfApproved.ID, 1, "Approval needed", "1 of 2 approvals: @bo", "[Approve]"), "approve")
	again.requireEnd(t, halfApproved.ID, client.Succeeded, 2, "Succeeded: Delete customer 42", "@dev, @bo and @chen") // one for each stage
	again.allowedByRule(t)
	require.Len(t, again.calls(t), 3, "no earlier call is sent again")
	again.interrupt(t)
}

// refundBody has characters that a JSON encoder would escape. It must reach the upstream unchanged.
const refundBody = `{"charge":"ch_1","amount":4200,"note":"a < b & c"}`

func refund(why string) client.Call {
	return client.Call{
		Method: "POST", Path: "/refunds", Justification: why, Body: []byte(refundBody), Header: map[string]string{"Content-Type": "application/json"},
	}
}

var erasure = client.Call{Method: "DELETE", Path: "/customers/42", Justification: "asked for erasure"}

func (d *dev) allowedByRule(t *testing.T) {
	t.Helper()
	ticket := d.submit(t, client.Call{Method: "GET", Path: "/customers/42"})
	require.Equal(t, "approved by read-only", string(ticket.State)+" by "+ticket.Rule)
	d.requireEnd(t, ticket.ID, client.Succeeded, 0)
	require.Contains(t, d.result(t, ticket.ID), `"done":"GET /v1/customers/42"`)
}

func (d *dev) deniedByRule(t *testing.T) {
	t.Helper()
	ticket := d.submit(t, client.Call{Method: "DELETE", Path: "/accounts/7"})
	require.Equal(t, client.Denied, ticket.State)
	require.EqualValues(t, "denied_by_policy", d.requireEnd(t, ticket.ID, client.Denied, 0).Error.Code)
}

func (d *dev) deniedInSlack(t *testing.T) {
	t.Helper()
	ticket := d.submit(t, refund("charged twice"))
	require.Equal(t, []string{"bo", "chen"}, ticket.WaitingFor)
	card := d.Slack.card(t, ticket.ID, 1, "Approval needed: Refund 42.00 EUR", d.Upstream+"/.../refunds", "Charge: ch_1", `note: "a < b & c"`,
		"charged twice", "demo-bot", "Now waiting for @bo, @chen", "amount: 4200", "[Approve]", "[Deny…]")
	d.Slack.requireRefused(t, eva, card, "approve", "not an approver")
	d.Slack.requireRefused(t, ana, card, "deny", "requester")
	dialog := d.Slack.click(t, bo, card, "deny")
	require.True(t, d.Slack.submit(t, bo, dialog, "reason", "refunded in May").Closed)
	end := d.requireEnd(t, ticket.ID, client.Denied, 1, "Denied: Refund 42.00 EUR", "Denied by @bo", "refunded in May")
	require.Equal(t, []string{"1 bo deny refunded in May"}, decisions(end))
	refusals := slices.DeleteFunc(d.events(t, ticket.ID), func(e client.Event) bool { return e.Type != "ticket.refused" })
	require.Len(t, refusals, 2)
}

func (d *dev) questionThenApproval(t *testing.T) {
	t.Helper()
	const question, answer = "Which customer is <this>?", "customer 42"
	call := refund("see the ticket")
	call.CallbackEvents = []string{"ticket.question_asked"}
	id := d.submit(t, call).ID
	card := d.Slack.card(t, id, 1, "[Approve]")
	require.True(t, d.Slack.submit(t, bo, d.Slack.click(t, bo, card, "ask"), "question", question).Closed)
	d.callback(t, id, "ticket.question_asked")
	asked := d.ticket(t, id)
	require.Equal(t, "needs_info bo "+question, fmt.Sprint(asked.State, " ", asked.Question.Person, " ", asked.Question.Text))
	_, err := d.caller.Answer(t.Context(), id, answer)
	require.NoError(t, err)
	d.Slack.click(t, chen, d.Slack.card(t, id, 1, question, answer, "[Approve]"), "approve")
	end := d.requireEnd(t, id, client.Succeeded, 1, "Succeeded: Refund 42.00 EUR", "Approved by @chen")
	require.Equal(t, []string{"1 chen approve "}, decisions(end))
	require.Equal(t, []upstreamCall{{"POST", "/v1/refunds", refundBody, id, true}}, d.callsOf(t, id))
}

// twoStages decides the first stage over the API and the second in Slack.
func (d *dev) twoStages(t *testing.T) {
	t.Helper()
	ticket := d.submit(t, erasure)
	require.Equal(t, []string{"dev"}, ticket.WaitingFor, "ana owns the caller")
	d.Slack.requireRefused(t, bo, d.Slack.card(t, ticket.ID, 1, "[Approve]"), "approve", "not an approver")
	_, err := d.person.Decide(t.Context(), ticket.ID, client.Approve, ticket.Digest, 0, "seen the case")
	require.NoError(t, err)
	require.Len(t, d.Slack.card(t, ticket.ID, 1, "Stage 1 complete", "@dev", "[Stop…]").Buttons, 1)
	card := d.Slack.card(t, ticket.ID, 2, "Stage 2 of 2", "0 of 2", "@bo, @chen")
	d.Slack.click(t, bo, card, "approve")
	d.Slack.requireRefused(t, bo, card, "approve", "already decided")
	require.Equal(t, client.Pending, d.ticket(t, ticket.ID).State)
	require.Empty(t, d.callsOf(t, ticket.ID))
	d.Slack.click(t, chen, card, "approve")
	end := d.requireEnd(t, ticket.ID, client.Succeeded, 2, "Succeeded: Delete customer 42")
	require.Equal(t, []string{"1 dev approve seen the case", "2 bo approve ", "2 chen approve "}, decisions(end))
}

func (d *dev) cancelled(t *testing.T) {
	t.Helper()
	id := d.submit(t, refund("no longer needed")).ID
	d.Slack.card(t, id, 1)
	_, err := d.caller.Cancel(t.Context(), id, "solved otherwise")
	require.NoError(t, err)
	d.requireEnd(t, id, client.Cancelled, 1, "Cancelled: Refund 42.00 EUR")
}

func (d *dev) superseded(t *testing.T) {
	t.Helper()
	call := refund("the right charge")
	call.Supersedes = d.submit(t, refund("the wrong charge")).ID
	d.Slack.card(t, call.Supersedes, 1)
	ticket := d.submit(t, call)
	require.Equal(t, call.Supersedes, ticket.Supersedes)
	old := d.requireEnd(t, call.Supersedes, client.Cancelled, 1, "Superseded by", shortID(ticket.ID))
	require.Equal(t, ticket.ID, old.SupersededBy)
	require.EqualValues(t, "superseded", old.Error.Code)
	d.Slack.click(t, bo, d.Slack.card(t, ticket.ID, 1, "[Approve]"), "approve")
	d.requireEnd(t, ticket.ID, client.Succeeded, 1, "Approved by @bo")
}

func (d *dev) scheduled(t *testing.T) {
	t.Helper()
	call := refund("on the first of the month")
	call.NotBefore = time.Now().Add(3 * time.Second).Truncate(time.Millisecond)
	id := d.submit(t, call).ID
	d.Slack.click(t, chen, d.Slack.card(t, id, 1, "[Approve]"), "approve")
	d.requireEnd(t, id, client.Succeeded, 1, "Succeeded: Refund 42.00 EUR")
	events := d.events(t, id)
	sent := events[slices.IndexFunc(events, func(e client.Event) bool { return e.Type == "ticket.executing" })]
	require.False(t, sent.At.Before(call.NotBefore))
}

func (d *dev) breakGlass(t *testing.T) {
	t.Helper()
	const why = "payments are down, incident 17"
	id := d.submit(t, refund("cannot wait")).ID
	card := d.Slack.card(t, id, 1, "[Approve]")
	d.Slack.requireRefused(t, bo, card, "break_glass", "glass")
	d.Slack.requireRefused(t, ana, card, "break_glass", "requester")
	require.True(t, d.Slack.submit(t, eva, d.Slack.click(t, eva, card, "break_glass"), "comment", why).Closed)
	end := d.requireEnd(t, id, client.Succeeded, 1, "Succeeded (glass broken): Refund 42.00 EUR", "@eva approved this call alone", why)
	require.Equal(t, "eva: "+why, end.BreakGlass.Person+": "+end.BreakGlass.Comment)
	dbtest.Eventually(t, "one announcement in #general", func() bool { return len(d.Slack.messages(t, "general", why)) == 1 })
}

//nolint:bodyclose // send closes the bodies
func (d *dev) proxy(t *testing.T) {
	t.Helper()
	headers := []string{
		"Authorization", "Bearer " + d.APIKey, "Countersign-Metadata", `{"case":"991 <&>"}`, "Countersign-Callback-Url", d.Callback + "/hook",
		"Countersign-Justification", "through the proxy", "Prefer", "wait=60",
	}
	ticketOf := func(resp *http.Response) string {
		d.opened = append(d.opened, resp.Header.Get("Countersign-Ticket"))
		return resp.Header.Get("Countersign-Ticket")
	}
	resp, body, err := send(t.Context(), "GET", d.API+"/proxy/billing/customers/42?expand=all", "", headers...)
	require.NoError(t, err)
	require.Equal(t, http.StatusOK, resp.StatusCode, body)
	require.Empty(t, resp.Header.Get("X-Request-Id")+resp.Header.Get("X-Frame-Options"), "the response has the upstream's headers")
	id := d.requireEnd(t, ticketOf(resp), client.Succeeded, 0).ID
	require.Equal(t, body, d.result(t, id))

	resp, body, err = send(t.Context(), "DELETE", d.API+"/proxy/billing/accounts/7", "", headers...)
	require.NoError(t, err)
	require.Equal(t, http.StatusForbidden, resp.StatusCode, body)
	d.requireEnd(t, ticketOf(resp), client.Denied, 0)

	held := make(chan error, 1)
	go func() {
		var err error
		resp, body, err = send(t.Context(), "POST", d.API+"/proxy/billing/refunds", refundBody, headers...)
		held <- err
	}()
	dbtest.Eventually(t, "the card", func() bool { return len(d.Slack.messages(t, "billing-approvals", "through the proxy")) > 0 })
	d.Slack.click(t, bo, d.Slack.messages(t, "billing-approvals", "through the proxy")[0], "approve")
	require.NoError(t, <-held)
	require.Equal(t, http.StatusOK, resp.StatusCode, body)
	require.Contains(t, body, "POST /v1/refunds")
	d.requireEnd(t, ticketOf(resp), client.Succeeded, 1, "Succeeded: Refund 42.00 EUR")
}

// reload appends a rule to the demo's configuration, whose last section is its rules.
func (d *dev) reload(t *testing.T) {
	t.Helper()
	call := client.Call{Method: "PUT", Path: "/customers/42"}
	d.requireEnd(t, d.submit(t, call).ID, client.Denied, 0)
	const rule = "\n  - {name: touch, match: {upstream: billing, methods: [PUT]}, action: allow}\n"
	require.NoError(t, os.WriteFile(d.Config, []byte(readFile(t, d.Config)+rule), 0o600))
	dbtest.Eventually(t, "the new rule", func() bool {
		explained := fetch[struct{ Rule string }](t, d.API+"/v1/explain",
			map[string]string{"upstream": "billing", "method": call.Method, "path": call.Path}, "Authorization", "Bearer "+d.APIKey)
		return explained.Rule == "touch"
	})
	d.requireEnd(t, d.submit(t, call).ID, client.Succeeded, 0)
}

// totals checks what shows only across all tickets.
func (d *dev) totals(t *testing.T) {
	t.Helper()
	var listed []string
	for _, ticket := range slices.Backward(collect(t, d.caller.Tickets(t.Context(), client.Filter{PageSize: 2}))) {
		listed = append(listed, ticket.ID)
		require.Equal(t, metadata, ticket.Metadata)
		dbtest.Eventually(t, "dev prints each event once, in order", func() bool {
			var sequences []int64
			for _, e := range d.events(t, ticket.ID) {
				sequences = append(sequences, e.Sequence)
			}
			return slices.Equal(sequences, d.printed(t, ticket.ID))
		})
	}
	require.Equal(t, d.opened, listed)
	require.Len(t, d.calls(t), len(collect(t, d.caller.Tickets(t.Context(), client.Filter{States: []client.State{client.Succeeded}}))))
	state := d.Slack.state(t)
	require.Empty(t, state.Warnings)
	require.Empty(t, state.Views, "no dialog is left open")
}

// dev is a running `countersign dev`. The exported fields are its first line of output.
type dev struct {
	API, Upstream, Callback, Config string
	Slack                           slack
	APIKey                          string `json:"api_key"`
	PersonKey                       string `json:"person_key"`
	CallbackSecret                  string `json:"callback_secret"`
	DatabaseURL                     string `json:"database_url"`
	LogKey                          string `json:"log_key"`

	server         *harness.Server
	caller, person *client.Client
	opened         []string // ticket ids, oldest first
}

// freePorts returns the first of the four consecutive ports that dev needs.
func freePorts(t *testing.T) int {
	t.Helper()
	for first, count := 0, 0; ; {
		addr, err := harness.FreeAddress(t.Context())
		require.NoError(t, err)
		_, text, _ := net.SplitHostPort(addr)
		if port, _ := strconv.Atoi(text); port != first+count {
			first, count = port, 0
		}
		if count++; count == 4 {
			return first
		}
	}
}

func startDev(t *testing.T, binary, dir string, port int) *dev {
	t.Helper()
	stdout, err := os.Create(filepath.Join(t.TempDir(), "stdout"))
	require.NoError(t, err)
	t.Cleanup(func() { _ = stdout.Close() })
	d := &dev{server: &harness.Server{
		Name: "dev", Addr: fmt.Sprint("127.0.0.1:", port), Binary: binary, Env: append(os.Environ(), "DATABASE_URL="), Stdout: stdout,
		Args: []string{"dev", "--json", "--port", strconv.Itoa(port), "--dir", filepath.Join(dir, "data")},
	}}
	start(t, d.server)
	dbtest.Eventually(t, "dev prints its addresses", func() bool { return len(d.lines(t)) > 0 })
	require.NoError(t, json.Unmarshal([]byte(d.lines(t)[0]), d))
	d.caller, err = client.New(client.Config{BaseURL: d.API, Key: client.Secret(d.APIKey)})
	require.NoError(t, err)
	d.person, err = client.New(client.Config{BaseURL: d.API, Key: client.Secret(d.PersonKey)})
	require.NoError(t, err)
	return d
}

// interrupt presses Ctrl-C. dev must exit with code 0 and leave no process behind.
func (d *dev) interrupt(t *testing.T) {
	t.Helper()
	require.NoError(t, auditcheck.Log{DatabaseURL: d.DatabaseURL, Key: d.LogKey}.Verify(t.Context()))
	family := harness.Family(d.server.Process().Pid)
	if runtime.GOOS == "linux" {
		require.Greater(t, len(family), 1, "Postgres is a child of dev")
	}
	require.NoError(t, d.server.Stop(t.Context(), os.Interrupt))
	dbtest.Eventually(t, "its children exit", func() bool {
		return !slices.ContainsFunc(family, func(p harness.Process) bool { return harness.Stat(p.PID).PID != 0 })
	})
	requireNoLoggedError(t, d.server)
}

// lines returns the complete lines of dev's standard output.
func (d *dev) lines(t *testing.T) []string {
	t.Helper()
	lines := strings.Split(readFile(t, d.server.Stdout.Name()), "\n")
	return lines[:len(lines)-1]
}

// printed returns the sequence numbers that dev has printed for a ticket. Every line after the first must be an event.
func (d *dev) printed(t *testing.T, id string) (sequences []int64) {
	t.Helper()
	for _, line := range d.lines(t)[1:] {
		var event struct {
			TicketID string `json:"ticket_id"`
			Seq      int64
		}
		require.NoError(t, json.Unmarshal([]byte(line), &event))
		require.NotEmpty(t, event.TicketID, line)
		if event.TicketID == id {
			sequences = append(sequences, event.Seq)
		}
	}
	return sequences
}

var metadata = map[string]string{"case": "991 <&>"}

func (d *dev) submit(t *testing.T, call client.Call) client.Ticket {
	t.Helper()
	call.Upstream, call.CallbackURL, call.Metadata = "billing", d.Callback+"/hook", metadata
	ticket, err := d.caller.Submit(t.Context(), call)
	require.NoError(t, err)
	d.opened = append(d.opened, ticket.ID)
	return ticket
}

func (d *dev) ticket(t *testing.T, id string) client.Ticket {
	t.Helper()
	ticket, err := d.caller.Ticket(t.Context(), id)
	require.NoError(t, err)
	return ticket
}

func (d *dev) result(t *testing.T, id string) string {
	t.Helper()
	result, err := d.caller.Result(t.Context(), id)
	require.NoError(t, err)
	require.Equal(t, http.StatusOK, result.Status)
	return string(result.Body)
}

func (d *dev) events(t *testing.T, id string) []client.Event {
	t.Helper()
	return fetch[struct{ Items []client.Event }](t, d.API+"/v1/tickets/"+id+"/events?page_size=200", nil, "Authorization", "Bearer "+d.APIKey).Items
}

// states describes all tickets. An open ticket's version is left out, because posting its card again is an event.
func (d *dev) states(t *testing.T) (states []string) {
	t.Helper()
	for _, ticket := range collect(t, d.caller.Tickets(t.Context(), client.Filter{})) {
		if !ticket.Done {
			ticket.Version = 0
		}
		states = append(states, fmt.Sprintln(ticket.ID, ticket.State, ticket.Version, ticket.Callback.State))
	}
	return states
}

func decisions(ticket client.Ticket) (lines []string) {
	for _, d := range ticket.Decisions {
		lines = append(lines, fmt.Sprintf("%d %s %s %s", d.Stage, d.Person, d.Verdict, d.Comment))
	}
	return lines
}

// upstreamCall is a call that the demo upstream got.
type upstreamCall struct {
	Method, Path, Body string
	Ticket             string `json:"idempotency_key"`
	Authorized         bool
}

func (d *dev) calls(t *testing.T) []upstreamCall {
	t.Helper()
	return fetch[struct{ Calls []upstreamCall }](t, d.Upstream+"/calls", nil).Calls
}

func (d *dev) callsOf(t *testing.T, id string) []upstreamCall {
	t.Helper()
	return slices.DeleteFunc(d.calls(t), func(c upstreamCall) bool { return c.Ticket != id })
}

// callback waits for a callback at the demo receiver and verifies its signature.
func (d *dev) callback(t *testing.T, id, event string) (found callback) {
	t.Helper()
	dbtest.Eventually(t, "the callback "+event, func() bool {
		for _, found = range fetch[struct{ Callbacks []callback }](t, d.Callback+"/received", nil).Callbacks {
			if found.TicketID == id && found.Type == event {
				return true
			}
		}
		return false
	})
	require.True(t, found.Verified)
	found.requireSigned(t, d.CallbackSecret)
	return found
}

// requireEnd waits for a ticket to end, and checks its state, callback, upstream calls and cards.
func (d *dev) requireEnd(t *testing.T, id string, state client.State, cards int, cardTexts ...string) (ticket client.Ticket) {
	t.Helper()
	dbtest.Eventually(t, "the ticket ends and its callback is delivered", func() bool {
		ticket = d.ticket(t, id)
		return ticket.Done && ticket.Callback.State == "delivered"
	})
	require.Equal(t, state, ticket.State)
	body := string(d.callback(t, id, "ticket."+string(state)).Body)
	require.Contains(t, body, `"state":"`+string(state)+`"`)
	require.Contains(t, body, `"done":true`)
	if calls := d.callsOf(t, id); state == client.Succeeded {
		require.Len(t, calls, 1)
		require.True(t, calls[0].Authorized, "the call has the upstream's credential")
	} else {
		require.Empty(t, calls)
	}
	if cards > 0 { // after a restart, the card of an earlier stage is posted last
		isLine := func(m emulator.Message) bool {
			return strings.Contains(m.Text, "The card of a later stage has the outcome")
		}
		dbtest.Eventually(t, "only one card has the outcome", func() bool {
			all := d.Slack.cards(t, id)
			return len(all) == cards && len(slices.DeleteFunc(all, isLine)) == 1
		})
		full := slices.IndexFunc(d.Slack.cards(t, id), func(m emulator.Message) bool { return !isLine(m) })
		dbtest.Eventually(t, "the card closes", func() bool { return len(d.Slack.card(t, id, full+1, cardTexts...).Buttons) == 0 })
	}
	require.Len(t, d.Slack.cards(t, id), cards)
	return ticket
}
