package screens

import (
	"net/http"
	"os"
	"regexp"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"countersign/test/browsertest"
	"countersign/test/settle"
)

// newInvoiceWorld has the guide's rules with unique, a budget for payouts below 100, and then a rule with the settings more.
func newInvoiceWorld(t *testing.T, more string) *briefingWorld {
	t.Helper()
	guide, err := os.ReadFile("../../../../docs/policy.md")
	require.NoError(t, err)
	checks := regexp.MustCompile(`(?s)- name: one-payout-per-invoice.*?copies: ask}\n`).Find(guide)
	return newBriefingWorld(t, "rules:\n"+string(checks)+`- {name: small, match: {path: /payouts, when: "body.amount < 100"}, action: allow, budget: {calls: 50, per: 1h}}
- name: payout
  match: {path: /payouts}
  summary: {title: "Pay {{ body.amount }} EUR to {{ body.supplier }}, {{ body.invoice }}"}
  stages: [{name: peer, need: [{from: [bo00], approvals: 1}]}]
`+more)
}

func (b *briefingWorld) payout(invoice string, amount any, more fields) string {
	more["upstream"], more["method"], more["path"] = "billing", "POST", "/payouts"
	more["body"] = fields{"supplier": "Acme", "invoice": invoice, "amount": amount}
	return b.open("bot00", more)
}

func (b *briefingWorld) awaitCard(id, pattern string) (text string) {
	b.t.Helper()
	b.eventually(func(c *assert.CollectT) {
		text = b.card(c, b.team.channel(0), id).Text
		assert.Regexp(c, pattern, text)
	})
	return text
}

func TestE2ECarelessJobsCopiesSayWhatHappenedBefore(t *testing.T) {
	t.Parallel()
	b := newInvoiceWorld(t, "")
	later := func() fields { return fields{"not_before": now().Add(20 * time.Minute)} }
	cancel := func(person, id, reason string) {
		b.post(keyOf(person), "/v1/tickets/"+id+"/cancel", fields{"reason": reason})
	}

	byBudget := b.payout("INV-00033", 33.5, fields{})
	bounced := b.approve(b.ticket(b.payout("INV-29", 231.85, fields{})))
	for _, id := range []string{byBudget, bounced} {
		b.awaitTicket(id, `"took_effect":"yes"`)
	}
	b.decide("bo00", b.payout("inv 29", 231.85, fields{}), "deny", fields{"comment": "paid\nalready"})
	b.requireCommand("", "resolve", bounced, "failed", "--correct", "--reason", "account closed")
	cancel("bo00", b.approve(b.ticket(b.payout("INV-40", 400, later()))), "possible fraud")
	cancel(operator, b.payout("INV-41", 41, later()), "forged")

	card := b.awaitCard(b.payout("33", "33.50", fields{}), `Possible copy of:\n• .* · Pay 33.5 EUR to Acme, INV-00033 · took effect · `+byBudget)
	require.NotContains(t, card, "The same call")
	b.awaitCard(b.payout("INV-29", 231.85, fields{}), `INV-29 · bounced: “account closed” .*\n• .*inv 29 · denied by .*: “paid already”`)
	fraud := b.payout("40", 400, fields{})
	b.awaitCard(fraud, `INV-40 · stopped by .*: “possible fraud”`)
	forged := b.payout("INV-41", 41, fields{})
	b.awaitCard(forged, `INV-41 · stopped by .*: “forged”`)
	b.awaitCard(b.payout("INV-50", true, fields{}), "a value for the check “amount” is missing or unreadable")
	settle.Wait(t, b.w.database)
	require.Equal(t, 2, b.count(`SELECT count(*) FROM tickets WHERE execution_started_at IS NOT NULL`))

	b.id = forged
	_, page := b.openPage("bo00")
	require.Contains(t, pageText(page), "forged")
	for _, link := range regexp.MustCompile(`href="/console/t/(tkt_\w+)`).FindAllStringSubmatch(page, -1) {
		status, _ := b.request("bo00", http.MethodGet, "/v1/tickets/"+link[1], nil, nil)
		require.Equal(t, http.StatusOK, status, "the page links to a ticket that its reader cannot open")
	}
	tab := browsertest.Open(t, b.w.url+"/console/t/"+fraud, browsertest.Size{Width: 390, Height: 900})
	tab.Click(`button[value="bo00"]`)
	tab.Await("main", "possible fraud")
	tab.RequireAccessible("a ticket")
	tab.Screenshot("invoice-history")

	b.approve(b.ticket(fraud)) // a person may still decide
	b.awaitTicket(fraud, `"took_effect":"yes"`)
}

func TestE2EChannelGetsNoTitleOfASensitiveOriginal(t *testing.T) {
	t.Parallel()
	b := newInvoiceWorld(t, "  sensitive: true\n")
	first := b.payout("INV-7", 700, fields{})
	b.decide("bo00", first, "deny", fields{"comment": "Kim was dismissed"})
	card := b.awaitCard(b.payout("7", 700, fields{}), "the same amount · denied · ")
	require.False(t, strings.Contains(card, "INV-7") || strings.Contains(card, "dismissed"), card)
}

func TestE2EEachRowOfAListHasItsOwnHistory(t *testing.T) {
	t.Parallel()
	b := newInvoiceWorld(t, "  batch: true\n")
	id := b.payout("A", 200, fields{})
	b.payout("B", 100, fields{})
	b.eventually(func(c *assert.CollectT) { assert.Contains(c, b.slackList(c, "bo00", id).text, "2 calls") })
	for _, invoice := range []string{"A", "B"} {
		b.decide("bo00", b.payout(strings.ToLower(invoice), 300, fields{}), "deny", fields{"comment": "not " + invoice})
	}
	b.eventually(func(c *assert.CollectT) {
		assert.Regexp(c, "(?s)“not A”.*“not B”|“not B”.*“not A”", b.slackList(c, "bo00", id).text)
	})
}

func TestE2EApproverReadsTheTitleOfABudgetsPayoutAfterAnEdit(t *testing.T) {
	t.Parallel()
	b := newInvoiceWorld(t, "")
	first := b.payout("INV-9", 9, fields{})
	b.awaitTicket(first, `"took_effect":"yes"`)
	b.reload(b.replaced("calls: 50", "calls: 60"))
	again := b.payout("9", 9, fields{})
	b.awaitCard(again, "the same amount · took effect · "+first)
	_, body := b.request("bo00", http.MethodGet, "/v1/tickets/"+again, nil, nil)
	require.Contains(t, body, "Pay 9 EUR to Acme, INV-9 · took effect")
}
