package cli

import (
	"bytes"
	"encoding/csv"
	"fmt"
	"io"
	"net/http"
	"net/http/cookiejar"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"countersign/test/browsertest"
)

// be opens a console page as a person.
func (d demo) be(name, path string, size browsertest.Size) *browsertest.Tab {
	d.t.Helper()
	tab := browsertest.Open(d.t, strings.TrimSuffix(d.at["console"], "/console/")+path, size)
	tab.Await("h1", "Log in")
	tab.Click(`button[value="` + name + `"]`)
	tab.AwaitNone(".people")
	return tab
}

// What people see and do in the console, in a real browser, on the whole product.
func TestE2EBrowserConsole(t *testing.T) {
	t.Parallel()
	dev := launch(t, nil, "dev", "--json", "--port", "0", "--dir", openDir(t))
	at := announced(t, dev)
	// This story ends all of bo's sessions, so it runs before the others.
	consoleSigns(demo{t, at})
	for _, test := range []struct {
		name string
		do   func(demo)
	}{
		{"somebody finds what waits for them and approves it", consoleApproves},
		{"the requester changes a call that somebody had a question about", consoleChanges},
		{"an auditor sees what somebody saw in Slack when they approved", consoleRemembers},
		{"somebody ties their Slack account to themselves", consoleLinks},
		{"nobody is kept from using a page", consoleAccessible},
		{"a page that nobody looks at holds no connection", consoleRests},
		{"an auditor takes what was found along as a file", consoleExports},
		{"how fast pages appear", consolePaints},
	} {
		t.Run(test.name, func(t *testing.T) { t.Parallel(); test.do(demo{t, at}) })
	}
}

func consoleApproves(d demo) {
	id := d.ask("/refunds", "customer was charged twice, case 991", map[string]any{
		"charge": "ch_1", "amount": 4200, "lines": []any{map[string]any{"sku": "A-1", "note": "late \u202e"}, map[string]any{"sku": "B-2"}},
	})
	tab := d.be("bo", "/console/", browsertest.Size{})
	row := `//*[@id="waiting-list"]//li[.//a[@href="/console/t/` + id + `"]]` // the other stories have rows there too
	tab.Await(row, "Refund 42.00 EUR", "Charge: ch_1", "case 991", "demo-bot")
	tab.Screenshot("console-inbox")
	tab.Go(d.at["console"]) // as a returning visitor sees it
	tab.Await(row, "case 991")
	tab.Click(`a[href="/console/t/` + id + `"]`)
	tab.Await("#sheet", "Request", "/.../refunds", `"amount": 4200`, `\u202e`, d.fingerprint(id))
	tab.Screenshot("console-ticket")
	tab.Press(`//*[@id="act"]`, "Approve")
	tab.Await("#said", "Your approval is counted.")
	tab.Await("#timeline", "The call succeeded")
	tab.Screenshot("console-succeeded")
	require.Equal(d.t, "succeeded", d.ticket(id, "?wait=20s")["state"])
	phone := d.be("chen", "/console/t/"+id, browsertest.Size{Width: 390, Height: 844, Dark: true})
	phone.Await("#sheet", "Request")
	phone.Screenshot("console-phone-dark")
}

// A browser has six connections to a server for all its tabs: with more tickets open than that, no page would come any more.
func consoleRests(d demo) {
	id := d.ask("/refunds", "customer was charged twice, case 66", map[string]any{"charge": "ch_66", "amount": 4200})
	bo := d.be("bo", "/console/t/"+id, browsertest.Size{})
	bo.Run(`window.streams = []; window.EventSource = class extends EventSource { constructor(url) { super(url); streams.push(this); } };
		window.look = (yes) => { Object.defineProperty(document, "hidden", {value: !yes, configurable: true}); document.dispatchEvent(new Event("visibilitychange", {bubbles: true})); };
		look(true); look(false)`)
	bo.Run(`if (streams.length !== 1 || streams[0].readyState !== EventSource.CLOSED) throw new Error("it still listens")`)
	status, out := d.post("/v1/tickets/"+id+"/cancel", d.at["api_key"], map[string]any{"reason": "was paid back already"})
	require.Equal(d.t, http.StatusOK, status, "%v", out)
	bo.Run(`look(true)`)
	bo.Await("#timeline", "was paid back already")
}

