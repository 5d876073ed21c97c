package api_test

import (
	"context"
	"io"
	"net/http"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"countersign/approvals"
	"countersign/db/dbtest"
)

var longBody = strings.Repeat("0123456789", 300_000)

func writeLongBody(w http.ResponseWriter, _ *http.Request) { _, _ = io.WriteString(w, longBody) }

func dropConnection(http.ResponseWriter, *http.Request) { panic(http.ErrAbortHandler) }

func TestHold(t *testing.T) {
	t.Parallel()
	w := setupHold(t)
	for name, test := range map[string]func(*testing.T, *holdWorld){
		"StreamsWholeResponseWhenApprovedElsewhere": streamsWhenApproved,
		"SaysStillWaitingAndJoinsUntilCollected":    joinsUntilCollected,
		"ConcurrentRepeatsAreOneSuccess":            joinsConcurrentRepeats,
		"DifferentRequestsDoNotJoin":                keepsDifferentRequestsApart,
		"DenialHasTheReason":                        deniesWithReason,
		"DisconnectCancelsNothing":                  survivesDisconnect,
		"TruncatedResponseIsAnError":                refusesTruncatedResponse,
		"UnknownOutcomeIsJoinedForAWindow":          joinsUnknownOutcome,
		"GeneratedKeysJoin":                         joinsGeneratedKeys,
		"AllowedCallsWithGeneratedKeysAreSeparate":  keepsAllowedCallsApart,
		"BudgetedCallsJoinLikeAllowedCalls":         keepsBudgetedCallsApart,
		"UnsentCallFreesItsKey":                     retriesUnsentCall,
		"MultipartBoundaryIsIgnored":                ignoresBoundary,
		"StreamOutlastsTheTimeout":                  streamsPastTimeout,
		"UpstreamWithoutPresetAnswers202":           answers202WithoutPreset,
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			test(t, w)
		})
	}
}

func streamsWhenApproved(t *testing.T, w *holdWorld) {
	t.Helper()
	w.handle("/long", writeLongBody)
	response := postAsync(t, w.a, "/proxy/api/long")
	id := w.awaitHeld(t, "/long", 1)
	w.b.approve(t, id, "bo")
	r := receive(t, response)
	require.Equal(t, id, requireTheirs(t, r))
	require.Len(t, r.raw, len(longBody))
	require.Equal(t, 1, w.sent("/long"))
	require.NotEqual(t, id, askOnce(t, w.b, "/proxy/api/long"), "the response was delivered, so this is a new call")
}

func joinsUntilCollected(t *testing.T, w *holdWorld) {
	t.Helper()
	r := w.a.send(t, "POST", "/proxy/api/later", "amount=5", "Prefer", "wait=0")
	id := requireOurs(t, r, approvals.Pending)
	require.Equal(t, http.StatusFailedDependency, r.status)
	for _, want := range []string{"still waiting", "will be sent if approved", "Only an identical request joins this ticket", publicURL + "/console/t/" + id} {
		require.Contains(t, string(r.raw), want)
	}
	require.Equal(t, id, askOnce(t, w.b, "/proxy/api/later", "X-Request-Id", "second", "Countersign-Justification", "please"))
	w.a.approve(t, id, "bo")
	w.a.until(t, id, approvals.Succeeded)
	requireWarned(t, receive(t, postAsync(t, w.b, "/proxy/api/later")), id)
	w.collect(t, id)
	require.NotEqual(t, id, askOnce(t, w.a, "/proxy/api/later"))
	require.Equal(t, 1, w.sent("/later"))
}

func joinsConcurrentRepeats(t *testing.T, w *holdWorld) {
	t.Helper()
	var responses []<-chan reply
	for range 6 {
		responses = append(responses, postAsync(t, w.a, "/proxy/api/many"), postAsync(t, w.b, "/proxy/api/many"))
	}
	dbtest.Eventually(t, "all but one request to be taken over", func() bool {
		ended := 0
		for _, response := range responses {
			ended += len(response)
		}
		return ended == len(responses)-1
	})
	ids := w.tickets(t, "/many")
	require.Len(t, ids, 1)
	w.a.approve(t, ids[0], "bo")
	statuses := make(map[int]int)
	for _, response := range responses {
		statuses[receive(t, response).status]++
	}
	require.Equal(t, map[int]int{http.StatusOK: 1, http.StatusFailedDependency: len(responses) - 1}, statuses)
	require.Equal(t, 1, w.sent("/many"))
}

