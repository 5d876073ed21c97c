package api_test

import (
	"context"
	"fmt"
	"io"
	"net/http"
	"strings"
	"sync"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"countersign/api"
	"countersign/approvals"
	"countersign/db/dbtest"
	"countersign/db/execution"
	"countersign/internal/egress/egresstest"
)

// held overrides the header that the tests' client adds for an upstream without a preset.
var held = []string{"Countersign-Async", "false"}

func requireWithdrawn(t *testing.T, r reply) {
	t.Helper()
	require.Equal(t, http.StatusServiceUnavailable, r.status, "%s", r.raw)
	require.Contains(t, string(r.raw), `"code":"not_sent"`)
	require.NotEmpty(t, r.header.Get("Retry-After"))
	requireOurs(t, r, approvals.Cancelled)
}

func TestUpstreamWithoutSettingsHoldsItsRequests(t *testing.T) {
	t.Parallel()
	w := setupHold(t)
	const path = "/proxy/plain/customers/42"
	r := w.a.send(t, "DELETE", path, "", append(held, "Prefer", "wait=0")...)
	require.Equal(t, http.StatusFailedDependency, r.status)
	require.Equal(t, "no_result", r.header.Get("Countersign-Error"))
	id := requireOurs(t, r, approvals.Pending)
	w.b.approve(t, id, "bo")
	approved := w.a.stored(t, id)
	require.True(t, approved.AwaitsRequest())
	require.Equal(t, 4, int(approved.ExecuteBy.Sub(approved.ApprovedAt).Hours()))
	require.Equal(t, id, requireTheirs(t, w.b.send(t, "DELETE", path, "", held...)))
	require.Equal(t, 1, w.sent("/customers/42"))

	require.Equal(t, http.StatusUnprocessableEntity, w.a.send(t, "GET", "/proxy/plain/allowed/a%2Fb", "", held...).status, "paths stay strict")
	require.Equal(t, http.StatusBadRequest, w.a.send(t, "GET", "/proxy/plain/allowed/a", "", "Countersign-Async", "yes").status)
}

func TestCallLeavesOnApprovalIfItsClientLearnsOfThat(t *testing.T) {
	t.Parallel()
	w := setupHold(t, "preset: stripe", "preset: stripe, late_approval: on_repeat")
	async := w.a.send(t, "POST", "/proxy/stripe/async", "a", "Countersign-Async", "true")
	require.Equal(t, http.StatusAccepted, async.status)
	called := w.a.send(t, "POST", "/proxy/plain/called", "a", append(held, "Prefer", "wait=0", "Countersign-Callback-Url", w.upstream.URL+"/hook")...)
	for _, r := range []reply{async, called} {
		id := requireOurs(t, r, approvals.Pending)
		w.b.approve(t, id, "bo")
		w.b.until(t, id, approvals.Succeeded)
	}
}

// leaveInFlight sends a request whose client leaves once the upstream has it. finish lets the upstream respond.
func (w *holdWorld) leaveInFlight(t *testing.T, path string, request *http.Request) (id string, finish func()) {
	t.Helper()
	ctx, leave := context.WithCancel(t.Context())
	done := newSignal()
	t.Cleanup(done.fire)
	w.handle(path, func(rw http.ResponseWriter, _ *http.Request) {
		leave()
		<-done.c
		_, _ = io.WriteString(rw, "first result")
	})
	_, err := (&http.Transport{}).RoundTrip(request.WithContext(ctx)) //nolint:bodyclose // there is no response
	require.ErrorIs(t, err, context.Canceled)
	id = w.tickets(t, path)[0]
	dbtest.Eventually(t, "the departure", func() (left bool) {
		return w.pool.QueryRow(t.Context(), `SELECT waiting_until IS NULL FROM ticket_joins WHERE ticket_id = $1`, id).Scan(&left) == nil && left
	})
	return id, func() {
		done.fire()
		w.a.until(t, id, approvals.Succeeded)
	}
}

