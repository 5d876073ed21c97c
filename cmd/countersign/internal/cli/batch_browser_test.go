package cli

import (
	"fmt"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"countersign/test/browsertest"
)

// The demo's rebate rule, in the Slack page and the console.
func TestE2EBrowserBatch(t *testing.T) { //nolint:tparallel // the subtests share one Slack
	t.Parallel()
	dev := launch(t, nil, "dev", "--json", "--port", "0", "--dir", openDir(t))
	at := announced(t, dev)
	t.Run("thirty calls in Slack", func(t *testing.T) { batchInSlack(demo{t, at}) }) //nolint:paralleltest // as above
	t.Run("the console inbox", func(t *testing.T) { batchInConsole(demo{t, at}) })   //nolint:paralleltest // as above
}

func (d demo) rebate(euros int) string {
	return d.ask("/rebates", "autumn campaign", map[string]any{"customer": fmt.Sprintf("cus_%d", euros), "amount": euros * 100})
}

func submitList(tab *browsertest.Tab, button, result string) {
	tab.Press(modal, button)
	tab.Await(modal, result)
	tab.Press(modal, "Close")
}

func batchInSlack(d demo) {
	var ids []string
	for i := range 30 {
		ids = append(ids, d.rebate(i+1))
	}
	shared := message("calls from demo-bot")
	phone := d.look("U02CHEN", "C01BILLING", phoneSize)
	phone.Await(shared, "Approval needed: 30 calls", "Total: 465.00 EUR")
	phone.Screenshot("batch-message-phone")
	phone.Press(shared, "Review and approve…")
	phone.Await(modal, "Rebate of 30.00 EUR", "Rebate of 1.00 EUR")
	phone.Screenshot("batch-list-phone")
	phone.Press(modal, "Select none")
	phone.AwaitNone("#modal input:checked")
	phone.Press(modal, "Cancel")

	tab := d.look("U02BO", "C01BILLING", desktopSize)
	require.Regexp(d.t, `(?s)30\.00 EUR.*29\.00 EUR.*and 25 more`, tab.Await(shared, "30 calls"))
	tab.AwaitNone("main article ~ article")
	tab.Screenshot("batch-message")
	tab.Press(shared, "Review and approve…")
	require.Equal(d.t, 1, strings.Count(tab.Await(modal, "30 calls", "autumn campaign", "cus_30 · amount: 3000"), "/rebates"))
	late := d.rebate(5000)
	tab.Await(shared, "31 calls")
	tab.Click(`#modal [data-block="row:0"] input`)
	tab.Screenshot("batch-list")
	submitList(tab, "Approve selected", "counted for 29 selected calls")
	tab.Await(shared, "Approval needed: 2 calls", "Succeeded: 29")
	require.Equal(d.t, "succeeded", d.ticket(ids[0], "")["state"])
	require.Equal(d.t, "pending", d.ticket(ids[29], "")["state"], "it was not selected")
	require.Equal(d.t, "pending", d.ticket(late, "")["state"], "it arrived after the list was opened")

	tab.Press(shared, "Deny…")
	tab.Type("#modal textarea", "too large")
	submitList(tab, "Deny selected", "counted for 2 selected calls")
	tab.Await(shared, "No longer waiting: 31 calls", "Denied: 2")
	tab.Screenshot("batch-closed")
}

