package api_test

import (
	"context"
	"crypto/rand"
	"io"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"countersign/approvals"
	"countersign/db/dbtest"
	"countersign/db/tickets"
)

// setupOnRepeat is setupHold with on_repeat on the upstreams api, aws and stripe. Paths below /secret are sensitive.
func setupOnRepeat(t *testing.T, edits ...string) *holdWorld {
	t.Helper()
	return setupHold(t, append(edits,
		"hold: 1m,", "hold: 1m, late_approval: on_repeat,", "preset: stripe", "preset: stripe, late_approval: on_repeat",
		"preset: aws", "preset: aws, late_approval: on_repeat", "    owners: [ana]\n", "    owners: [ana]\n    limits: {submit: 10000/s}\n",
		"  - name: change\n", `  - {name: open-secret, match: {path: /allowed-secret}, action: allow, sensitive: true}
  - {name: secret, match: {path: "/secret/{rest...}"}, sensitive: true, stages: [{name: peer, need: [{from: [bo], approvals: 1}], notify: {channel: "#c"}}]}
  - name: change
`)...)
}

// halt turns the kill switch on or off, and waits until both processes know.
func (w *holdWorld) halt(t *testing.T, on bool) {
	t.Helper()
	turn, want := w.runner.Resume, approvals.HoldNone
	if on {
		turn, want = w.runner.Halt, approvals.HoldHalted
	}
	require.NoError(t, turn(t.Context(), approvals.Actor{Kind: approvals.ActorPerson, Name: "ana"}, "a test"))
	dbtest.Eventually(t, "the processes to see the switch", func() bool { return w.a.store.Hold() == want && w.b.store.Hold() == want })
}

// awaitDeparture waits until no request counts as connected to a ticket for a path.
func (w *holdWorld) awaitDeparture(t *testing.T, path string) {
	t.Helper()
	dbtest.Eventually(t, "the request to depart", func() (gone bool) {
		return w.pool.QueryRow(t.Context(), `SELECT NOT EXISTS (SELECT FROM ticket_joins JOIN calls USING (ticket_id)
			WHERE path = $1 AND waiting_until IS NOT NULL)`, path).Scan(&gone) == nil && gone
	})
}

// interrupt has a request approved, and ends it while the upstream has its call. The call ends when finish is called.
func (w *holdWorld) interrupt(t *testing.T, method, upstream, path, body string, pairs ...string) (id string, finish func()) {
	t.Helper()
	ctx, leave := context.WithCancel(t.Context())
	respond := newSignal()
	t.Cleanup(respond.fire)
	w.handle(path, func(rw http.ResponseWriter, _ *http.Request) {
		leave()
		<-respond.c
		_, _ = io.WriteString(rw, "old")
	})
	url := "/proxy/" + upstream + path
	id = requireOurs(t, w.a.send(t, method, url, body, append(pairs, "Prefer", "wait=0")...), approvals.Pending)
	w.b.approve(t, id, "bo")
	request := w.a.request(t, call{method: method, path: url, body: body, header: headers(pairs...)})
	if request.Header.Del("Content-Type"); body != "" {
		request.Header["Content-Type"] = headers(pairs...)["Content-Type"]
	}
	_, err := (&http.Transport{}).RoundTrip(request.WithContext(ctx)) //nolint:bodyclose // there is no response
	require.ErrorIs(t, err, context.Canceled)
	w.awaitDeparture(t, path)
	return id, func() {
		respond.fire()
		w.b.until(t, id, approvals.Succeeded)
	}
}

func TestE2EOnRepeatNeverFallsBackToAStoredSuccess(t *testing.T) {
	t.Parallel()
	w := setupOnRepeat(t)
	for name, test := range map[string]func(*testing.T, *holdWorld){
		"InterruptedReadIsANewCall":        asksForReadAgain,
		"UnreceivedWriteIsAnError":         reportsUnreceivedWrite,
		"HalfAResponseIsNoResult":          reportsHalfReceivedWrite,
		"CallbackDoesNotEndTheError":       reportsWriteDespiteCallback,
		"UnknownOutcomeEndsRetries":        endsRetriesOfUnknownOutcome,
		"KeyWithoutReadScopeSendsItsCall":  sendsForSubmitOnlyKey,
		"RunningWriteIsJoined":             joinsRunningWrite,
		"KeyGetsTheStoredResult":           replaysByKey,
		"OneCallSucceedsForOneKey":         succeedsForOneKey,
		"ToolResultComesWithTheError":      givesAgentTheResult,
		"UndelayedCallIsSentAgainByARetry": sendsUndelayedCallAgain,
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			test(t, w)
		})
	}
}

