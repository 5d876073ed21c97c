package cli

import (
	"io"
	"net/http"
	"regexp"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"countersign/test/browsertest"
)

// sam is in the demo's user group for support, and is not listed.
const sam = "U02SAM"

func TestE2EBrowserForms(t *testing.T) {
	t.Parallel()
	dev := launch(t, nil, "dev", "--json", "--port", "0", "--dir", openDir(t))
	at := announced(t, dev)
	formInSlack(demo{t, at})
	console := formInConsole(demo{t, at})
	answerInSlack(demo{t, at})
	exportInConsole(demo{t, at}, console)
}

var wholeTicketID = regexp.MustCompile(`tkt_\w{26}`)

func typeCommand(tab *browsertest.Tab, text string) { tab.Type("#composer textarea", text+"\r") }

// askInSlack has bo ask whether another amount would do.
func askInSlack(d demo, id string) *browsertest.Tab {
	bo := d.look("U02BO", "C01BILLING", desktopSize)
	bo.Await(cardOf(id), "Refund 30.00 EUR", "@sam", "with the form refund")
	bo.Press(cardOf(id), "Ask for details…")
	bo.Type(`#modal [data-block="question"]`, "Would 300 do?")
	bo.Press(modal, "Send question")
	return bo
}

// approveOnce has bo approve the changed request, and checks what the upstream got for a charge.
func approveOnce(d demo, bo *browsertest.Tab, id, charge string) {
	bo.Await(cardOf(id), "Refund 300.00 EUR", "3000 → 30000")
	bo.Press(cardOf(id), "Approve")
	bo.Press(dialog, "Approve")
	bo.Await(cardOf(id), "Succeeded")
	req, err := http.NewRequestWithContext(d.t.Context(), http.MethodGet, d.at["upstream"]+"/calls", nil)
	require.NoError(d.t, err)
	resp, err := http.DefaultClient.Do(req)
	require.NoError(d.t, err)
	defer func() { _ = resp.Body.Close() }()
	calls, err := io.ReadAll(resp.Body)
	require.NoError(d.t, err)
	require.Equal(d.t, 1, strings.Count(string(calls), charge))
	require.Contains(d.t, string(calls), charge+`\",\"amount\":30000}`)
}

func input(name string) string { return `#modal [data-block="field:` + name + `"]` }

func formInSlack(d demo) {
	tab := d.look(sam, "C02GENERAL", phoneSize)
	typeCommand(tab, "/approvals new")
	tab.Press(message("Choose a form"), "Refund a charge")
	tab.Type(input("charge"), "ch_slack")
	tab.Type(input("amount"), "3.000")
	tab.Type(input("_why"), "charged twice")
	tab.Press(modal, "Submit")
	tab.Await(modal, "can be read in two ways")
	tab.Screenshot("form-phone")
	tab.Clear(input("amount"))
	tab.Type(input("amount"), "30")
	tab.Press(modal, "Submit")
	old := wholeTicketID.FindString(tab.Await(modal, "is submitted as"))
	tab.Press(modal, "Close")

	bo := askInSlack(d, old)
	tab = d.look(sam, "home", phoneSize)
	tab.Await("#log", "New request", "Refund a charge")
	tab.Reach(messagesTab, messagesTab+".here")
	question := message("Question about your request")
	tab.Await(message("waits for its approvers"), "Would 300 do?", "Change…", "Withdraw…")
	tab.Screenshot("form-request-phone")
	tab.Press(question, "Answer…")
	tab.Await(modal, "An answer does not change the call", "Change…")
	tab.Press(modal, "Cancel")
	tab.Press(question, "Change…")
	require.Contains(d.t, tab.Await(modal, "replaces "+old), "Charge")
	tab.Clear(input("amount"))
	tab.Type(input("amount"), "300")
	tab.Press(modal, "Submit")
	id := wholeTicketID.FindString(tab.Await(modal, "is submitted as", "300.00"))
	tab.Press(modal, "Close")
	approveOnce(d, bo, id, "ch_slack")
	tab.Await(message("Succeeded: Refund a charge"), "300.00 EUR", "Refunded as re_")
}

// signIn opens the console with a link from Slack.
func signIn(d demo, user string) *browsertest.Tab {
	slack := d.look(user, "C02GENERAL", desktopSize)
	typeCommand(slack, "/approvals login")
	slack.Await("#log", "Open the console")
	tab := browsertest.Open(d.t, slack.Attribute(`#log a[href*="/login/slack"]`, "href"), phoneSize)
	tab.Press("//main", "Log in")
	tab.Await("nav", "Inbox")
	return tab
}