func keepsDifferentRequestsApart(t *testing.T, w *holdWorld) {
	t.Helper()
	const path = "/proxy/api/different"
	askOnce(t, w.a, path)
	askOnce(t, w.a, path+"?x=1")
	askOnce(t, w.a, path, "If-Match", `"7"`)
	askOnce(t, w.a, path, "Authorization", "Bearer "+w.a.other)
	askOnce(t, w.a, path, "Idempotency-Key", "order-1")
	askOnce(t, w.a, path, "Idempotency-Key", "order-2")
	w.a.send(t, "POST", path, "amount=6", "Prefer", "wait=0")
	require.Len(t, w.tickets(t, "/different"), 7)
	r := w.a.send(t, "POST", path, "amount=6", "Idempotency-Key", "order-1")
	require.Equal(t, http.StatusUnprocessableEntity, r.status, "a key that is reused for another request")
}

func deniesWithReason(t *testing.T, w *holdWorld) {
	t.Helper()
	id := askOnce(t, w.a, "/proxy/api/denied")
	w.a.decide(t, id, "bo", approvals.Deny)
	r := receive(t, postAsync(t, w.b, "/proxy/api/denied"))
	require.Equal(t, http.StatusForbidden, r.status)
	require.Equal(t, id, requireOurs(t, r, approvals.Denied))
	require.Contains(t, string(r.raw), "denied by bo: looks right")
	require.Equal(t, id, requireOurs(t, receive(t, postAsync(t, w.a, "/proxy/api/denied")), approvals.Denied), "an automatic retry")
}

func survivesDisconnect(t *testing.T, w *holdWorld) {
	t.Helper()
	ctx, leave := context.WithCancel(t.Context())
	defer leave()
	request, err := http.NewRequestWithContext(ctx, http.MethodPost, w.a.url+"/proxy/api/left", strings.NewReader("amount=5"))
	require.NoError(t, err)
	request.Header.Set("Authorization", "Bearer "+w.a.key)
	go func() {
		if response, err := (&http.Transport{}).RoundTrip(request); err == nil {
			_ = response.Body.Close()
		}
	}()
	id := w.awaitHeld(t, "/left", 1)
	leave()
	w.awaitHeld(t, "/left", 0)
	w.a.approve(t, id, "bo")
	w.a.until(t, id, approvals.Succeeded)
	requireWarned(t, receive(t, postAsync(t, w.b, "/proxy/api/left")), id)
	require.Equal(t, 1, w.sent("/left"))
}

func refusesTruncatedResponse(t *testing.T, w *holdWorld) {
	t.Helper()
	w.handle("/truncated", writeLongBody)
	id := askOnce(t, w.a, "/proxy/api/truncated")
	w.a.approve(t, id, "bo")
	w.a.until(t, id, approvals.Succeeded)
	for range 2 {
		r := receive(t, postAsync(t, w.a, "/proxy/api/truncated"))
		require.Equal(t, http.StatusFailedDependency, r.status, "clients would retry a 502")
		require.Equal(t, "answer_truncated", r.header.Get("Countersign-Error"))
		require.Equal(t, id, requireOurs(t, r, approvals.Succeeded))
	}
}

func joinsUnknownOutcome(t *testing.T, w *holdWorld) {
	t.Helper()
	w.handle("/allowed/lost", dropConnection)
	var id string
	for _, status := range []int{http.StatusGatewayTimeout, http.StatusFailedDependency, http.StatusFailedDependency} {
		r := receive(t, postAsync(t, w.b, "/proxy/api/allowed/lost"))
		require.Equal(t, status, r.status)
		id = requireOurs(t, r, approvals.OutcomeUnknown)
	}
	require.Equal(t, 1, w.sent("/allowed/lost"))
	require.Equal(t, []string{id}, w.tickets(t, "/allowed/lost"))
}

