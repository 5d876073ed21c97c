package cli

import (
	"context"
	"fmt"
	"net/http"
	"strings"
	"sync"
	"testing"

	"github.com/stretchr/testify/require"

	"countersign/test/browsertest"
)

// menu is the open overflow menu of a card.
const menu = `//*[@id="menu"]`

// maxCardHeight is the most that the demo refund's card may take, in pixels.
const maxCardHeight = 270

var (
	desktopSize = browsertest.Size{}
	phoneSize   = browsertest.Size{Width: 390, Height: 844}
)

// The summary of the demo's refund rule, in the Slack page and the console.
func TestE2EBrowserSummary(t *testing.T) { //nolint:tparallel // the subtests share one Slack
	t.Parallel()
	dev := launch(t, nil, "dev", "--json", "--port", "0", "--dir", openDir(t))
	at := announced(t, dev)
	for _, test := range []struct { //nolint:paralleltest // as above
		name string
		do   func(demo)
	}{
		{"the card is compact and leads to the exact bytes", summaryCard},
		{"the console shows the summary", summaryConsole},
		{"the policies page shows every setting", summaryPolicies},
		{"an agent's call says so", summaryAgent},
		{"fields that are left out need the full view", summaryLeavesOut},
		{"a failed summary falls back to the readable call", summaryFallsBack},
	} {
		t.Run(test.name, func(t *testing.T) { test.do(demo{t, at}) })
	}
}

func summaryCard(d demo) {
	status, out := d.post("/v1/tickets", d.at["api_key"], map[string]any{ // as the demo prints it
		"upstream": "billing", "method": http.MethodPost, "path": "/refunds", "justification": "customer was charged twice",
		"body": map[string]any{"charge": "ch_1", "amount": 4200}, "callback": map[string]string{"url": d.at["callback"] + "/hook"},
	})
	require.Equal(d.t, http.StatusAccepted, status, "%v", out)
	card := cardOf(out["id"].(string))
	tab := d.look("U02BO", "C01BILLING", desktopSize)
	tab.Await(card, "Approval needed: Refund 42.00 EUR", "Charge: ch_1", "/.../refunds", "customer was charged twice", "amount: 4200")
	tab.Screenshot("summary-card")
	tab.Run(fmt.Sprintf(`{ const card = document.evaluate(%q, document, null, XPathResult.FIRST_ORDERED_NODE_TYPE).singleNodeValue;
		card.dataset.height = Math.ceil(card.getBoundingClientRect().height); }`, card))
	var height int
	_, err := fmt.Sscan(tab.Attribute("article[data-height]", "data-height"), &height)
	require.NoError(d.t, err)
	d.t.Logf("the card is %d px high", height)
	require.LessOrEqual(d.t, height, maxCardHeight)

	phone := d.look("U02CHEN", "C01BILLING", phoneSize)
	phone.Press(card, "•••")
	phone.Await(menu, "View full request", "Break glass…")
	phone.Screenshot("summary-card-phone")
	phone.Press(menu, "View full request")
	phone.Await(modal, "Refund 42.00 EUR", `{"amount":4200,"charge":"ch_1"}`, "/hook")
	phone.Screenshot("summary-full-view-phone")
	phone.Press(modal, "Close")

	home := d.look("U02BO", "home", desktopSize)
	home.Await("#log", "Waiting for you", "Refund 42.00 EUR")
	home.Screenshot("summary-home")
	tab = d.look("U02BO", "C01BILLING", desktopSize)
	tab.Press(card, "Approve")
	tab.Await(dialog, "Refund 42.00 EUR", "Charge: ch_1")
	tab.Screenshot("summary-confirm")
	tab.Press(dialog, "Approve")
	tab.Await(card, "Succeeded: Refund 42.00 EUR", "ch_1")
}

