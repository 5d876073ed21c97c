package api_test

import (
	"context"
	"fmt"
	"io"
	"net/http"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"countersign/api"
	"countersign/approvals"
	"countersign/db"
	"countersign/db/dbtest"
	"countersign/db/pg"
	"countersign/db/tickets"
)

// respondWith makes a path respond with these statuses and a Retry-After, and then with 200. 0 closes the connection.
func (w *holdWorld) respondWith(path, retryAfter string, statuses ...int) {
	w.handle(path, func(rw http.ResponseWriter, _ *http.Request) {
		if n := w.sent(path); n <= len(statuses) {
			if statuses[n-1] == 0 {
				panic(http.ErrAbortHandler)
			}
			rw.Header().Set("Retry-After", retryAfter)
			rw.WriteHeader(statuses[n-1])
		}
		_, _ = io.WriteString(rw, "done")
	})
}

func TestE2EHeldRequestGetsOnlyTheOutcome(t *testing.T) {
	t.Parallel()
	for _, late := range []string{"send", "on_repeat"} {
		t.Run(late, func(t *testing.T) {
			t.Parallel()
			w := setupHold(t, "hold: 1m,", "hold: 1m, retry_on: [429, 503], idempotent: true, late_approval: "+late+",")
			send := func(path string) reply {
				response := postAsync(t, w.a, "/proxy/api"+path, "Idempotency-Key", "order"+path)
				w.b.approve(t, w.awaitHeld(t, path, 1), "bo")
				return receive(t, response)
			}
			w.respondWith("/limited", "1", 429, 429)
			require.Equal(t, []int{http.StatusOK, 3}, []int{send("/limited").status, w.sent("/limited")})

			w.respondWith("/lost", "1", 0, 400)
			requireOurs(t, send("/lost"), approvals.OutcomeUnknown)

			w.respondWith("/doubtful", "1", 503, 404)
			require.Contains(t, string(send("/doubtful").raw), "may have taken effect, so check the upstream before you repeat it; an earlier attempt got 503")

			w.respondWith("/exhausted", "36000", 429)
			got := send("/exhausted")
			require.Equal(t, http.StatusTooManyRequests, got.status)
			require.NotEqual(t, requireTheirs(t, got), askOnce(t, w.a, "/proxy/api/exhausted", "Idempotency-Key", "order/exhausted"))
		})
	}
}

// The client would retry the 429, and a run or a standing approval would cover that new call.
func TestE2EStoppedCallGivesNoResponseThatIsRetried(t *testing.T) {
	t.Parallel()
	w := setupHold(t, "hold: 1m,", "hold: 1m, retry_on: [429], late_approval: on_repeat,")
	w.respondWith("/refund", "600", 429)
	response := postAsync(t, w.a, "/proxy/api/refund")
	id := w.awaitHeld(t, "/refund", 1)
	w.a.approve(t, id, "bo")
	dbtest.Eventually(t, "the first attempt", func() bool { return w.sent("/refund") == 1 })
	w.a.send(t, "POST", "/v1/tickets/"+id+"/cancel", "{}", "Content-Type", "application/json")
	got := receive(t, response)
	require.Equal(t, []any{http.StatusFailedDependency, "cancelled"}, []any{got.status, got.header.Get("Countersign-Error")})
}

func TestE2ERetryUnderOnRepeatNeedsARequest(t *testing.T) {
	t.Parallel()
	w := setupHold(t, "hold: 1m,", "hold: 0s, retry_on: [429], late_approval: on_repeat,")
	w.respondWith("/refund", "12", 429) // longer than a request waits for an approved call
	id := askOnce(t, w.a, "/proxy/api/refund")
	w.a.approve(t, id, "bo")
	got := w.a.send(t, "POST", "/proxy/api/refund", "amount=5")
	require.Equal(t, id, requireOurs(t, got, approvals.Executing))
	require.Contains(t, string(got.raw), "the upstream answered 429")
	dbtest.Eventually(t, "the attempt is overdue", func() bool {
		x, err := w.a.store.Ticket(t.Context(), tickets.Ref{ID: id})
		return err == nil && wallClock().Sub(x.RetryAt()) > 2*time.Second
	})
	require.Equal(t, 1, w.sent("/refund"))
	require.Equal(t, id, requireTheirs(t, w.b.send(t, "POST", "/proxy/api/refund", "amount=5")))
	require.Equal(t, 2, w.sent("/refund"))
}

func TestE2ERequestThatIsToldToRetryLeavesNoCall(t *testing.T) {
	t.Parallel()
	w := setupHold(t, "hold: 1m,", "late_approval: on_repeat,")
	hasty := w.startProcess(t, w.a.config, func(c *api.Config) { c.RequestTimeout = 500 * time.Millisecond })
	hasty.key = w.a.key
	stall := dbtest.Hold(t, w.pool, `LOCK TABLE tickets IN EXCLUSIVE MODE`)
	const rounds, perRound = 4, 3 // the first rounds occupy the writers, so the last is still queued when its clients have left
	for round := range rounds {
		var responses []<-chan reply
		for n := range perRound {
			responses = append(responses, postAsync(t, hasty, fmt.Sprint("/proxy/api/allowed/", round*perRound+n)))
		}
		for _, response := range responses {
			require.Equal(t, http.StatusServiceUnavailable, receive(t, response).status)
		}
	}
	require.NoError(t, stall.Rollback(t.Context()))
	dbtest.Eventually(t, "the late commits are settled", func() (settled bool) {
		return w.pool.QueryRow(t.Context(), `SELECT bool_and(finished_at IS NOT NULL) FROM tickets`).Scan(&settled) == nil && settled
	})
	for n := range rounds * perRound {
		path := fmt.Sprint("/allowed/", n)
		requireTheirs(t, w.a.send(t, "POST", "/proxy/api"+path, "amount=5"))
		require.Equal(t, 1, w.sent(path))
	}
}

