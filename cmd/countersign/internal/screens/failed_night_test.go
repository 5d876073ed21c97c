package screens

import (
	"encoding/json"
	"fmt"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"sync/atomic"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"countersign/cmd/countersign/internal/cli"
	"countersign/db/dbtest"
	"countersign/test/browsertest"
	"countersign/test/settle"
)

// refundWorld runs the configuration that init writes, with batches. Its upstream keeps a ledger.
type refundWorld struct {
	briefingWorld
	maintenance atomic.Bool
	// paid has the amounts that took effect. mu guards it.
	paid []int
	// byKey has each call by its Idempotency-Key. mu guards it.
	byKey map[string]refund
	// decides replaces what a call tells the upstream to do, unless it is nil. mu guards it.
	decides func(refund) refund
	// arrived hears of each late call, and late is closed to let their responses leave.
	arrived, late chan struct{}
}

// refund tells the upstream what to do. Without a status, it drops the connection.
type refund struct {
	Amount int  `json:"amount"`
	Status int  `json:"status"`
	Pays   bool `json:"pays"`
	Late   bool `json:"late"`
	// Payout asks for a response with an ID.
	Payout bool `json:"payout,omitempty"`
}

func (n *refundWorld) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	var call refund
	if json.NewDecoder(r.Body).Decode(&call) != nil || n.maintenance.Load() {
		w.WriteHeader(http.StatusServiceUnavailable)
		return
	}
	n.mu.Lock()
	if n.decides != nil {
		call = n.decides(call)
	}
	n.byKey[r.Header.Get("Idempotency-Key")] = call
	if call.Pays {
		n.paid = append(n.paid, call.Amount)
	}
	n.mu.Unlock()
	if call.Late {
		n.arrived <- struct{}{}
		select {
		case <-n.late:
		case <-n.t.Context().Done():
		}
	}
	if call.Status == 0 {
		panic(http.ErrAbortHandler)
	}
	w.WriteHeader(call.Status)
	if call.Payout && call.Status == http.StatusOK {
		_, _ = fmt.Fprintf(w, `{"id":%q}`, providerID(call.Amount))
	}
}

// providerID returns the ID that the upstream gives the payout of an amount.
func providerID(amount int) string { return "po_" + strconv.FormatInt(int64(amount)*7919, 36) }

func (n *refundWorld) payments() []int {
	n.mu.Lock()
	defer n.mu.Unlock()
	return slices.Clone(n.paid)
}

// newRefundWorld starts the service. pairs edit its configuration.
func newRefundWorld(t *testing.T, pairs ...string) *refundWorld {
	t.Helper()
	x := &team{suffix: "00"}
	w := &world{steps: map[string]int{}, teams: []*team{x}}
	n := &refundWorld{byKey: map[string]refund{}, arrived: make(chan struct{}, 1), late: make(chan struct{})}
	n.incidentWorld = &incidentWorld{history: &history{t: t, w: w, team: x}}
	api := httptest.NewServer(n)
	t.Cleanup(api.Close)
	w.run(t, w.workspace(), func() {
		w.slack.SetSocketMode(true)
		env := map[string]string{
			"BILLING_TOKEN": "a-token-of-the-upstream", "SLACK_BOT_TOKEN": secrets["BOT_TOKEN"], "SLACK_APP_TOKEN": secrets["APP_TOKEN"], "SLACK_API_URL": w.slack.APIURL(),
		}
		args := []string{"init", "--dir", filepath.Dir(w.path), "--upstream", "billing=" + api.URL, "--caller", "bot00", "--channel", x.channel(0), "--approvers", "bo00"}
		var out strings.Builder // its last step checks the embedded Postgres, which is not used here
		cli.Run(t.Context(), "test", args, func(name string) string { return env[name] }, strings.NewReader(""), &out, &out)
		written, err := os.ReadFile(w.path)
		require.NoError(t, err, out.String())
		text := regexp.MustCompile(`(?s)people:.*operators:`).ReplaceAllString(string(written),
			"people:\n"+entry(operator)+entry("bo00")+"groups: [{name: approvers, members: [bo00]}]\noperators:")
		text = regexp.MustCompile(`    key_sha256: .*`).ReplaceAllString(text, fmt.Sprintf(`    key_sha256: "%x"`, keyHash("bot00")))
		n.writeFile("countersign.yaml", strings.NewReplacer(append(pairs,
			"[operator]", "["+operator+"]", "env:SLACK_", "env:", "env:BILLING_TOKEN", "env:BOT_TOKEN", "file:keys/keyset.json", "env:KEYSET",
			"server:\n", "server:\n  public_url: "+w.url+"\n", `  - name: "write"`, `  - name: write
    batch: true
    summary: {title: "Refund {{ money(body.amount, 'eur') }}"}
    report: {amount: body.amount, currency: "'eur'"}`)...).Replace(text))
	})
	dbtest.Eventually(t, "a socket", func() bool { return w.slack.Sockets() > 0 })
	return n
}

func (n *refundWorld) ask(call refund) string {
	return n.open("bot00", fields{"upstream": "billing", "method": "POST", "path": "/refunds", "body": call, "on_behalf_of": "ana00@example.com"})
}

