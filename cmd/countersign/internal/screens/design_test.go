package screens

import (
	"context"
	"fmt"
	"net/http"
	"regexp"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"countersign/approvals"
	"countersign/cmd/countersign/internal/cli"
	"countersign/slack/emulator"
	"countersign/test/browsertest"
)

// typedLines is standard input on a terminal.
type typedLines struct{ *strings.Reader }

func (typedLines) Terminal() bool { return true }

// atTerminal runs a command as a person who types some lines.
func (f *formWorld) atTerminal(person, typed string, args ...string) (shown string, code int) {
	env := map[string]string{"COUNTERSIGN_URL": f.w.url, "COUNTERSIGN_KEY": keyOf(person)}
	var out lockedBuffer
	code = cli.Run(f.t.Context(), "test", args, func(name string) string { return env[name] }, typedLines{strings.NewReader(typed)}, &out, &out)
	return out.String(), code
}

func TestE2ETerminalAsksOnlyForWhatCanCount(t *testing.T) {
	t.Parallel()
	f := newCardWorld(t, "", `  - {name: two, match: {path: /two}, summary: {title: Pay it}, stages: [{name: a, comment: deny, `+twoOfThree+`}]}`+"\n")
	id := f.call("POST", "/two", "justification", "charged twice")["id"].(string)
	short := approvals.ShortenID(id)

	shown, code := f.atTerminal("bo00", "yes\n", "approve", short)
	require.Zero(t, code, shown)
	require.Contains(t, shown, `Pay it · bot-office · "charged twice"
POST billing /two
{"amount":500,"charge":"ch_1"}
1 more approval is needed after yours. Type yes: `)

	for person, want := range map[string]string{"bo00": "already", operator: "approver"} {
		shown, code = f.atTerminal(person, "yes\n", "approve", id)
		require.NotZero(t, code)
		require.Contains(t, shown, want)
		require.NotContains(t, shown, "Type yes")
	}

	shown, code = f.atTerminal("chen00", "\nyes\n", "deny", short)
	require.NotZero(t, code)
	require.NotContains(t, shown, "Type yes")
	shown, code = f.atTerminal("chen00", "paid last week\nyes\n", "deny", short)
	require.Zero(t, code, shown)
	f.awaitTicket(id, `"comment":"paid last week"`)
	require.NotContains(t, f.ticket(id), "your_vote")
	f.requireTrue(id)
}

func TestE2EABatchIsOneRowAndOneCard(t *testing.T) {
	t.Parallel()
	f := newCardWorld(t, "", `  - {name: many, match: {path: "/many/{x}"}, batch: true, stages: *approval}
  - {name: large, match: {path: /large}, stages: *approval}
`)
	var last string
	for n := range 30 {
		last = f.call("POST", fmt.Sprint("/many/", n))["id"].(string)
	}
	f.id = last
	large := f.call("POST", "/large")["id"].(string)
	f.card(f.team.channel(0), "30 calls")
	bo := slackID("bo00")
	var list emulator.Message
	f.eventually(func(c *assert.CollectT) {
		list = *f.slash(bo, "").Message
		assert.Regexp(c, `(?s)31 requests.*30 calls from bot-office.*/large`, list.Text)
		assert.Len(c, list.Buttons, 2)
	})

	_, err := f.w.slack.Click(t.Context(), bo, list.Channel, list.TS, "cs.batch.approve", true)
	require.NoError(t, err)
	dialog := f.top(bo, "30 calls")
	f.fillIn(bo, &dialog, "comment", "checked")
	f.awaitTicket(last, `"state":"succeeded"`)
	require.Equal(t, "pending", f.ticket(large)["state"])
	f.requireTrue(last)
	require.Contains(t, pageText(f.awaitPage(operator, "/console/figures", "many")), "many 1 100% (30 of 30)")
}

func TestE2EEveryScreenAsksWhetherACallTookEffect(t *testing.T) {
	t.Parallel()
	b := newBusyWorld(t)
	id := b.approve(b.refund("ch_doubt"))
	b.id = id
	b.awaitTicket(id, `"title":"The call may have taken effect"`)
	b.awaitPage(operator, "/console/t/"+id, "It took effect It had no effect")
	b.awaitPage(operator, "/console/tickets?took_effect=unknown", "in doubt Refund")

	shown, code := b.atTerminal(operator, "", "resolve", id, "took-effect", "--reason", "the bank paid it")
	require.Zero(t, code, shown)
	require.Contains(t, shown, id+"  took effect")
	b.awaitTicket(id, `"title":"The call took effect"`)
	require.NotContains(t, fmt.Sprint(b.ticket(id)["error"]), "may have")
	b.awaitMessage(b.team.channel(0), "Took effect: Refund.*502", 1)
	b.awaitPage(operator, "/console/tickets?state=failed&took_effect=no", "No tickets match")
}