func consoleRemembers(d demo) {
	id := d.ask("/refunds", "customer was charged twice, case 54", map[string]any{"charge": "ch_54", "amount": 4200})
	slack := d.look("U02BO", "C01BILLING", browsertest.Size{})
	slack.Press(cardOf(id), "Approve")
	slack.Press(dialog, "Approve")
	require.Equal(d.t, "succeeded", d.ticket(id, "?wait=20s")["state"])
	dev := d.be("dev", "/console/t/"+id, browsertest.Size{})
	dev.Click(`#timeline a[href*="/shown/"]`)
	dev.Await(".sheet", "/.../refunds", "ch_54", "case 54", "Now waiting for")
	dev.RequireAccessible("what somebody saw")
	dev.Screenshot("console-shown")
}

func consoleChanges(d demo) {
	id := d.ask("/refunds", "customer was charged twice, case 17", map[string]any{"charge": "ch_17", "amount": 4200})
	bo := d.be("bo", "/console/t/"+id, browsertest.Size{})
	bo.Click("#act details summary")
	bo.Type("#question", "Was it not 42.00 in all, and 21.00 too much?")
	bo.Press(`//*[@id="act"]`, "Send the question")
	bo.Await("#said", "Your question was sent.")

	ana := d.be("ana", "/console/t/"+id, browsertest.Size{})
	ana.Await("#act", "21.00 too much?")
	ana.Click("#act details summary")
	ana.Screenshot("console-requester")
	ana.Click(`a[href="/console/t/` + id + `/change"]`)
	ana.Await("h1", "Change the call")
	ana.Clear("#body")
	ana.Type("#body", `{"charge": "ch_17", "amount": 2100}`)
	ana.RequireAccessible("the form to change a call")
	ana.Screenshot("console-change")
	ana.Press("//main", "Submit the changed call")
	ana.Await("#said", "This is the changed call.")

	bo.Await("#said", "This ticket was replaced") // by itself, on the page that is open
	bo.Click("#said a")
	bo.Await("#sheet", `"amount": 2100`)
	bo.Press(`//*[@id="act"]`, "Approve")
	bo.Await("#timeline", "The call succeeded")
	was := d.ticket(id, "")
	require.Equal(d.t, "cancelled", was["state"])
	require.Equal(d.t, "succeeded", d.ticket(was["superseded_by"].(string), "?wait=20s")["state"])
}

// consolePaints asserts that pages appear at once, and says how fast, as `go test -run TestE2EBrowserConsole/how_fast -v` prints it.
// The goal is a tenth of a second; ten times that allows for whatever else the machine does.
func consolePaints(d demo) {
	const goal, times = 100 * time.Millisecond, 15 // the first ones find nothing ready
	id := d.ask("/refunds", "customer was charged twice", map[string]any{"charge": "ch_1", "amount": 4200})
	tab := d.be("bo", "/console/", browsertest.Size{})
	for _, path := range []string{"/console/", "/console/t/" + id, "/console/you"} {
		best := time.Hour
		for n := 0; n < times && best > goal; n++ {
			tab.Go(strings.TrimSuffix(d.at["console"], "/console/") + path)
			best = min(best, tab.FirstPaint())
		}
		d.t.Logf("%-20.20s %d bytes, answered after %s, painted after %s", path, tab.Weight(), tab.Answered().Round(time.Millisecond), best.Round(time.Millisecond))
		require.Less(d.t, best, 10*goal, path)
	}
}