func batchInConsole(d demo) {
	small, large := d.rebate(100), d.rebate(200)
	body := map[string]any{"customer": "<b>cus_x</b>", "amount": 100}
	for i := range 12 {
		body[fmt.Sprintf("line_%02d", i)] = i
	}
	hidden := d.ask("/rebates", "many lines", body)
	var tab *browsertest.Tab
	for name, size := range map[string]browsertest.Size{"desktop": desktopSize, "phone": phoneSize} {
		tab = d.be("bo", "/console/", size)
		tab.Await(".batch", "3 calls from demo-bot", "301.00 EUR", "<b>cus_x</b>", "approved only on its page")
		tab.RequireWhole("the inbox")
		tab.Screenshot("batch-inbox-" + name)
	}
	tab.RequireAccessible("the inbox")
	require.NotContains(d.t, tab.Await("#waiting-list", "Waiting for you"), "Refresh the list")
	late := d.rebate(300)
	tab.Run(`refresh()`)
	tab.Await("#waiting-list", "4 calls", "Refresh the list")
	tab.Press(`//section[@class="batch"]`, "Select none")
	tab.Click("#row-" + small)
	tab.Click("#row-" + hidden)
	tab.Press(`//section[@class="batch"]`, "Approve selected")
	tab.Await("main", "Your approval is counted for 1 of 2 selected.", "cannot be approved from a list")
	tab.Screenshot("batch-inbox-result")
	require.NotEqual(d.t, "pending", d.ticket(small, "")["state"])
	for _, id := range []string{large, hidden, late} {
		require.Equal(d.t, "pending", d.ticket(id, "")["state"])
		tab.Click("#row-" + id)
	}
	tab.Press(`//section[@class="batch"]`, "Deny selected")
	tab.Await(".trouble", "requires a comment")
	tab.Type("#comment-0", "campaign is over")
	tab.Press(`//section[@class="batch"]`, "Deny selected")
	tab.Await("main", "Your denial is counted for 3 of 3 selected.", "Nothing is waiting for you")

	again := func(euros int) string {
		return d.ask("/rebates", "once more", map[string]any{"customer": fmt.Sprintf("cus_%d", euros), "amount": euros * 100})
	}
	repeated := again(100)
	first := d.rebate(400)
	again(400)
	tab = d.be("bo", "/console/", desktopSize)
	tab.Await("#row-"+repeated+" ~ div", "The same call", "approved only on its page")
	tab.Press(`//section[@class="batch"]`, "Select none")
	tab.Press(`//section[@class="batch"]`, "Select all")
	tab.Screenshot("batch-inbox-warnings")
	tab.Press(`//section[@class="batch"]`, "Approve selected")
	tab.Await("main", "Your approval is counted for 1 of 1 selected.")
	require.NotEqual(d.t, "pending", d.ticket(first, "")["state"])
}

// A browser restores a form's fields by their position, although the rows have moved.
func TestE2EBrowserTicksStayWithTheirCalls(t *testing.T) {
	t.Parallel()
	d := demo{t, announced(t, launch(t, nil, "dev", "--json", "--port", "0", "--dir", openDir(t)))}
	var rows []string // the largest comes first
	for euros := 6; euros > 0; euros-- {
		rows = append(rows, d.rebate(euros))
	}
	const batch = `//section[@class="batch"]`
	tab := d.be("bo", "/console/", desktopSize)
	tab.Press(batch, "Select none")
	tab.Click("#row-" + rows[1])
	tab.Click("#row-" + rows[3])

	tab.Click(`.batch a[href="/console/t/` + rows[0] + `"]`)
	tab.Type("#comment", "too large")
	tab.Press(`//*[@id="act"]`, "Deny")
	tab.Await("#said", "Denied.")
	tab.Run(`history.go(-2)`)
	tab.Await(".batch", "5 calls")
	require.Equal(t, []string{rows[1], rows[3]}, ticked(tab), "after Back")

	d.rebate(7)
	tab.Run(`location.reload()`)
	tab.Await(".batch", "6 calls")
	require.Equal(t, []string{rows[1], rows[3]}, ticked(tab), "after a reload")

	tab.Press(batch, "Approve selected")
	tab.Await("main", "Your approval is counted for 2 of 2 selected.")
	require.Empty(t, ticked(tab), "after a decision")
	for _, id := range []string{rows[2], rows[4], rows[5]} {
		require.Equal(t, "pending", d.ticket(id, "")["state"])
	}

	tab.Go(d.at["console"] + "?older")
	require.Empty(t, ticked(tab), "on a new visit")
}

// ticked returns the tickets whose rows are ticked, once the page has loaded.
func ticked(tab *browsertest.Tab) []string {
	tab.AwaitNone("#no-such-element")
	tab.Run(`document.body.dataset.ticked = [...document.querySelectorAll('[name="row"]:checked')].map((box) => box.id.slice("row-".length)).join(" ")`)
	return strings.Fields(tab.Attribute("body", "data-ticked"))
}