func TestE2EConsoleTicksOnlyApprovalsAndAsksTheRequester(t *testing.T) {
	t.Parallel()
	f := newCardWorld(t, "", "  - {name: two, match: {path: /two}, stages: [{name: a, escalate: [{after: 1h, to: [eli00]}], remind: {every: 10m}, "+twoOfThree+"}]}\n")
	f.id = f.approve(f.call("POST", "/two", "on_behalf_of", "eve"))
	page := f.awaitPage("chen00", "/console/t/"+f.id, "Escalates to eli00 as well")
	require.Regexp(t, `(?s)"approved"><b>bo00.*"can"><b>chen00.*"can"><b>dev00.*eli00 as well <time`, page)
	require.Equal(t, 1, strings.Count(page, `class="approved"`))

	f.post(keyOf("chen00"), "/v1/tickets/"+f.id+"/questions", fields{"question": "Which order?"})
	f.awaitPage("eve", "/console/", "Waiting for you 1 question open")
	f.awaitMessage(f.team.channel(0), "waiting for the requester's answer", 1)

	version := regexp.MustCompile(`/console/policies/versions/\w+`).FindString(f.awaitPage(operator, "/console/policies", "This is version"))
	require.Contains(t, f.awaitPage(operator, "/console/policies/history", "Version"), version)
}

func TestE2ECardExplainsALateApprovalOnceTheRequesterHasLeft(t *testing.T) {
	t.Parallel()
	f := newFormWorld(t)
	f.reconfigure("{name: billing, ", "{name: billing, preset: generic, late_approval: on_repeat, ")
	request, err := http.NewRequestWithContext(t.Context(), http.MethodPost, f.w.url+"/proxy/billing/refunds", strings.NewReader(`{"charge":"ch_1","amount":900000}`))
	require.NoError(t, err)
	request.Header = http.Header{"Authorization": {"Bearer " + keyOf("bot-office")}, "Content-Type": {"application/json"}}
	ctx, leave := context.WithCancel(t.Context())
	go func() {
		if response, err := apiClient.Do(request.WithContext(ctx)); err == nil {
			_ = response.Body.Close()
		}
	}()
	const late = "only when they repeat it"
	require.NotContains(t, f.card(f.team.channel(0), "Approval needed").Text, late)
	leave()
	f.card(f.team.channel(0), late)
}

func TestE2EBrowserConsoleKeepsItsSizes(t *testing.T) {
	t.Parallel()
	b := newBusyWorld(t)
	for n := range 16 {
		b.id = b.refund(fmt.Sprint("ch_", n))["id"].(string)
	}
	// inView counts the elements that are wholly in the window.
	inView := func(tab *browsertest.Tab, selector string) (n int) {
		tab.Run(`document.body.dataset.n = [...document.querySelectorAll("` + selector + `")].map((e) => e.getBoundingClientRect())
			.filter((r) => r.bottom <= innerHeight && r.right <= innerWidth).length`)
		_, err := fmt.Sscan(tab.Attribute("body", "data-n"), &n)
		require.NoError(t, err)
		return n
	}
	desktop := b.login(operator, browsertest.Size{Width: 1280, Height: 800})
	desktop.Go(b.w.url + "/console/tickets")
	require.GreaterOrEqual(t, inView(desktop, ".item"), 14)
	b.awaitPage(operator, "/console/operations", "Nothing needs an operator")
	desktop.Go(b.w.url + "/console/operations")
	require.Equal(t, 1, inView(desktop, "#state"), "a healthy service fits on one screen")

	phone := b.login(operator, browsertest.Size{Width: 375, Height: 800})
	require.Equal(t, []string{"Inbox", "Tickets", "Rules", "System"}, strings.Fields(phone.Await(".bar nav")))
	require.Equal(t, 4, inView(phone, ".bar nav a"))
}