// job submits refunds with new keys, and has them approved in one list as Slack shows it.
func (n *refundWorld) job(calls []refund) (ids []string) {
	for _, call := range calls {
		ids = append(ids, n.ask(call))
	}
	settle.Wait(n.t, n.w.database)
	n.closeDialogs("bo00")
	n.dialog(n.t, "bo00", n.message(n.t, n.team.channel(0), "cs.batch.approve", fmt.Sprint(len(calls), " calls")), "cs.batch.approve")
	n.top(slackID("bo00"), "You approve each selected call")
	n.submitTop("bo00", map[string]map[string]string{})
	return ids
}

func (n *refundWorld) awaitAll(ids []string, phrase string) {
	for _, id := range ids {
		n.awaitTicket(id, phrase)
	}
}

// refunds returns calls of 1 EUR, 2 EUR and so on.
func refunds(count int) (calls []refund, amounts []int) {
	for i := range count {
		amounts = append(amounts, 100*(i+1))
		calls = append(calls, refund{Amount: amounts[i], Status: http.StatusOK, Pays: true})
	}
	return calls, amounts
}

// awaitTold waits until the requester's messages with a title cover some calls. Two periods can share the calls.
func (n *refundWorld) awaitTold(title string, calls int) {
	n.eventually(func(c *assert.CollectT) {
		told, messages := 0, 0
		for _, text := range n.said(n.w.slack.DM(slackID("ana00"))) {
			var count int
			if _, err := fmt.Sscanf(text, title+": %d call", &count); err == nil {
				told += count
				messages++
			}
		}
		assert.Equal(c, calls, told)
		assert.LessOrEqual(c, messages, 3)
	})
}

func TestE2EFailedNightTakesTwoListsAndOneResolve(t *testing.T) {
	t.Parallel()
	n := newRefundWorld(t)
	calls, amounts := refunds(30)
	n.maintenance.Store(true)
	ids := n.job(calls)
	n.awaitAll(ids, `"may_have_been_made":true`)
	n.awaitMessage(n.team.channel(0), `30 calls from bot00\nIn doubt: 465.00 EUR\n`, 1)
	settle.Wait(t, n.w.database)
	dbtest.Eventually(t, "the requester is told", func() bool { return n.count(`SELECT count(*) FROM slack_outbox WHERE state = 'queued'`) == 0 })

	const unknown = "tkt_01jnbm3q00000000000000000a"
	report, code := n.cli(slices.Concat([]string{"resolve", ids[0], unknown}, ids, []string{"failed", "--reason", "not in the ledger"})...)
	require.Equal(t, 8, code, report)
	require.Equal(t, 31, strings.Count(report, "\n"), report)
	require.Equal(t, 30, strings.Count(report, "found that the call had no effect"))
	n.awaitMessage(n.team.channel(0), `30 calls from bot00\nWithout effect: 465.00 EUR\n`, 1)

	n.maintenance.Store(false)
	n.awaitAll(n.job(calls), `"state":"succeeded"`)
	require.ElementsMatch(t, amounts, n.payments())
	n.awaitMessage(n.team.channel(0), `Total that succeeded: 465.00 EUR`, 1)
	n.awaitTold("Checked by an operator", 30)
}

func TestE2EFinishedBatchNamesItsFailuresFirst(t *testing.T) {
	t.Parallel()
	n := newRefundWorld(t, "# breaker:", "breaker:", "# concurrency:", "concurrency:")
	calls, _ := refunds(9)
	calls[0] = refund{Amount: 100, Status: http.StatusUnprocessableEntity}
	calls[1].Status, calls[2].Status = http.StatusBadGateway, http.StatusBadGateway
	ids := n.job(calls)
	n.awaitMessage(n.team.channel(0), `Total that succeeded: 39.00 EUR\nIn doubt: 5.00 EUR\nWithout effect: 1.00 EUR\n• Refund 3.*• Refund 2.*• Refund 1.00 EUR \(failed\)\n• Refund 9`, 1)

	tab := browsertest.Open(t, n.w.url+"/console/operations", browsertest.Size{Width: 390, Height: 1800})
	tab.Click(`button[value="` + operator + `"]`)
	tab.Press(`//form[@class="doubts"]`, "Select all")
	tab.Type("#finding", "in the ledger")
	later := n.approve(n.ticket(n.ask(refund{Amount: 5000, Status: http.StatusInternalServerError})))
	n.awaitTicket(later, `"done":true`)
	tab.Run("void refresh()") // it keeps the ticks, and adds none
	tab.Await(".doubts", later)
	tab.RequireAccessible("Operations")
	tab.RequireWhole("Operations")
	tab.Screenshot("operations-doubts")
	tab.Press(`//form[@class="doubts"]`, "They took effect")
	tab.Await("main", "recorded for 2 of 2 selected")
	n.awaitAll(ids[1:3], `"outcome":"succeeded"`)
	require.Nil(t, n.ticket(later)["finding"])
	n.awaitMessage(n.team.channel(0), `Total that succeeded or took effect: 44.00 EUR.*Refund 2.00 EUR \(took effect\)\n• Refund 1`, 1)
}