func consoleSigns(d demo) {
	id := d.ask("/payouts", "salaries of March", map[string]any{"to": "DE02 1203", "amount": 182000})
	// Neither Slack nor the API can approve it.
	slack := d.look("U02BO", "C01BILLING", browsertest.Size{})
	slack.Await(cardOf(id), "Approve with a passkey")
	slack.Screenshot("card-passkey")
	status, out := d.post("/v1/tickets/"+id+"/decisions", d.at["person_key"], map[string]any{"verdict": "approve", "digest": d.ticket(id, "")["digest"]})
	require.Equal(d.t, http.StatusConflict, status, "%v", out)
	require.Equal(d.t, "assurance_required", out["code"])

	bo := d.be("bo", "/console/t/"+id, browsertest.Size{})
	bo.AddPasskeys()
	bo.Await("#act", "This request needs a passkey")
	bo.Click(`#act a[href="/console/passkeys"]`)
	bo.Await("h1", "Passkeys")
	bo.Type("#label", "Work laptop")
	bo.Press("//main", "Add a passkey")
	digits := bo.Await("//table//code", " ")
	chen := d.be("chen", "/console/passkeys", browsertest.Size{})
	chen.Await("//table", "bo", "Work laptop", digits)
	chen.Screenshot("console-passkeys")
	chen.Press("//main", "These are the digits that bo read to me")
	chen.Await("main", "No passkeys need confirmation")

	bo.Go(strings.TrimSuffix(d.at["console"], "/console/") + "/console/t/" + id)
	bo.Await("#act", "signed with your passkey")
	bo.Screenshot("console-sign")
	post := func(path, form string) {
		bo.Run(fmt.Sprintf(`(() => { const r = new XMLHttpRequest(), f = new URLSearchParams(%q); f.set("csrf", document.querySelector("[name=csrf]").value); r.open("POST", %q, false); r.send(f); })()`, form, path))
	}
	bo.Type("#comment", "as every month") // first, because a page without input reloads when its session ends
	post("/console/you/end", "session=all")
	bo.Press(`//*[@id="act"]`, "Approve")
	bo.Await("#act", "You are logged out.")
	post("/console/login", "person=bo")
	bo.Press(`//*[@id="act"]`, "Approve")
	bo.Await("#said", "Your approval is counted.")
	require.Equal(d.t, "succeeded", d.ticket(id, "?wait=20s")["state"])
}

// consoleExports needs no browser: the file comes from the same front as that of the API, and
// with the same words on record.
func consoleExports(d demo) {
	jar, err := cookiejar.New(nil)
	require.NoError(d.t, err)
	web := &http.Client{Jar: jar, Timeout: commandLimit}
	console := d.at["console"]
	fetch := func(method, path, form string) answer {
		req, err := http.NewRequestWithContext(d.t.Context(), method, console+path, strings.NewReader(form))
		require.NoError(d.t, err)
		req.Header.Set("Content-Type", "application/x-www-form-urlencoded")
		resp, err := web.Do(req)
		require.NoError(d.t, err)
		defer func() { _ = resp.Body.Close() }()
		raw, err := io.ReadAll(resp.Body)
		require.NoError(d.t, err)
		return answer{status: resp.StatusCode, header: resp.Header, body: raw}
	}
	id := d.ask("/refunds", "charged twice, case 7", map[string]any{"charge": "ch_7"})
	path := "audit/events.csv?type=ticket.created&ticket=" + id
	fetch(http.MethodPost, "login", "person=bo")
	require.Equal(d.t, http.StatusForbidden, fetch(http.MethodGet, path, "").status, "bo is neither auditor nor operator")

	fetch(http.MethodPost, "login", "person=chen")
	file := fetch(http.MethodGet, path, "")
	require.Equal(d.t, http.StatusOK, file.status, "%s", file.body)
	require.Contains(d.t, file.header.Get("Content-Type"), "text/csv")
	rows, err := csv.NewReader(bytes.NewReader(file.body)).ReadAll()
	require.NoError(d.t, err)
	require.Len(d.t, rows, 2, "a heading and the one event that matches")
	require.Contains(d.t, rows[1], id)
	page := fetch(http.MethodGet, "audit?type=audit.exported", "")
	require.Contains(d.t, string(page.body), `<b>chen</b> exported the audit log <small class="via">in the console</small>`, "that it was taken is on record")

	rows, err = csv.NewReader(bytes.NewReader(fetch(http.MethodGet, "tickets.csv?q="+id, "").body)).ReadAll()
	require.NoError(d.t, err)
	require.Len(d.t, rows, 2, "a heading and the one ticket that matches")
	require.Contains(d.t, string(fetch(http.MethodGet, "in-force", "").body), "last used", "the caller's key")
}