func asksForReadAgain(t *testing.T, w *holdWorld) {
	t.Helper()
	for _, path := range []string{"/config", "/secret/db"} {
		id, finish := w.interrupt(t, "GET", "api", path, "")
		w.requireNewTicket(t, id, "GET", "/proxy/api"+path, "")
		w.cancel(t, w.tickets(t, path)[1])
		finish()
		w.requireNewTicket(t, id, "GET", "/proxy/api"+path, "")
	}
}

func reportsUnreceivedWrite(t *testing.T, w *holdWorld) {
	t.Helper()
	pause := func(id string, d time.Duration) {
		_, err := w.pool.Exec(t.Context(), `UPDATE ticket_joins SET expires_at = expires_at - $2::interval WHERE ticket_id = $1`, id, d)
		require.NoError(t, err)
	}
	for path, followAdvice := range map[string]func(id string){
		"/wait": func(id string) { pause(id, 2*time.Minute) },
		"/secret/read": func(id string) {
			require.Equal(t, "old", w.a.send(t, "GET", "/v1/tickets/"+id+"/result", "").field(t, "body"))
		},
	} {
		id, finish := w.interrupt(t, "PUT", "api", path, "on")
		finish()
		for _, p := range []*frontWorld{w.a, w.b, w.a} { // restic's retries
			pause(id, 90*time.Second)
			r := p.send(t, "PUT", "/proxy/api"+path, "on", "Prefer", "wait=0")
			require.Equal(t, http.StatusFailedDependency, r.status)
			require.Equal(t, id, requireOurs(t, r, approvals.Succeeded))
			require.Regexp(t, "WAS made .* as ticket "+id+", but no client received its result. To make the call again on purpose", string(r.raw))
		}
		followAdvice(id)
		w.requireNewTicket(t, id, "PUT", "/proxy/api"+path, "on")
		require.Equal(t, 1, w.sent(path))
	}
}

// approvedUnsent opens a ticket for a POST and approves it, while no request waits.
func (w *holdWorld) approvedUnsent(t *testing.T, path string, pairs ...string) string {
	t.Helper()
	id := askOnce(t, w.a, "/proxy/api"+path, pairs...)
	w.b.approve(t, id, "bo")
	return id
}

func reportsHalfReceivedWrite(t *testing.T, w *holdWorld) {
	t.Helper()
	respond := newSignal()
	defer respond.fire()
	w.handle("/half", func(rw http.ResponseWriter, _ *http.Request) {
		_, _ = io.WriteString(rw, `{"id":`+strings.Repeat(" ", 200))
		_ = http.NewResponseController(rw).Flush()
		<-respond.c
		_, _ = io.WriteString(rw, `1}`)
	})
	id := w.approvedUnsent(t, "/half")
	request := w.a.request(t, call{method: "POST", path: "/proxy/api/half", body: "amount=5"})
	request.Header.Del("Content-Type")
	response, err := (&http.Transport{}).RoundTrip(request)
	require.NoError(t, err)
	require.Equal(t, id, response.Header.Get("Countersign-Ticket"))
	require.NoError(t, response.Body.Close())
	dbtest.Eventually(t, "the delivery to be taken back", func() (back bool) {
		return w.pool.QueryRow(t.Context(), `SELECT expires_at IS NULL FROM ticket_joins WHERE ticket_id = $1`, id).Scan(&back) == nil && back
	})
	respond.fire()
	w.b.until(t, id, approvals.Succeeded)
	require.Equal(t, id, requireOurs(t, w.b.send(t, "POST", "/proxy/api/half", "amount=5", "Prefer", "wait=0"), approvals.Succeeded))
}

func reportsWriteDespiteCallback(t *testing.T, w *holdWorld) {
	t.Helper()
	id, finish := w.interrupt(t, "POST", "api", "/called-back", "amount=5", "Countersign-Callback-Url", w.upstream.URL+"/hook")
	finish()
	dbtest.Eventually(t, "the callback", func() bool {
		ticket, err := w.a.store.Ticket(t.Context(), tickets.Ref{ID: id})
		return err == nil && ticket.CallbackState == approvals.CallbackDelivered
	})
	require.Equal(t, id, requireOurs(t, w.b.send(t, "POST", "/proxy/api/called-back", "amount=5", "Prefer", "wait=0"), approvals.Succeeded))
}

// curl retries a 504 with growing pauses, and does not retry a 424.
func endsRetriesOfUnknownOutcome(t *testing.T, w *holdWorld) {
	t.Helper()
	for _, path := range []string{"/cut", "/allowed/cut"} {
		w.handle(path, func(http.ResponseWriter, *http.Request) { panic(http.ErrAbortHandler) })
		if path == "/cut" {
			w.approvedUnsent(t, path)
		}
		for _, status := range []int{http.StatusGatewayTimeout, http.StatusFailedDependency} {
			r := w.a.send(t, "POST", "/proxy/api"+path, "amount=5")
			require.Equal(t, status, r.status, "%s", r.raw)
			require.Equal(t, "outcome_unknown", r.header.Get("Countersign-Error"))
		}
		require.Equal(t, 1, w.sent(path))
	}
}