type unreadableResults struct{ *db.Store }

func (unreadableResults) ReadResult(context.Context, tickets.Ref, approvals.Actor) (approvals.Result, error) {
	return approvals.Result{}, pg.ErrUnavailable
}

func TestE2ESentWriteIsNotToldToRetry(t *testing.T) {
	t.Parallel()
	w := setupHold(t, "{name: allowed,", "{name: allowed, sensitive: true,")
	p := w.startProcess(t, w.a.config, func(c *api.Config) { c.Store = unreadableResults{c.Store.(*db.Store)} })
	p.key = w.a.key
	require.Equal(t, http.StatusFailedDependency, p.send(t, "POST", "/proxy/api/allowed/a", "amount=5").status)
	require.Equal(t, http.StatusServiceUnavailable, p.send(t, "POST", "/proxy/api/allowed/b", "amount=5", "Idempotency-Key", "order-1").status)
}

func TestFailedConditionLeavesTheResponseUnchanged(t *testing.T) {
	t.Parallel()
	w := setupHold(t, "hold: 1m,", "success_when: 'response.body.ok == true',")
	w.handle("/allowed/job", func(rw http.ResponseWriter, _ *http.Request) {
		rw.Header().Set("Operation-Location", w.upstream.URL+"/operations/1")
		rw.Header().Set("Azure-Asyncoperation", w.upstream.URL+"/operations/2")
		rw.WriteHeader(http.StatusAccepted)
		_, _ = io.WriteString(rw, `{"ok":false}`)
	})
	got := w.a.send(t, "POST", "/proxy/api/allowed/job", "amount=5")
	require.Equal(t, []any{http.StatusAccepted, `{"ok":false}`}, []any{got.status, string(got.raw)})
	require.Contains(t, got.header.Get("Operation-Location"), "/proxy/api/operations/1")
	require.Contains(t, got.header.Get("Azure-Asyncoperation"), "/proxy/api/operations/2")
	_, state, err := w.a.store.Version(t.Context(), tickets.Ref{ID: requireTheirs(t, got)})
	require.NoError(t, err)
	require.Equal(t, approvals.Failed, state)

	call := `{"jsonrpc":"2.0","id":1,"method":"tools/call","params":{"name":"api_request","arguments":{"method":"POST","path":"/allowed/job","justification":"a test"}}}`
	result := string(w.a.send(t, "POST", "/mcp", call, "Content-Type", "application/json", "Accept", rpcAccept).raw)
	require.Contains(t, result, `"isError":true`)
	require.Contains(t, result, "The call was made, but it FAILED")
}

// The attempt is due within the time that a request would otherwise wait for a call to start.
func TestE2ERetryDoesNotOutlastTheHold(t *testing.T) {
	t.Parallel()
	for _, late := range []string{"send", "on_repeat"} {
		t.Run(late, func(t *testing.T) {
			t.Parallel()
			w := setupHold(t, "hold: 1m,", "hold: 3s, retry_on: [429], late_approval: "+late+",")
			w.respondWith("/refund", "8", 429)
			response := postAsync(t, w.a, "/proxy/api/refund")
			w.a.approve(t, w.awaitHeld(t, "/refund", 1), "bo")
			require.NotEqual(t, http.StatusOK, receive(t, response).status)
		})
	}
}

func TestE2EHeldGraphQLRequestOutlastsARateLimit(t *testing.T) {
	t.Parallel()
	w := setupHold(t, "preset: generic, max_response: 1KiB, hold: 1m,", "preset: github, max_response: 1KiB, hold: 1m, retry_on: [throttled], late_approval: on_repeat,")
	responses := []string{`{"errors":[{"type":"RATE_LIMITED"}]}`, `{"data":{"a":1}}`, `{"data":{"a":"` + strings.Repeat("x", 2<<20) + `"}}`}
	w.handle("/graphql", func(rw http.ResponseWriter, _ *http.Request) {
		rw.Header().Set("X-Ratelimit-Remaining", "0")
		_, _ = io.WriteString(rw, responses[w.sent("/graphql")-1])
	})
	for n, want := range responses[1:] {
		response := postAsync(t, w.a, "/proxy/api/graphql", "Idempotency-Key", fmt.Sprint("order-", n))
		w.b.approve(t, w.awaitHeld(t, "/graphql", 1), "bo")
		require.True(t, want == string(receive(t, response).raw), "response %d", n) //nolint:testifylint // a diff would have megabytes
	}
}
