package api_test

import (
	"bytes"
	"crypto/rand"
	"io"
	"net/http"
	"sync/atomic"
	"testing"

	"github.com/stretchr/testify/require"

	"countersign/approvals"
	"countersign/db/dbtest"
	"countersign/db/tickets"
	"countersign/internal/egress/egresstest"
)

func TestE2EWriteUnderABudgetFollowsRetryOn(t *testing.T) {
	t.Parallel()
	for _, late := range []string{"send", "on_repeat"} {
		t.Run(late, func(t *testing.T) {
			t.Parallel()
			w := setupHold(t, "hold: 1m,", "hold: 1m, retry_on: [429, 502], idempotent: true, late_approval: "+late+",")
			for _, c := range []struct {
				method, path string
				status, sent int
			}{
				{"POST", "/budgeted/payout", http.StatusOK, 3},
				{"GET", "/budgeted/balance", http.StatusTooManyRequests, 1},
				{"POST", "/allowed/payout", http.StatusTooManyRequests, 1},
			} {
				w.respondWith(c.path, "1", 429, 502)
				got := w.a.send(t, c.method, "/proxy/api"+c.path, map[string]string{"POST": "amount=5"}[c.method], "Idempotency-Key", rand.Text())
				require.Equal(t, []int{c.status, c.sent}, []int{got.status, w.sent(c.path)}, c.path)
			}
		})
	}
}

// submitBudgeted submits a call without waiting for it, and returns its ticket.
func (w *holdWorld) submitBudgeted(t *testing.T, method, path, body string) string {
	t.Helper()
	call := `{"upstream": "api", "method": "` + method + `", "path": "` + path + `", "body": ` + body + `}`
	got := w.a.send(t, "POST", "/v1/tickets", call, "Content-Type", "application/json", "Idempotency-Key", rand.Text())
	require.Equal(t, http.StatusAccepted, got.status, "%s", got.raw)
	ids := w.tickets(t, path)
	return ids[len(ids)-1]
}

func TestE2EOnlyAWriteUnderABudgetWaitsForItsUpstream(t *testing.T) {
	t.Parallel()
	w := setupHold(t, `api, base_url: "UPSTREAM", preset: generic`, `api, base_url: "http://`+egresstest.Refusing(t)+`", retry_on: [429], preset: github`,
		"/budgeted/{rest...}", "/graphql")
	mutation := w.submitBudgeted(t, "POST", "/graphql", `{"query": "mutation { addStar(input: {}) { clientMutationId } }"}`)
	query := w.submitBudgeted(t, "POST", "/graphql", `{"query": "{ viewer { login } }"}`)
	w.a.until(t, query, approvals.Failed)
	for id, waits := range map[string]bool{mutation: true, query: false} {
		x, err := w.a.store.Ticket(t.Context(), tickets.Ref{ID: id})
		require.NoError(t, err)
		require.Equal(t, "budgeted", x.Plan.Rule)
		require.Equal(t, []bool{waits, waits}, []bool{x.State == approvals.Approved, x.Plan.HasRetryOn()})
	}
	require.Contains(t, string(w.a.send(t, "GET", "/v1/tickets/"+mutation, "").raw), `"reason":"upstream_unreachable"`)
}

func TestE2ERetryUnderABudgetDoesNotUndoALaterWrite(t *testing.T) {
	t.Parallel()
	w := setupHold(t, "hold: 1m,", "hold: 1m, retry_on: [503], idempotent: true,")
	const path = "/budgeted/limit"
	stored := make(chan string, 2)
	w.handle(path, func(rw http.ResponseWriter, r *http.Request) {
		if w.sent(path) == 1 {
			rw.Header().Set("Retry-After", "2")
			rw.WriteHeader(http.StatusServiceUnavailable)
			return
		}
		body, _ := io.ReadAll(r.Body)
		stored <- string(body)
	})
	w.submitBudgeted(t, "PUT", path, `{"limit":5}`)
	dbtest.Eventually(t, "the first attempt", func() bool { return w.sent(path) == 1 })
	w.a.until(t, w.submitBudgeted(t, "PUT", path, `{"limit":10}`), approvals.Succeeded)
	require.Equal(t, []string{`{"limit":5}`, `{"limit":10}`}, []string{<-stored, <-stored})
}

func TestE2EReadOnlyToolUnderABudgetFailsAtOnce(t *testing.T) {
	t.Parallel()
	w := setupHold(t, "protocol: mcp, hold: 0s", "protocol: mcp, retry_on: [429]", `{path: "/budgeted/{rest...}"}`, "{upstream: files}")
	var limited atomic.Bool
	files := fileServer()
	w.handle("/files", func(rw http.ResponseWriter, r *http.Request) {
		body, _ := io.ReadAll(r.Body)
		if bytes.Contains(body, []byte("tools/call")) && limited.Swap(false) {
			rw.WriteHeader(http.StatusTooManyRequests)
			return
		}
		r.Body = io.NopCloser(bytes.NewReader(body))
		files(rw, r)
	})
	for tool, fails := range map[string]bool{"write_file": false, "read_file": true} {
		limited.Store(true)
		var result toolResult
		rpc(t, w.a, "/mcp/files", "tools/call", `{"name":"`+tool+`","arguments":{"content":"a"},"_meta":{"countersign/idempotency-key":"`+tool+`"}}`, &result)
		require.Equal(t, fails, result.IsError, "%s: %s", tool, result.text())
	}
}