func sendsForSubmitOnlyKey(t *testing.T, w *holdWorld) {
	t.Helper()
	own := []string{"Authorization", "Bearer " + w.submitKey}
	id := w.approvedUnsent(t, "/own", own...)
	require.Equal(t, id, requireTheirs(t, w.b.send(t, "POST", "/proxy/api/own", "amount=5", own...)))

	w.approvedUnsent(t, "/foreign")
	require.Equal(t, "scope_missing", w.b.send(t, "POST", "/proxy/api/foreign", "amount=5", own...).header.Get("Countersign-Error"))
}

func joinsRunningWrite(t *testing.T, w *holdWorld) {
	t.Helper()
	id, finish := w.interrupt(t, "POST", "api", "/running", "amount=5")
	response := postAsync(t, w.b, "/proxy/api/running")
	dbtest.Eventually(t, "the repeat to join", func() (joined bool) {
		return w.pool.QueryRow(t.Context(), `SELECT waiting_until IS NOT NULL FROM ticket_joins WHERE ticket_id = $1`, id).Scan(&joined) == nil && joined
	})
	finish()
	require.Equal(t, id, requireTheirs(t, receive(t, response)))
	require.Equal(t, 1, w.sent("/running"))
}

func replaysByKey(t *testing.T, w *holdWorld) {
	t.Helper()
	id, finish := w.interrupt(t, "POST", "stripe", "/sdk", "amount=5", "Idempotency-Key", "stripe-node-retry-1")
	finish()
	for range 2 {
		requireOurs(t, w.b.send(t, "POST", "/proxy/stripe/sdk", "amount=5", "Idempotency-Key", "stripe-node-retry-2"), approvals.Succeeded)
	}
	require.Equal(t, id, requireTheirs(t, w.b.send(t, "POST", "/proxy/stripe/sdk", "amount=5", "Idempotency-Key", "stripe-node-retry-1")))

	const run, form = "Action=RunInstances&ClientToken=0b5e2f6a-8c1d-4e3f-9a7b-5c6d7e8f9a0", "application/x-www-form-urlencoded"
	id, finish = w.interrupt(t, "POST", "aws", "/token", run+"1", "Content-Type", form)
	finish()
	requireOurs(t, w.b.send(t, "POST", "/proxy/aws/token", run+"2", "Content-Type", form), approvals.Succeeded)
	require.Equal(t, id, requireTheirs(t, w.b.send(t, "POST", "/proxy/aws/token", run+"1", "Content-Type", form)))
}

// Stripe's Python SDK generates bare UUIDs, so the gate cannot tell them from those of its program.
func succeedsForOneKey(t *testing.T, w *holdWorld) {
	t.Helper()
	key := func(last string) []string {
		return []string{"Idempotency-Key", "1b5e2f6a-8c1d-4e3f-9a7b-5c6d7e8f9a0" + last, "User-Agent", "Stripe/v1 PythonBindings/11.4.0"}
	}
	const path = "/proxy/stripe/python"
	id := askOnce(t, w.a, path, key("1")...)
	require.Equal(t, id, askOnce(t, w.a, path, key("2")...))
	w.b.approve(t, id, "bo")
	for range 2 {
		require.Equal(t, id, requireTheirs(t, w.b.send(t, "POST", path, "amount=5", key("3")...)))
		for _, other := range []string{"1", "2"} {
			r := w.a.send(t, "POST", path, "amount=5", key(other)...)
			require.Equal(t, id, requireOurs(t, r, approvals.Succeeded))
			require.Contains(t, string(r.raw), "send it with a new key")
		}
	}
	require.NotEqual(t, id, askOnce(t, w.a, path, "Idempotency-Key", "order-42"))
	require.Equal(t, 1, w.sent("/python"))
}