func joinsGeneratedKeys(t *testing.T, w *holdWorld) {
	t.Helper()
	const path, key = "/proxy/stripe/refunds", "Idempotency-Key"
	id := askOnce(t, w.a, path, key, "stripe-node-retry-1")
	require.Equal(t, id, askOnce(t, w.b, path, key, "0b5e2f6a-8c1d-4e3f-9a7b-5c6d7e8f9a0b", "User-Agent", "Stripe/v1 PythonBindings/11.4.0"))
	response := postAsync(t, w.b, path, key, "stripe-node-retry-2")
	w.awaitHeld(t, "/refunds", 1)
	w.a.approve(t, id, "bo")
	require.Equal(t, id, requireTheirs(t, receive(t, response)))
	require.Equal(t, id, requireTheirs(t, receive(t, postAsync(t, w.b, path, key, "stripe-node-retry-2"))), "a key replays after the delivery")
	require.Equal(t, id, requireOurs(t, receive(t, postAsync(t, w.b, path, key, "stripe-node-retry-1")), approvals.Succeeded), "two keys never share a success")
	require.NotEqual(t, id, askOnce(t, w.a, path, key, "stripe-node-retry-3"))
	require.Equal(t, 1, w.sent("/refunds"))
}

func keepsAllowedCallsApart(t *testing.T, w *holdWorld) {
	t.Helper()
	both := newSignal()
	w.handle("/allowed/intents", func(_ http.ResponseWriter, r *http.Request) {
		if w.sent("/allowed/intents") == 2 {
			both.fire()
		}
		select {
		case <-both.c:
		case <-r.Context().Done():
		}
	})
	first := postAsync(t, w.a, "/proxy/stripe/allowed/intents", "Idempotency-Key", "stripe-node-retry-a")
	second := postAsync(t, w.a, "/proxy/stripe/allowed/intents", "Idempotency-Key", "stripe-node-retry-b")
	require.NotEqual(t, requireTheirs(t, receive(t, first)), requireTheirs(t, receive(t, second)))

	w.handle("/allowed/intents", dropConnection)
	for _, key := range []string{"stripe-node-retry-c", "stripe-node-retry-d"} {
		requireOurs(t, receive(t, postAsync(t, w.a, "/proxy/stripe/allowed/intents", "Idempotency-Key", key)), approvals.OutcomeUnknown)
	}
	require.Equal(t, 3, w.sent("/allowed/intents"))
}

func keepsBudgetedCallsApart(t *testing.T, w *holdWorld) {
	t.Helper()
	// overlap sends a request, and repeats it while the upstream is handling it. It returns both tickets.
	overlap := func(method, path, body string, first, second []string) (string, string) {
		repeated, both := make(chan reply, 1), newSignal()
		w.handle(path, func(_ http.ResponseWriter, r *http.Request) {
			if w.sent(path) > 1 {
				both.fire()
				return
			}
			go func() { repeated <- w.b.send(t, method, "/proxy/stripe"+path, body, second...) }() //nolint:contextcheck // a request of its own
			select {
			case <-both.c:
			case <-r.Context().Done():
			}
		})
		return requireTheirs(t, w.a.send(t, method, "/proxy/stripe"+path, body, first...)), requireTheirs(t, receive(t, repeated))
	}
	key := func(name string) []string { return []string{"Idempotency-Key", "stripe-node-retry-budget-" + name} }

	a, b := overlap("POST", "/budgeted/intents", "amount=5", key("a"), key("b"))
	require.NotEqual(t, a, b, "two generated keys are two calls")
	a, b = overlap("GET", "/budgeted/reads", "", nil, nil)
	require.NotEqual(t, a, b, "a read gets a fresh response")

	w.handle("/budgeted/lost", dropConnection)
	for _, headers := range [][]string{key("c"), key("d"), nil} {
		requireOurs(t, receive(t, postAsync(t, w.a, "/proxy/stripe/budgeted/lost", headers...)), approvals.OutcomeUnknown)
	}
	require.Equal(t, 1, w.sent("/budgeted/lost"))
	var counted int
	require.NoError(t, w.pool.QueryRow(t.Context(), `SELECT count(*) FROM budget_uses`).Scan(&counted))
	require.Equal(t, 5, counted, "a joined repeat is not counted")
}