func formInConsole(d demo) *browsertest.Tab {
	tab := signIn(d, sam)
	tab.Click(`header a[href="/console/forms"]`)
	tab.Click(`main a[href="/console/forms/refund"]`)
	tab.Type("#field-charge", "ch_console")
	tab.Type("#field-amount", "501")
	tab.Type("#field-_why", "charged twice")
	tab.Press("//main", "Submit")
	tab.Await("#about-amount", "Enter at most 500 EUR.")
	tab.RequireAccessible("a form")
	tab.RequireWhole("a form")
	tab.Screenshot("console-form-phone")
	tab.Clear("#field-amount")
	tab.Type("#field-amount", "30,00")
	tab.Press("//main", "Submit")
	tab.Await("main", "Your request is submitted")
	ticket := func() string { return ticketOnPage(tab) }

	bo := askInSlack(d, ticket())
	tab.Await("#act", "Would 300 do?", "An answer does not change the call")
	tab.Click("#act p.change a")
	tab.Clear("#field-amount")
	tab.Type("#field-amount", "300")
	tab.Press("//main", "Submit the changed request")
	tab.Await("main", "This is the changed call")
	id := ticket()
	approveOnce(d, bo, id, "ch_console")
	require.NotContains(d.t, tab.Await("#said", "billing says", "Refunded as re_"), "needs new approvals")
	tab.RequireAccessible("an answer")
	tab.Screenshot("console-answer-phone")
	tab.Go(d.at["console"] + "t/" + id + "/result")
	require.NotContains(d.t, tab.Await("main", "A login from Slack does not allow this", "An operator can read"), "identity provider")
	return tab
}

// approveAsBo approves the card of a ticket.
func approveAsBo(d demo, id string) {
	bo := d.look("U02BO", "C01BILLING", desktopSize)
	bo.Await(cardOf(id), "The requester may get")
	bo.Screenshot("form-card")
	bo.Press(cardOf(id), "Approve")
	bo.Press(dialog, "Approve")
	bo.Await(cardOf(id), "Approved by")
}

// answerInSlack has sam mistype a charge, read billing's reason, and ask again.
func answerInSlack(d demo) {
	tab := d.look(sam, "home", desktopSize)
	submit := func() {
		tab.Press(modal, "Submit")
		id := wholeTicketID.FindString(tab.Await(modal, "is submitted as"))
		tab.Press(modal, "Close")
		approveAsBo(d, id)
	}
	tab.Press(`//*[@id="log"]`, "Refund a charge")
	tab.Type(input("charge"), "ch_404")
	tab.Type(input("amount"), "12,50")
	tab.Type(input("_why"), "charged twice")
	submit()
	tab.Reach(messagesTab, messagesTab+".here")
	tab.Await(message("Failed: Refund a charge"), "billing says: No such charge: ch_404")
	tab.Press(message("Failed: Refund a charge"), "Ask again…")
	tab.Clear(input("charge"))
	tab.Type(input("charge"), "ch_again")
	submit()
	tab.Await(message("ch_again"), "Succeeded", "12.50 EUR", "Refunded as re_")
	tab.Screenshot("form-answer")
}

// download has a tab fetch a ticket's download, and waits until the response has some words.
func download(tab *browsertest.Tab, id string, words ...string) {
	tab.Run(`fetch("/console/t/` + id + `/result/download").then(async r => {
		document.querySelector("main").textContent = [r.status, r.headers.get("Content-Disposition"), await r.text()].join(" ")})`)
	tab.Await("main", words...)
}

// exportInConsole has sam download an export, which the colleague who approved it cannot.
func exportInConsole(d demo, tab *browsertest.Tab) {
	tab.Go(d.at["console"] + "forms/export")
	tab.Type("#field-_why", "the quarter's review")
	tab.Press("//main", "Submit")
	id := ticketOnPage(tab)
	tab.Await("#sheet", "Europe (eu)")
	approveAsBo(d, id)
	tab.Click(`#response a[href$="/result"]`)
	require.NotContains(d.t, tab.Await("main", "cus_42,business", "Download"), "text/csv", "the headers are not for the requester")
	tab.RequireAccessible("a response")
	tab.Screenshot("console-download-phone")
	require.Equal(d.t, "/console/t/"+id+"/result/download", tab.Attribute("main a.button", "href"))
	download(tab, id, "200 attachment; filename=export-"+id+".csv", "cus_42,business")
	download(signIn(d, "U02BO"), id, "403")
}

// ticketOnPage returns the ID of the ticket whose page a tab shows.
func ticketOnPage(tab *browsertest.Tab) string {
	tab.Await("#about", "About this ticket")
	tab.Run(`document.querySelector("#about").open = true`)
	return wholeTicketID.FindString(tab.Await("#facts", "tkt_"))
}
