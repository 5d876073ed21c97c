package api_test

import (
	"context"
	"encoding/json"
	"io"
	"net/http"
	"strconv"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"countersign/api"
	"countersign/approvals"
	"countersign/db/dbtest"
	"countersign/db/tickets"
)

// These are quick copies of the cases that test/sdktest runs with real programs.
func TestE2ERepeats(t *testing.T) {
	t.Parallel()
	w := setupHold(t)
	for name, test := range map[string]func(*testing.T, *holdWorld){
		"EqualAllowedCallsAreSeparate":         sendsEachAllowedCall,
		"RefundsWithTwoKeysAreTwoCalls":        keepsKeyedRefundsApart,
		"AllowedQueryAfterTimeoutIsFresh":      sendsQueryAgain,
		"AWSClientTokenIsIgnored":              ignoresClientToken,
		"LateDownloadSaysWhyItCannotArrive":    explainsLateDownload,
		"NewerRequestTakesOver":                takesOver,
		"StoredResultSaysItsAge":               saysAge,
		"JoinIsAuditedAndNeedsTheReadScope":    auditsJoin,
		"DeliveryByAnyRouteEndsTheJoin":        deliversByAnyRoute,
		"ErrorSaysUntilWhenARepeatJoins":       saysJoinTerms,
		"ErrorNamesAnUncollectedCall":          namesUncollectedCall,
		"RetryOfAnAllowedCallIsSent":           sendsRetry,
		"RetryOfAnApprovedCallIsDiscouraged":   discouragesRetry,
		"RequestThatIsDeniedTodayGetsNoResult": deniesRepeat,
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			test(t, w)
		})
	}
}

// approveLate sends a request that does not wait, has it approved, and returns its ticket when the call has ended.
func (w *holdWorld) approveLate(t *testing.T, method, path, body string, pairs ...string) string {
	t.Helper()
	id := requireOurs(t, w.a.send(t, method, path, body, append(pairs, "Prefer", "wait=0")...), approvals.Pending)
	w.b.approve(t, id, "bo")
	w.b.until(t, id, approvals.Succeeded)
	return id
}

// requireNewTicket asserts that a request opens a ticket of its own, which waits for approval.
func (w *holdWorld) requireNewTicket(t *testing.T, earlier, method, path, body string) {
	t.Helper()
	require.NotEqual(t, earlier, requireOurs(t, w.b.send(t, method, path, body, "Prefer", "wait=0"), approvals.Pending))
}

func sendsEachAllowedCall(t *testing.T, w *holdWorld) {
	t.Helper()
	all := newSignal()
	w.handle("/allowed/completions", func(_ http.ResponseWriter, r *http.Request) {
		if w.sent("/allowed/completions") == 5 {
			all.fire()
		}
		select {
		case <-all.c:
		case <-r.Context().Done():
		}
	})
	var responses []<-chan reply
	for _, p := range []*frontWorld{w.a, w.b, w.a, w.b, w.a} {
		responses = append(responses, postAsync(t, p, "/proxy/api/allowed/completions"))
	}
	for _, response := range responses {
		requireTheirs(t, receive(t, response))
	}
	require.Equal(t, 5, w.sent("/allowed/completions"))
}

func keepsKeyedRefundsApart(t *testing.T, w *holdWorld) {
	t.Helper()
	const path = "/proxy/stripe/two-refunds"
	first := postAsync(t, w.a, path, "Idempotency-Key", "0b5e2f6a-8c1d-4e3f-9a7b-5c6d7e8f9a01")
	second := postAsync(t, w.b, path, "Idempotency-Key", "0b5e2f6a-8c1d-4e3f-9a7b-5c6d7e8f9a02")
	w.awaitHeld(t, "/two-refunds", 2)
	for _, id := range w.tickets(t, "/two-refunds") {
		w.a.approve(t, id, "bo")
	}
	require.NotEqual(t, requireTheirs(t, receive(t, first)), requireTheirs(t, receive(t, second)))
	require.Equal(t, 2, w.sent("/two-refunds"))
}