func TestRetryOfAWriteWithoutAKeyIsNoSecondWrite(t *testing.T) {
	t.Parallel()
	w := setupHold(t)
	for _, async := range []string{"false", "true"} {
		t.Run("ClientTimedOut/async="+async, func(t *testing.T) {
			t.Parallel()
			path := "/budgeted/timeout-" + async
			request := func() *http.Request {
				return w.a.request(t, call{method: "POST", path: "/proxy/plain" + path, body: "{}", header: headers("Countersign-Async", async)})
			}
			id, finish := w.leaveInFlight(t, path, request())
			refused := func() {
				r := w.a.round(t, request())
				require.Equal(t, id, r.header.Get("Countersign-Ticket"))
				require.Contains(t, string(r.raw), "The call was NOT made again")
			}
			refused()
			finish()
			refused()
			refused()
			require.Equal(t, 1, w.sent(path))
			w.collect(t, id)
			require.NotEqual(t, id, requireTheirs(t, w.a.round(t, request())))
		})
	}
	t.Run("AgentTimedOut", func(t *testing.T) {
		t.Parallel()
		const params = `{"name":"api_request","arguments":{"method":"POST","path":"/budgeted/tool"}}`
		id, finish := w.leaveInFlight(t, "/budgeted/tool", w.a.request(t, call{
			method: "POST", path: "/mcp", header: headers("Accept", rpcAccept), body: `{"jsonrpc":"2.0","id":1,"method":"tools/call","params":` + params + `}`,
		}))
		refused := func(text string) {
			var result toolResult
			rpc(t, w.b, "/mcp", "tools/call", params, &result)
			require.Equal(t, []any{id, true}, []any{result.ticket(), result.IsError})
			require.Contains(t, result.text(), text)
		}
		refused("wait_for_ticket")
		finish()
		refused("first result")
		refused("first result")
		require.Equal(t, 1, w.sent("/budgeted/tool"))
	})
	t.Run("LoadBalancerHidesTheTimeout", func(t *testing.T) {
		t.Parallel()
		done := newSignal()
		defer done.fire()
		w.handle("/budgeted/hidden", func(http.ResponseWriter, *http.Request) { <-done.c })
		first := postAsync(t, w.a, "/proxy/plain/budgeted/hidden", held...)
		dbtest.Eventually(t, "a call that is no longer young", func() (old bool) {
			return w.pool.QueryRow(t.Context(), `SELECT created_at < now() - interval '250 ms' FROM tickets t JOIN calls ON ticket_id = t.id
				WHERE path = '/budgeted/hidden'`).Scan(&old) == nil && old
		})
		retry := w.b.send(t, "POST", "/proxy/plain/budgeted/hidden", "amount=5", append(held, "X-Stainless-Retry-Count", "1")...)
		done.fire()
		requireWarned(t, retry, requireTheirs(t, receive(t, first)))
	})
	for _, c := range []struct {
		method, path string
		status, sent int
	}{
		{"POST", "/budgeted/500", 500, 1},
		{"POST", "/allowed/502", 502, 1},
		{"POST", "/budgeted/504", 504, 1},
		{"POST", "/budgeted/408", 408, 1},
		{"POST", "/budgeted/503", 503, 3},
		{"POST", "/budgeted/429", 429, 3},
		{"PUT", "/budgeted/put", 502, 3},
		{"POST", "/budgeted/chat/completions", 502, 3},
		{"POST", "/budgeted/same", 200, 3},
	} {
		t.Run(fmt.Sprint("Status/", c.method, c.path), func(t *testing.T) {
			t.Parallel()
			w.handle(c.path, func(rw http.ResponseWriter, _ *http.Request) { rw.WriteHeader(c.status) })
			require.Equal(t, c.status, w.a.send(t, c.method, "/proxy/plain"+c.path, "a", held...).status)
			for range 2 {
				if r := w.b.send(t, c.method, "/proxy/plain"+c.path, "a", held...); c.sent == 1 {
					requireWarned(t, r, w.tickets(t, c.path)[0])
				}
			}
			require.Equal(t, c.sent, w.sent(c.path))
		})
	}
}