// Slack has not confirmed mo's address, so that an operator has to.
func consoleLinks(d demo) {
	slack := d.look("U02MO", "C02GENERAL", browsertest.Size{})
	slack.Type("#composer textarea", "/approvals link\r")
	slack.Await(message("Open the link"), "Log in to Countersign")
	slack.Screenshot("slack-link")
	address := slack.Attribute(`main article a[href*="/slack/link/"]`, "href")

	mo := d.be("mo", strings.TrimPrefix(address, strings.TrimSuffix(d.at["console"], "/console/")), browsertest.Size{})
	mo.Await("h1", "Is this your Slack account?")
	mo.Await("main", "Mo Maybe", "U02MO", "will count as approvals by mo")
	mo.RequireAccessible("a one-time link")
	mo.Screenshot("console-link")
	mo.Press("//main", "Yes, it is mine")
	mo.Await("main", "waiting for an operator")
	chen := d.be("chen", "/console/slack", browsertest.Size{})
	chen.Await("//table", "mo", "U02MO")
	chen.Screenshot("console-slack")
	chen.RequireAccessible("linked accounts")
	chen.Press("//main", "mo told me this ID")
	chen.Await("//table", "confirmed by chen")

	slack.Type("#composer textarea", "/approvals link\r")
	slack.Await(message("is linked to mo"), "U02MO")
}

// consoleAccessible looks at every page in light and dark and on a phone, and keeps what it saw.
func consoleAccessible(d demo) {
	id := d.ask("/refunds", "refund for everybody, see https://tickets.example.com/"+strings.Repeat("0123456789", 10), map[string]any{"charge": "ch_9", "lines": []any{1, 2}})
	long := d.ask("/refunds", "a whole batch of refunds", map[string]any{"batch": strings.Repeat("ch_1000, ", 8000)})
	signed := d.ask("/payouts", "salaries of April", map[string]any{"to": "DE02 1203"})
	d.post("/v1/tickets/"+signed+"/decisions", d.at["person_key"], map[string]any{"verdict": "deny", "comment": "not this month", "digest": d.ticket(signed, "")["digest"]})
	pages := []struct{ name, path string }{
		{"inbox", ""},
		{"ticket", "t/" + id},
		{"ticket-long", "t/" + long},
		{"ticket-denied", "t/" + signed},
		{"passkeys", "passkeys"},
		{"slack", "slack"},
		{"you", "you"},
		{"audit", "audit"},
		{"receipt", "audit/receipt"},
		{"policies", "policies"},
		{"backtest", "policies/backtest"},
		{"operations", "operations"},
		{"figures", "figures"},
		{"nowhere", "nowhere"},
	}
	for look, size := range map[string]browsertest.Size{
		"light": {Width: 1280, Height: 1000}, "dark": {Width: 1280, Height: 1000, Dark: true}, "phone": {Width: 390, Height: 844},
	} {
		tab := d.be("chen", "/console/", size)
		for _, page := range pages {
			tab.Go(d.at["console"] + page.path)
			tab.Await("h1", "")
			if look == "light" {
				weight := tab.Weight()
				d.t.Logf("%-14s %6d bytes with styles and script", page.name, weight)
				require.Less(d.t, weight, 100_000, page.name)
			}
			if size.Dark { // the same page in other colours
				tab.RequireReadableColours(page.name + " " + look)
			} else {
				tab.RequireAccessible(page.name + " " + look)
			}
			tab.RequireWhole(page.name + " " + look)
			tab.Screenshot("tour-" + page.name + "-" + look)
		}
	}
}