func sendsQueryAgain(t *testing.T, w *holdWorld) {
	t.Helper()
	ctx, giveUp := context.WithCancel(t.Context())
	gone := newSignal()
	w.handle("/allowed/graphql", func(rw http.ResponseWriter, _ *http.Request) {
		giveUp()
		<-gone.c
		_, _ = io.WriteString(rw, "old")
	})
	request := w.a.request(t, call{method: "POST", path: "/proxy/api/allowed/graphql", body: `{"query":"{a}"}`})
	_, err := (&http.Transport{}).RoundTrip(request.WithContext(ctx)) //nolint:bodyclose // there is no response
	gone.fire()
	require.ErrorIs(t, err, context.Canceled)
	w.a.until(t, w.tickets(t, "/allowed/graphql")[0], approvals.Succeeded)
	w.handle("/allowed/graphql", func(rw http.ResponseWriter, _ *http.Request) { _, _ = io.WriteString(rw, "new") })
	require.Equal(t, "new", string(w.b.send(t, "POST", "/proxy/api/allowed/graphql", `{"query":"{a}"}`, "Content-Type", "application/json").raw))
}

func ignoresClientToken(t *testing.T, w *holdWorld) {
	t.Helper()
	const run, form = "Action=RunInstances&MinCount=1&ClientToken=0b5e2f6a-8c1d-4e3f-9a7b-5c6d7e8f9a0", "application/x-www-form-urlencoded"
	w.handle("/ec2", func(rw http.ResponseWriter, r *http.Request) { _, _ = io.Copy(rw, r.Body) })
	id := requireOurs(t, w.a.send(t, "POST", "/proxy/aws/ec2", run+"1", "Content-Type", form, "Prefer", "wait=0"), approvals.Pending)
	response := make(chan reply, 1)
	go func() { response <- w.b.send(t, "POST", "/proxy/aws/ec2", run+"2", "Content-Type", form) }()
	w.b.approve(t, w.awaitHeld(t, "/ec2", 1), "bo")
	r := receive(t, response)
	require.Equal(t, id, requireTheirs(t, r))
	require.Equal(t, run+"1", string(r.raw), "the approved bytes were sent")
	r = w.a.send(t, "POST", "/proxy/aws/ec2", run+"1", "Content-Type", form, "Prefer", "wait=0")
	require.Equal(t, id, requireOurs(t, r, approvals.Succeeded), "AWS would report the same call again for the first token")
	require.Equal(t, 1, w.sent("/ec2"))
}

func explainsLateDownload(t *testing.T, w *holdWorld) {
	t.Helper()
	const path = "/proxy/api/download"
	w.handle("/download", writeLongBody)
	id := w.approveLate(t, "GET", path, "", "Idempotency-Key", "download")
	r := w.b.send(t, "GET", path, "", "Idempotency-Key", "download")
	require.Equal(t, id, requireOurs(t, r, approvals.Succeeded))
	require.Contains(t, string(r.raw), "can only be streamed to a waiting request")
	response := make(chan reply, 1)
	go func() { response <- w.a.send(t, "GET", path, "") }()
	w.b.approve(t, w.awaitHeld(t, "/download", 1), "bo")
	require.Len(t, receive(t, response).raw, len(longBody))
}

func takesOver(t *testing.T, w *holdWorld) {
	t.Helper()
	w.handle("/take-over", writeLongBody)
	older := postAsync(t, w.a, "/proxy/api/take-over")
	id := w.awaitHeld(t, "/take-over", 1)
	newer := postAsync(t, w.b, "/proxy/api/take-over")
	r := receive(t, older)
	require.Equal(t, http.StatusFailedDependency, r.status)
	require.Equal(t, id, requireOurs(t, r, approvals.Pending))
	require.Contains(t, string(r.raw), "took over this ticket")
	require.Contains(t, string(r.raw), "its own Idempotency-Key")
	w.a.approve(t, id, "bo")
	require.Len(t, receive(t, newer).raw, len(longBody))
	require.Equal(t, 1, w.sent("/take-over"))
}

func saysAge(t *testing.T, w *holdWorld) {
	t.Helper()
	id := w.approveLate(t, "PATCH", "/proxy/cluster/age", "v2", "Idempotency-Key", "age")
	r := w.b.send(t, "PATCH", "/proxy/cluster/age", "v2", "Idempotency-Key", "age")
	require.Equal(t, id, requireTheirs(t, r))
	require.Regexp(t, `^\d+$`, r.header.Get("Countersign-Result-Age"))
	require.Equal(t, r.header.Get("Countersign-Result-Age"), r.header.Get("Age"))
	require.NotContains(t, w.a.send(t, "PATCH", "/proxy/cluster/allowed/age", "v2").header, "Countersign-Result-Age")
}

