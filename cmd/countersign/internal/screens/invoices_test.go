package screens

import (
	"crypto/rand"
	"encoding/json"
	"fmt"
	"io"
	"maps"
	mathrand "math/rand/v2"
	"net/http"
	"net/url"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"countersign/internal/testtools/harness"
)

// startProgram starts the built program on the world's database and configuration.
func (n *refundWorld) startProgram() *harness.Server {
	t, dir := n.t, n.t.TempDir()
	address, err := harness.FreeAddress(t.Context())
	require.NoError(t, err)
	log, err := os.CreateTemp(dir, "log")
	require.NoError(t, err)
	s := &harness.Server{
		Name: "the second process", Addr: address, Binary: filepath.Join(dir, "countersign"), Log: log,
		Args: []string{"serve", "--config", n.w.path, "--listen", address}, Env: []string{"DATABASE_URL=" + n.w.database},
	}
	for name, value := range secrets {
		s.Env = append(s.Env, name+"="+value)
	}
	require.NoError(t, harness.Build(t.Context(), "", s.Binary))
	t.Cleanup(func() { s.Kill(); _ = log.Close() })
	require.NoError(t, s.Start(t.Context()))
	return s
}

// offer posts a request with a new key. A process that was killed gives no response.
func (n *refundWorld) offer(browser *http.Client, to string, header http.Header, body string) {
	req, err := http.NewRequestWithContext(n.t.Context(), http.MethodPost, to, strings.NewReader(body))
	if !assert.NoError(n.t, err) {
		return
	}
	req.Header = header
	if strings.HasSuffix(to, "/tickets") { // the ledger knows a call by its ticket, so a proxied one has no key
		req.Header.Set("Idempotency-Key", rand.Text())
	}
	if resp, err := browser.Do(req); err == nil {
		text, _ := io.ReadAll(resp.Body)
		_ = resp.Body.Close()
		if resp.StatusCode >= http.StatusBadRequest && resp.Header.Get("Countersign-Ticket") == "" {
			assert.Contains(n.t, string(text), "he same payout")
		}
	}
}

// offerEverywhere submits an invoice at once from two callers to each process, and from a form. Only the first process has
// the demo login.
func (n *refundWorld) offerEverywhere(invoice int, processes []string, browser *http.Client, form url.Values) {
	var all sync.WaitGroup
	for _, process := range processes {
		for _, caller := range []string{"bot00", "bot01"} {
			path, call := "/proxy/billing/refunds", fields{"amount": invoice, "note": rand.Text()}
			if invoice >= 80 { // a proxied request would wait for its approval
				path, call = "/v1/tickets", fields{"upstream": "billing", "method": "POST", "path": "/refunds", "body": call}
			}
			body, _ := json.Marshal(call)
			all.Go(func() {
				n.offer(apiClient, process+path, http.Header{"Authorization": {"Bearer " + keyOf(caller)}, "Content-Type": {"application/json"}}, string(body))
			})
		}
	}
	filled := maps.Clone(form)
	filled.Set("opening", rand.Text())
	filled.Set("field.amount", fmt.Sprintf("%d.%02d", invoice/100, invoice%100))
	filled.Set("field._why", rand.Text())
	all.Go(func() {
		n.offer(browser, n.w.url+"/console/forms/refund", http.Header{"Content-Type": {"application/x-www-form-urlencoded"}}, filled.Encode())
	})
	all.Wait()
}

// settleByLedger approves what waits, and records a finding for each call in doubt.
func (n *refundWorld) settleByLedger() {
	for _, id := range n.column(`SELECT id FROM tickets WHERE state = 'pending'`) {
		n.approve(n.ticket(id))
	}
	n.eventually(func(c *assert.CollectT) {
		assert.Zero(c, n.count(`SELECT count(*) FROM tickets WHERE finished_at IS NULL`))
	})
	for _, id := range n.column(`SELECT ticket FROM audit.effects WHERE took_effect = 'unknown'`) {
		n.mu.Lock()
		outcome := map[bool]string{true: "succeeded", false: "failed"}[n.byKey[id].Pays]
		n.mu.Unlock()
		n.requireCommand(id, "resolve", id, outcome, "--reason", "by the ledger")
	}
}

func TestE2EEachOfTwoHundredInvoicesIsPaidOnce(t *testing.T) {
	t.Parallel()
	n := newUniqueWorld(t)
	second := n.startProgram()
	random := mathrand.New(mathrand.NewPCG(1, 2)) //nolint:gosec // seeded
	fates := []refund{{Status: 502, Pays: true}, {Status: 502}, {Pays: true}, {}, {Status: 400}, {Status: 200, Pays: true}}
	n.mu.Lock()
	n.decides = func(call refund) refund {
		fate := fates[min(random.IntN(12), len(fates)-1)]
		fate.Amount, fate.Late = call.Amount, call.Late
		return fate
	}
	n.mu.Unlock()
	n.slash(slackID("chen00"), "new refund")
	n.fill(slackID("chen00"), "amount", "2", "_why", "it is due")
	n.id = n.confirmed(slackID("chen00"))
	browser, _ := n.openPage("chen00")
	_, page := n.send(browser, http.MethodGet, "/console/forms/refund", http.Header{}, nil)
	browser.CheckRedirect = func(*http.Request, []*http.Request) error { return http.ErrUseLastResponse }
	form := url.Values{}
	for _, m := range hiddenInput.FindAllStringSubmatch(page, -1) {
		form.Set(m[1], m[2])
	}
	processes := []string{n.w.url, "http://" + second.Addr}

	var invoices []int
	for i := range 200 {
		invoices = append(invoices, i+1)
	}
	var killer sync.WaitGroup
	for round := 0; len(n.payments()) < len(invoices); round++ {
		require.Less(t, round, 30)
		paid := n.payments()
		for _, invoice := range invoices {
			if round == 0 && invoice == 60 { // the second process dies while it sends this one, and while the others arrive
				header := http.Header{"Authorization": {"Bearer " + keyOf("bot00")}, "Content-Type": {"application/json"}}
				killer.Go(func() { n.offer(apiClient, processes[1]+"/proxy/billing/refunds", header, `{"amount":60,"late":true}`) })
				<-n.arrived
				killer.Go(func() { second.Kill(); assert.NoError(t, second.Start(t.Context())) })
			}
			if round < 2 || !slices.Contains(paid, invoice) {
				n.offerEverywhere(invoice, processes, browser, form)
			}
			killer.Wait()
		}
		n.settleByLedger()
		paid = slices.Sorted(slices.Values(n.payments()))
		require.Zero(t, len(paid)-len(slices.Compact(paid)), "payments of an invoice that was paid already")
	}
	require.Equal(t, invoices, slices.Sorted(slices.Values(n.payments())))
	require.Equal(t, len(invoices), n.count(`SELECT count(*) FROM audit.effects WHERE took_effect = 'yes'`))
	require.Zero(t, n.count(`SELECT count(*) FROM tickets WHERE problem->>'code' = 'duplicate_call'`), "no copy got a ticket")
	for _, happened := range []string{`budget_uses`, `calls WHERE on_behalf_of = 'chen00'`, `audit_events WHERE data->'problem'->>'code' = 'worker_lost'`} {
		require.Positive(t, n.count(`SELECT count(*) FROM `+happened), happened)
	}
}
