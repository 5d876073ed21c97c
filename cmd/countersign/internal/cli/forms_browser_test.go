package cli

import (
	"io"
	"net/http"
	"regexp"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"countersign/browsertest"
)

// sam is in the demo's user group for support, and is not listed.
const sam = "U02SAM"

func TestE2EBrowserForms(t *testing.T) {
	t.Parallel()
	dev := launch(t, nil, "dev", "--json", "--port", "0", "--dir", openDir(t))
	at := announced(t, dev)
	formInSlack(demo{t, at})
	formInConsole(demo{t, at})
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
	bo.Await(cardOf(id), "Executed")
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

func formInSlack(d demo) {
	input := func(name string) string { return `#modal [data-block="field:` + name + `"]` }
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
	tab.Click(messagesTab)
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
	tab.Await(message("Executed"), "Refund 300.00 EUR")
}

func formInConsole(d demo) {
	slack := d.look(sam, "C02GENERAL", desktopSize)
	typeCommand(slack, "/approvals login")
	slack.Await("#log", "Open the console")
	tab := browsertest.Open(d.t, slack.Attribute(`#log a[href*="/login/slack"]`, "href"), phoneSize)
	tab.Press("//main", "Log in")
	tab.Click(`nav a[href="/console/forms"]`)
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
	ticket := func() string { return wholeTicketID.FindString(tab.Await("#facts", "tkt_")) }

	bo := askInSlack(d, ticket())
	tab.Await("#act", "Would 300 do?", "An answer does not change the call")
	tab.Click("#act p.change a")
	tab.Clear("#field-amount")
	tab.Type("#field-amount", "300")
	tab.Press("//main", "Submit the changed request")
	tab.Await("main", "This is the changed call")
	id := ticket()
	approveOnce(d, bo, id, "ch_console")
	tab.Go(d.at["console"] + "t/" + id + "/result")
	tab.Await("h1", "A login from Slack does not allow this")
}