func auditsJoin(t *testing.T, w *holdWorld) {
	t.Helper()
	const path = "/proxy/stripe/audited"
	id := w.approveLate(t, "POST", path, "amount=5", "Idempotency-Key", "stripe-node-retry-audit-1")
	for _, key := range []string{"stripe-node-retry-audit-1", "stripe-node-retry-audit-2"} {
		r := w.a.send(t, "POST", path, "amount=5", "Idempotency-Key", key, "Authorization", "Bearer "+w.submitKey)
		require.Equal(t, "scope_missing", r.header.Get("Countersign-Error"), "%s", r.raw)
	}
	r := w.b.send(t, "POST", path, "amount=5", "Idempotency-Key", "stripe-node-retry-audit-3", "Countersign-Justification", "again")
	requireWarned(t, r, id)
	var events []string
	require.NoError(t, w.pool.QueryRow(t.Context(), `SELECT ARRAY(SELECT concat_ws(' ', type, actor_name, actor_ref, data->>'idempotency_key', data->>'justification')
		FROM service_events WHERE stream = $1)`, tickets.TicketStream(id)).Scan(&events))
	require.Equal(t, []string{"request.joined payroll key main stripe-node-retry-audit-3 again"}, events)

	own := []string{"Idempotency-Key", "own-retry", "Authorization", "Bearer " + w.submitKey}
	id = w.approveLate(t, "POST", path, "amount=6", own...)
	require.Equal(t, id, requireTheirs(t, w.b.send(t, "POST", path, "amount=6", own...)), "a key may retry its own request")
}

func deliversByAnyRoute(t *testing.T, w *holdWorld) {
	t.Helper()
	id := w.approveLate(t, "POST", "/proxy/api/routes", "result")
	require.Equal(t, http.StatusOK, w.a.send(t, "GET", "/v1/tickets/"+id+"/result", "").status)
	w.requireNewTicket(t, id, "POST", "/proxy/api/routes", "result")

	id = w.approveLate(t, "POST", "/proxy/api/routes", "callback", "Countersign-Callback-Url", w.upstream.URL+"/hook")
	dbtest.Eventually(t, "the callback", func() bool {
		ticket, err := w.a.store.Ticket(t.Context(), tickets.Ref{ID: id})
		return err == nil && ticket.CallbackState == approvals.CallbackDelivered
	})
	requireWarned(t, w.b.send(t, "POST", "/proxy/api/routes", "callback"), id) // a callback does not stop a retry

	for _, poll := range []string{"", "?wait=5"} {
		id = w.approveLate(t, "POST", "/proxy/api/routes", "poll"+poll)
		require.Equal(t, http.StatusOK, w.a.send(t, "GET", "/v1/tickets/"+id+poll, "").status)
		r := w.b.send(t, "POST", "/proxy/api/routes", "poll"+poll, "Prefer", "wait=0")
		requireWarned(t, r, id) // a poll carries no upstream response
	}
}

func saysJoinTerms(t *testing.T, w *holdWorld) {
	t.Helper()
	for want, c := range map[string]struct {
		method  string
		headers []string
	}{
		"until the call ends":                {"POST", nil},
		"until the call is sent":             {"GET", nil},
		"if it has the same idempotency key": {"POST", []string{"Idempotency-Key", "terms"}},
	} {
		r := w.a.send(t, c.method, "/proxy/api/terms/"+strconv.Itoa(len(want)), "", append(c.headers, "Prefer", "wait=0")...)
		require.Contains(t, string(r.raw), "Only an identical request joins this ticket, "+want)
	}
}

func namesUncollectedCall(t *testing.T, w *holdWorld) {
	t.Helper()
	const path = "/proxy/api/uncollected"
	id := w.approveLate(t, "GET", path, "")
	r := w.b.send(t, "GET", path, "", "Prefer", "wait=0")
	require.NotEqual(t, id, requireOurs(t, r, approvals.Pending))
	require.Regexp(t, "An identical call was already sent .*"+id+"/result", string(r.raw))
	require.Equal(t, http.StatusOK, w.a.send(t, "GET", "/v1/tickets/"+id+"/result", "").status)
	require.NotContains(t, string(w.b.send(t, "GET", path, "", "Prefer", "wait=0").raw), "already sent")
}

// failOnce makes the upstream refuse the first call to a path, and respond to later ones with their key.
func (w *holdWorld) failOnce(path string, status int) {
	w.handle(path, func(rw http.ResponseWriter, r *http.Request) {
		if w.sent(path) == 1 {
			rw.Header().Set("Stripe-Should-Retry", "true")
			rw.Header().Set("Retry-After", "1")
			rw.WriteHeader(status)
		}
		_, _ = io.WriteString(rw, r.Header.Get("Idempotency-Key"))
	})
}