func TestWriteWithoutAKeyIsWithdrawnDuringAnOutageAndUsesNothingUp(t *testing.T) {
	t.Parallel()
	w := setupHold(t, "calls: 100,", "calls: 1,", "rules:\n", "rules:\n  - {name: once, match: {upstream: plain}, continue: true, unique: {kind: payout, by: [path], for: 1h}}\n")
	edit := strings.NewReplacer(`plain, base_url: "`+w.upstream.URL, `plain, base_url: "http://`+egresstest.Refusing(t))
	down := w.processWith(t, edit)
	for _, async := range []string{"false", "true"} {
		r := down.send(t, "POST", "/proxy/plain/budgeted/payout", "a", "Countersign-Async", async)
		requireWithdrawn(t, r)
		require.Contains(t, string(r.raw), "its upstream cannot be reached")
	}
	id := requireTheirs(t, w.a.send(t, "POST", "/proxy/plain/budgeted/payout", "a", held...))
	require.Equal(t, "budgeted", w.a.stored(t, id).Plan.Rule)
	require.Equal(t, 1, w.sent("/budgeted/payout"))
}

func TestE2EWriteWithoutAKeyWaitsOnlyBrieflyForItsTurn(t *testing.T) {
	t.Parallel()
	w := setupHold(t, "hold: 1m,", "hold: 1m, concurrency: 1,")
	withoutWorkers := w.processWith(t, strings.NewReplacer(), func(c *api.Config) {
		c.Direct, c.SubmitDirect, c.RequestSend = nil, nil, w.runner.RequestSend
	})
	requireTheirs(t, withoutWorkers.send(t, "POST", "/proxy/api/budgeted/free", "a"))

	done := newSignal()
	defer done.fire()
	w.handle("/allowed/slow", func(http.ResponseWriter, *http.Request) { <-done.c })
	slow := postAsync(t, w.a, "/proxy/api/allowed/slow")
	dbtest.Eventually(t, "the slot to be taken", func() bool { return w.sent("/allowed/slow") == 1 })
	var requests sync.WaitGroup
	for _, p := range []*frontWorld{w.b, withoutWorkers} {
		requests.Go(func() {
			r := p.send(t, "POST", "/proxy/api/budgeted/queued", "a")
			assert.Equal(t, []any{http.StatusServiceUnavailable, "not_sent"}, []any{r.status, r.header.Get("Countersign-Error")})
		})
	}
	requests.Wait()
	done.fire()
	requireTheirs(t, receive(t, slow))
	requireTheirs(t, w.a.send(t, "POST", "/proxy/api/budgeted/queued", "a"))
	require.Equal(t, 1, w.sent("/budgeted/queued"))
}

func TestWithdrawnCallDoesNotFailItsRun(t *testing.T) {
	t.Parallel()
	w := setupHold(t, "rules:\n", "runs: [{name: deploy, callers: [payroll], covers: [change], max_calls: 2, stages: [{name: s, need: [{from: [bo], approvals: 1}]}]}]\nrules:\n")
	run, key := w.a.startedRun(t, w.a.key, "deploy")
	post := func() reply { return w.a.send(t, "POST", "/proxy/api/step", "a", "Authorization", "Bearer "+key) }
	setHalt := func(event string, want approvals.Hold) {
		operator := approvals.Actor{Kind: approvals.ActorPerson, Name: "ana"}
		require.NoError(t, w.a.store.NoteServiceEvent(t.Context(), execution.CallsStream, event, operator, map[string]string{}))
		dbtest.Eventually(t, "the process to see that", func() bool { return w.a.store.Hold() == want })
	}
	setHalt(execution.CallsHalted, approvals.HoldHalted)
	for range 3 {
		requireWithdrawn(t, post())
	}
	setHalt(execution.CallsResumed, approvals.HoldNone)
	dbtest.Eventually(t, "two calls", func() bool { return post().status == http.StatusOK && w.sent("/step") == 2 })
	require.Equal(t, http.StatusOK, w.a.keyed(t, key, "/v1/runs/"+run+"/finish", `{"exit_status":0}`).status)
	require.Equal(t, approvals.Succeeded, w.a.stored(t, run).State)
}