func retriesUnsentCall(t *testing.T, w *holdWorld) {
	t.Helper()
	const path = "/proxy/api/unsent"
	first := askOnce(t, w.a, path, "Idempotency-Key", "unsent")
	w.cancel(t, first)
	second := askOnce(t, w.b, path, "Idempotency-Key", "unsent")
	require.NotEqual(t, first, second)
	w.a.decide(t, second, "bo", approvals.Deny)
	for range 2 {
		require.Equal(t, second, requireOurs(t, receive(t, postAsync(t, w.a, path, "Idempotency-Key", "unsent")), approvals.Denied))
	}
}

func ignoresBoundary(t *testing.T, w *holdWorld) {
	t.Helper()
	for _, upload := range [][2]string{{"aaa", "one"}, {"bbb", "one"}, {"ccc", "two"}} {
		boundary := upload[0]
		w.a.send(t, "POST", "/proxy/api/files", "--"+boundary+"\r\n\r\n"+upload[1]+"\r\n--"+boundary+"--\r\n",
			"Content-Type", "multipart/form-data; boundary="+boundary, "Prefer", "wait=0")
	}
	require.Len(t, w.tickets(t, "/files"), 2)
}

func answers202WithoutPreset(t *testing.T, w *holdWorld) {
	t.Helper()
	for range 2 {
		require.Equal(t, http.StatusAccepted, receive(t, postAsync(t, w.a, "/proxy/plain/plain")).status)
	}
	require.Len(t, w.tickets(t, "/plain"), 2)
}

func streamsPastTimeout(t *testing.T, w *holdWorld) {
	t.Helper()
	w.handle("/allowed/watch", func(rw http.ResponseWriter, r *http.Request) {
		_, _ = io.WriteString(rw, "first ")
		_ = http.NewResponseController(rw).Flush()
		time.Sleep(time.Second) //nolint:forbidigo // twice the timeout
		_, _ = io.WriteString(rw, "second")
		_ = http.NewResponseController(rw).Flush()
		<-r.Context().Done()
	})
	response := w.a.stream(t, "GET", "/proxy/watch/allowed/watch", "")
	got := make([]byte, len("first second"))
	_, err := io.ReadFull(response.Body, got)
	require.NoError(t, err)
	require.NoError(t, response.Body.Close())
	w.a.until(t, ticketOf(t, response.Header), approvals.Succeeded) // the stream ends with its client
}

// The holder's row stays behind when its process dies. A worker waits for the grace period and sends the call.
func TestE2EHoldOfDeadProcessOnlyDelaysTheCall(t *testing.T) {
	t.Parallel()
	w := setupHold(t)
	id := askOnce(t, w.a, "/proxy/api/orphan")
	_, err := w.pool.Exec(t.Context(), `INSERT INTO held_requests VALUES ($1, $1, now() + interval '1 hour')`, id)
	require.NoError(t, err)
	w.b.approve(t, id, "bo")
	w.b.until(t, id, approvals.Succeeded)
	require.Equal(t, 1, w.sent("/orphan"))
}

func TestE2EHoldRetriesUnreachableUpstreamUnderTheSameKey(t *testing.T) {
	t.Parallel()
	w := setupHold(t)
	w.upstream.Close()
	var ids []string
	for range 2 {
		r := receive(t, postAsync(t, w.a, "/proxy/api/allowed/down", "Idempotency-Key", "down"))
		require.Equal(t, http.StatusBadGateway, r.status)
		ids = append(ids, requireOurs(t, r, approvals.Failed))
	}
	require.NotEqual(t, ids[0], ids[1])
}