func sendsRetry(t *testing.T, w *holdWorld) {
	t.Helper()
	for key, c := range map[string]struct {
		route  string
		status int
	}{
		"stripe-node-retry-429": {"/allowed/", 429}, "stripe-node-retry-409": {"/budgeted/", 409}, "order-503": {"/allowed/", 503},
	} {
		path := c.route + key
		w.failOnce(path, c.status)
		first := w.a.send(t, "POST", "/proxy/stripe"+path, "amount=5", "Idempotency-Key", key)
		require.Equal(t, []any{c.status, "true"}, []any{first.status, first.header.Get("Stripe-Should-Retry")})
		for range 2 { // the success is replayed
			r := w.b.send(t, "POST", "/proxy/stripe"+path, "amount=5", "Idempotency-Key", key)
			require.Equal(t, []any{http.StatusOK, key}, []any{r.status, string(r.raw)})
			require.NotEqual(t, requireTheirs(t, first), requireTheirs(t, r))
		}
		require.Equal(t, 2, w.sent(path))
	}

	w.failOnce("/allowed/no-preset", http.StatusBadGateway)
	for range 2 { // the upstream may ignore the key
		r := w.a.send(t, "POST", "/proxy/plain/allowed/no-preset", "a", "Idempotency-Key", "no-preset", "Countersign-Async", "false")
		require.Equal(t, http.StatusBadGateway, r.status)
	}
	require.Equal(t, 1, w.sent("/allowed/no-preset"))
}

func discouragesRetry(t *testing.T, w *holdWorld) {
	t.Helper()
	const path, key = "/proxy/stripe/approved-429", "stripe-node-retry-approved"
	w.failOnce("/approved-429", http.StatusTooManyRequests)
	id := askOnce(t, w.a, path, "Idempotency-Key", key)
	w.b.approve(t, id, "bo")
	w.b.until(t, id, approvals.Failed)
	r := w.b.send(t, "POST", path, "amount=5", "Idempotency-Key", key)
	require.Equal(t, id, requireTheirs(t, r))
	require.Equal(t, []any{http.StatusTooManyRequests, "false", ""}, []any{r.status, r.header.Get("Stripe-Should-Retry"), r.header.Get("Retry-After")})
	require.Equal(t, 1, w.sent("/approved-429"))
}

func deniesRepeat(t *testing.T, w *holdWorld) {
	t.Helper()
	const path = "/proxy/api/forbidden"
	id := w.approveLate(t, "POST", path, "a")
	keyedID := w.approveLate(t, "POST", path, "b", "Idempotency-Key", "forbidden")
	strict := &frontWorld{bundle: setupOn(t, w.a.store, func(c *api.Config) { c.Now = wallClock })}
	strict.config = parseConfig(t, strings.Replace(w.configText, "rules:\n", "rules:\n  - {name: closed, match: {path: /forbidden}, action: deny}\n", 1))
	strict.key = w.a.key
	require.NotEqual(t, id, requireOurs(t, strict.send(t, "POST", path, "a"), approvals.Denied))
	require.NotEqual(t, keyedID, requireOurs(t, strict.send(t, "POST", path, "b", "Idempotency-Key", "forbidden"), approvals.Denied))
	require.Equal(t, keyedID, requireTheirs(t, w.a.send(t, "POST", path, "b", "Idempotency-Key", "forbidden")), "the key keeps its ticket")
}

// toolResult is the result of tools/call.
type toolResult struct {
	Content           []struct{ Text string }
	StructuredContent map[string]any
	IsError           bool
	Meta              map[string]any `json:"_meta"`
}

func (r toolResult) text() (text string) {
	for _, c := range r.Content {
		text += c.Text + "\n"
	}
	return text
}

func (r toolResult) ticket() string {
	id, _ := r.Meta["countersign/ticket"].(string)
	return id
}

func rpc(t *testing.T, p *frontWorld, endpoint, method, params string, result any) {
	t.Helper()
	r := p.send(t, http.MethodPost, endpoint, `{"jsonrpc":"2.0","id":1,"method":"`+method+`","params":`+params+`}`, "Content-Type", "application/json", "Accept", rpcAccept)
	var response struct{ Result json.RawMessage }
	require.NoError(t, json.Unmarshal(r.raw, &response), "%s", r.raw)
	require.NoError(t, json.Unmarshal(response.Result, result), "%s", r.raw)
}