func summaryConsole(d demo) {
	id := d.ask("/refunds", "a large one", map[string]any{"charge": "<b>ch_2</b>", "amount": 99000000})
	for name, size := range map[string]browsertest.Size{"desktop": desktopSize, "phone": phoneSize} {
		tab := d.be("bo", "/console/", size)
		tab.Await("#waiting-list", "Refund 990,000.00 EUR")
		tab.RequireWhole("the inbox")
		tab.Screenshot("summary-inbox-" + name)
		tab.Click(`a[href="/console/t/` + id + `"]`)
		tab.Await("#sheet", "Charge", "<b>ch_2</b>")
		page := tab.Await("main", "Refund 990,000.00 EUR")
		require.Equal(d.t, 1, strings.Count(page, "Refund 990,000.00 EUR"))
		require.Regexp(d.t, `(?s)a large one.*"amount": 99000000`, page, "the reason comes before the body")
		tab.RequireWhole("the ticket")
		tab.Screenshot("summary-ticket-" + name)
	}
	audit := d.be("dev", "/console/audit?ticket="+id, desktopSize)
	audit.Await("table.records", "Refund 990,000.00 EUR")
	audit.Screenshot("summary-audit")
}

func summaryLeavesOut(d demo) {
	body := map[string]any{"charge": "ch_3", "amount": 100}
	for i := range 12 {
		body[fmt.Sprintf("line_%02d", i)] = i
	}
	card := cardOf(d.ask("/refunds", "many lines", body))
	tab := d.look("U02BO", "C01BILLING", desktopSize)
	require.NotContains(d.t, tab.Await(card, "Refund 1.00 EUR", "The summary leaves out 13 fields."), "line_11")
	tab.Press(card, "Review…")
	tab.Await(modal, `"line_11": 11`)
	tab.Screenshot("summary-review")
	submitModal(tab, "Approve")
	tab.Await(card, "Succeeded")
}

func summaryFallsBack(d demo) {
	const text = "Zoë 👩‍👩‍👧 می\u200cخواهم 10\u00a0€"
	status, out := d.post("/v1/tickets", d.at["api_key"], map[string]any{
		"upstream": "billing", "method": http.MethodPost, "path": "/refunds", "query": map[string]string{"name": "Müller"},
		"body": map[string]any{"note": text, "file": "\u202egnp.exe"},
	})
	require.Equal(d.t, http.StatusAccepted, status, "%v", out)
	want := []string{"The summary could not be shown", "body.amount", "name=Müller", "👩‍👩‍👧", "می\u200cخواهم", `\u202egnp.exe`}
	tab := d.look("U02BO", "C01BILLING", desktopSize)
	tab.Await(cardOf(out["id"].(string)), want...)
	tab.Screenshot("summary-fallback")
	page := d.be("bo", "/console/t/"+out["id"].(string), phoneSize)
	page.Await("#sheet", want...)
	page.Screenshot("summary-fallback-console-phone")
}

func summaryPolicies(d demo) {
	for name, size := range map[string]browsertest.Size{"desktop": {Width: 1280, Height: 2200}, "phone": phoneSize} {
		tab := d.be("dev", "/console/policies", size)
		tab.RequireWhole("the folded rules")
		tab.Run(`for (const rule of document.querySelectorAll(".rules details")) rule.open = true`)
		tab.Await(".rules", "allows within a budget", "a total amount of 10,000 per hour", "up to 20 similar calls", "GET /contacts/{id}", "from one list", "body.iban")
		tab.RequireWhole("the policies")
		tab.Screenshot("policies-" + name)
	}
}

func summaryAgent(d demo) {
	ctx, cancel := context.WithCancel(d.t.Context())
	req, err := http.NewRequestWithContext(ctx, http.MethodPost, d.at["api"]+"/mcp", strings.NewReader(`{"jsonrpc":"2.0","id":1,"method":"tools/call","params":
		{"name":"billing_request","arguments":{"method":"POST","path":"/refunds","body":{"charge":"ch_42","amount":4900},"justification":"asked in a chat"}}}`))
	require.NoError(d.t, err)
	req.Header = http.Header{
		"Authorization": {"Bearer " + d.at["api_key"]}, "Content-Type": {"application/json"}, "Accept": {"application/json, text/event-stream"},
	}
	var held sync.WaitGroup
	defer held.Wait()
	defer cancel()
	held.Go(func() {
		if resp, err := http.DefaultClient.Do(req); err == nil {
			_ = resp.Body.Close()
		}
	})
	tab := d.look("U02BO", "C01BILLING", desktopSize)
	tab.Await(message("asked in a chat"), "demo-bot (an AI agent)")
	tab.Screenshot("summary-agent")
	d.be("bo", "/console/", desktopSize).Await("#waiting-list", "asked in a chat", "demo-bot (an AI agent)")
}
