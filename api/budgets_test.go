package api_test

import (
	"fmt"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"countersign/api"
	"countersign/approvals"
	"countersign/db/dbtest"
	"countersign/db/tickets"
	"countersign/jobs"
	"countersign/policy"
)

const budgetConfiguration = `
callers: [{name: payroll, key_sha256: KEY_HASH, upstreams: [billing, stripe]}]
people: [{name: bo, email: bo@example.com}]
upstreams:
  - {name: billing, base_url: "UPSTREAM"}
  - {name: stripe, base_url: "UPSTREAM", preset: stripe, hold: 1s}
rules:
  - {name: small, match: {upstream: billing, path: /refunds}, action: allow, budget: {sum: body.amount, max: 2000, per: 24h}}
  - {name: once, match: {upstream: billing, path: /once}, action: allow, budget: {calls: 1, per: 1h}}
  - {name: small-form, match: {upstream: stripe}, action: allow, budget: {sum: form.amount, max: 1000, per: 24h}}
  - {name: ask, match: {path: /refunds}, stages: [{name: peer, need: [{from: [bo], approvals: 1}], notify: {channel: "#c"}}]}
`

// setupBudgets serves the API with workers and an upstream.
func setupBudgets(t *testing.T) *frontWorld {
	t.Helper()
	w := &frontWorld{got: make(chan arrived, 100)}
	upstream := httptest.NewServer(http.HandlerFunc(w.answer))
	t.Cleanup(upstream.Close)
	key, hash, err := policy.NewKey()
	require.NoError(t, err)
	config := parseConfig(t, strings.NewReplacer("KEY_HASH", hash, "UPSTREAM", upstream.URL).Replace(budgetConfiguration))
	outbox, err := jobs.NewOutbox()
	require.NoError(t, err)
	pool := dbtest.Pool(t)
	store := dbtest.Store(t, pool, outbox)
	runner := startRunner(t, jobs.Config{Pool: pool, Store: store, Outbox: outbox, Policy: func() *policy.Config { return config }})
	w.bundle = setupOn(t, store, func(c *api.Config) {
		c.Now = wallClock
		c.Direct = runner.Direct
		c.SubmitDirect = runner.SubmitDirect
	})
	w.pool, w.config, w.key = pool, config, key
	return w
}

func TestBudgets(t *testing.T) {
	t.Parallel()
	w := setupBudgets(t)
	refund := func(amount int) string {
		return fmt.Sprintf(`{"upstream":"billing","method":"POST","path":"/refunds","body":{"amount":%d}}`, amount)
	}

	t.Run("SubmitProxyAndExplainShareOneBudget", func(t *testing.T) {
		t.Parallel()
		submit := call{method: "POST", path: "/v1/tickets", body: refund(999), header: headers("Idempotency-Key", "same")}
		first := w.do(t, submit).id(t)
		require.Equal(t, first, w.do(t, submit).id(t))
		w.until(t, first, approvals.Succeeded)
		for range 2 {
			require.Equal(t, "small", w.explain(t, w.key, refund(999)).field(t, "rule"), "neither a replay nor an explanation counts")
		}
		requireTheirs(t, w.send(t, "POST", "/proxy/billing/refunds", `{"amount":999}`, "Content-Type", "application/json"))

		told := w.explain(t, w.key, refund(999))
		require.Equal(t, "ask", told.field(t, "rule"))
		require.Contains(t, string(told.raw), "the call would exceed the budget")
		require.NotContains(t, string(told.raw), "of body.amount", "a caller does not see the limit")
		requireOurs(t, w.send(t, "POST", "/proxy/billing/refunds", `{"amount":3}`, "Content-Type", "application/json"), approvals.Pending)
		require.Equal(t, "ask", w.submit(t, refund(-999)).field(t, "rule"))

		beyond := w.submit(t, refund(999)).id(t)
		stored, err := w.store.Ticket(t.Context(), tickets.Ref{ID: beyond})
		require.NoError(t, err)
		require.Equal(t, "small", stored.Plan.OverBudget.Rule)
		w.approve(t, beyond, "bo")
		w.until(t, beyond, approvals.Succeeded)
		require.Equal(t, "small", w.submit(t, refund(2)).field(t, "rule"), "an approved call does not count")
	})

	t.Run("DenialNamesTheBudget", func(t *testing.T) {
		t.Parallel()
		requireTheirs(t, w.send(t, "POST", "/proxy/billing/once", ""))
		denied := w.send(t, "POST", "/proxy/billing/once", "")
		requireOurs(t, denied, approvals.Denied)
		require.Contains(t, string(denied.raw), "is used up")
	})

	t.Run("FormThroughAPreset", func(t *testing.T) {
		t.Parallel()
		const form = "application/x-www-form-urlencoded"
		requireTheirs(t, w.send(t, "POST", "/proxy/stripe/refunds", "amount=600&metadata[a]=b", "Content-Type", form))
		held := w.send(t, "POST", "/proxy/stripe/refunds", "amount=600&metadata[a]=b", "Content-Type", form)
		requireOurs(t, held, approvals.Pending)
		require.GreaterOrEqual(t, held.status, http.StatusBadRequest)
	})
}