func givesAgentTheResult(t *testing.T, w *holdWorld) {
	t.Helper()
	const arguments = `{"method":"POST","path":"/agent"}`
	ctx, leave := context.WithCancel(t.Context())
	respond := newSignal()
	defer respond.fire()
	w.handle("/agent", func(rw http.ResponseWriter, _ *http.Request) {
		leave()
		<-respond.c
		_, _ = io.WriteString(rw, "the first result")
	})
	request := w.a.request(t, call{
		method: "POST", path: "/mcp", header: headers("Content-Type", "application/json", "Accept", rpcAccept),
		body: `{"jsonrpc":"2.0","id":1,"method":"tools/call","params":{"name":"api_request","arguments":` + arguments + `}}`,
	})
	// Over a connection, the gate could respond before it sees that the client has left.
	request.RemoteAddr = "127.0.0.1:1"
	go w.a.server.Handler().ServeHTTP(httptest.NewRecorder(), request.WithContext(ctx))
	dbtest.Eventually(t, "a ticket", func() bool { return len(w.tickets(t, "/agent")) == 1 })
	id := w.tickets(t, "/agent")[0]
	w.b.approve(t, id, "bo")
	<-ctx.Done()
	respond.fire()
	w.b.until(t, id, approvals.Succeeded)
	w.awaitDeparture(t, "/agent")
	var result toolResult
	rpc(t, w.b, "/mcp", "tools/call", `{"name":"api_request","arguments":`+arguments+`}`, &result)
	require.True(t, result.IsError)
	require.Regexp(t, `(?s)WAS made.*To make the call again on purpose, send the same request once more.*the first result`, result.text())
}

func sendsUndelayedCallAgain(t *testing.T, w *holdWorld) {
	t.Helper()
	sendsQueryAgain(t, w)
	sendsEachAllowedCall(t, w)
	require.Equal(t, "done", string(w.a.send(t, "POST", "/proxy/api/allowed-secret", "").raw))
}

func TestE2EOnRepeatSendsAHaltedCallOnlyForItsRepeat(t *testing.T) {
	t.Parallel()
	w := setupOnRepeat(t, "rules:\n", "runs: [{name: deploy, callers: [payroll], covers: [change], stages: "+
		`[{name: peer, need: [{from: [bo], approvals: 1}], notify: {channel: "#c"}}]}]`+"\nrules:\n")
	_, runKey := w.a.startedRun(t, w.a.key, "deploy")
	keys := map[string]string{"/allowed/flag": w.a.key, "/allowed-secret": w.a.key, "/budgeted/flag": w.a.key, "/covered": runKey}
	put := func(path string, pairs ...string) reply {
		return w.a.send(t, "PUT", "/proxy/api"+path, "on", append(pairs, "Idempotency-Key", "stripe-node-retry-"+rand.Text(), "Authorization", "Bearer "+keys[path])...)
	}
	w.halt(t, true)
	ids := make(map[string]string)
	for path := range keys {
		r := put(path, "Prefer", "wait=0")
		ids[path] = requireOurs(t, r, approvals.Approved)
		require.Contains(t, string(r.raw), "Run the same command again")
	}
	w.halt(t, false)
	dbtest.Eventually(t, "the execute jobs to run", func() (done bool) {
		return w.pool.QueryRow(t.Context(), `SELECT bool_and(state = 'completed') FROM river_job WHERE kind = 'execute'`).Scan(&done) == nil && done
	})
	for path, id := range ids {
		require.Zero(t, w.sent(path), path)
		require.Equal(t, id, requireTheirs(t, put(path)))
		require.Equal(t, 1, w.sent(path), path)
	}
}

func TestE2EOnRepeatSendsACallBehindALimitOnlyWhileItsClientWaits(t *testing.T) {
	t.Parallel()
	w := setupOnRepeat(t, "max_response: 1KiB,", "max_response: 1KiB, concurrency: 1,")
	release := newSignal()
	defer release.fire()
	w.handle("/allowed/slow", func(http.ResponseWriter, *http.Request) { <-release.c })
	responses := []<-chan reply{postAsync(t, w.a, "/proxy/api/allowed/slow")}
	dbtest.Eventually(t, "the slot to be taken", func() bool { return w.sent("/allowed/slow") == 1 })
	for range 5 {
		responses = append(responses, postAsync(t, w.b, "/proxy/api/allowed/equal", "Idempotency-Key", "stripe-node-retry-"+rand.Text()))
	}
	id := requireOurs(t, w.a.send(t, "POST", "/proxy/api/allowed/gave-up", "amount=5", "Prefer", "wait=0", "Idempotency-Key", "a"), approvals.Approved)
	release.fire()
	for _, response := range responses {
		requireTheirs(t, receive(t, response))
	}
	require.Equal(t, 5, w.sent("/allowed/equal"))
	require.Zero(t, w.sent("/allowed/gave-up"))
	require.Equal(t, id, requireTheirs(t, w.b.send(t, "POST", "/proxy/api/allowed/gave-up", "amount=5", "Idempotency-Key", "a")))
}

func TestE2ETwoKeysNeverShareASuccessUnderSend(t *testing.T) {
	t.Parallel()
	succeedsForOneKey(t, setupHold(t))
}
