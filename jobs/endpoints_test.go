package jobs_test

import (
	"encoding/json"
	"fmt"
	"io"
	"net/http"
	"strconv"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"countersign/approvals"
	"countersign/db/callbacks"
	"countersign/db/dbtest"
	"countersign/internal/egress/egresstest"
	"countersign/jobs"
	"countersign/test/jobstest"
	"countersign/test/settle"
)

// origins has the caller's callbacks go to these origins, each in YAML, instead of to the
// world's receiver.
func (w *world) origins(items ...string) {
	w.TB.Helper()
	w.Reload(func(s *jobstest.Shape) {
		s.Swap = append(s.Swap, `origins: ["`+s.Receiver+`"]`, `origins: [`+strings.Join(items, ",\n      ")+`]`)
	})
}

func (w *world) endpoint(address string) callbacks.Endpoint {
	w.TB.Helper()
	e, err := w.Store.Endpoint(w.TB.Context(), jobstest.CallerName, address)
	require.NoError(w.TB, err)
	return e
}

// delivery is that of a ticket's last final event.
func (w *world) delivery(id string) callbacks.Delivery {
	w.TB.Helper()
	d, err := dbtest.Delivery(w.TB.Context(), w.Store, id, w.Ticket(id).CallbackSeq)
	require.NoError(w.TB, err)
	return d
}

func (w *world) endpointEvents(id string) (out []string) {
	w.TB.Helper()
	events, err := dbtest.ServiceEvents(w.TB.Context(), w.Store, callbacks.EndpointStream(id))
	require.NoError(w.TB, err)
	for _, e := range events {
		out = append(out, e.Type)
	}
	return out
}

func dora() approvals.Actor {
	return approvals.Actor{Kind: approvals.ActorPerson, Name: "dora", Via: "api"}
}

// header responds with a status and one header.
func header(status int, name, value string) http.HandlerFunc {
	return func(rw http.ResponseWriter, _ *http.Request) {
		rw.Header().Set(name, value)
		rw.WriteHeader(status)
	}
}

func only(status int) http.HandlerFunc {
	return func(rw http.ResponseWriter, _ *http.Request) { rw.WriteHeader(status) }
}

func TestE2EEachReceiverResponseHasItsEffect(t *testing.T) {
	t.Parallel()
	const soon, slow, never = 10 * time.Second, time.Minute, time.Duration(0)
	rows := map[string]struct {
		answer   http.HandlerFunc // nil: origin has no listener
		origin   string
		state    approvals.CallbackState
		status   int
		class    string
		next     time.Duration // the least wait until the next attempt
		held     time.Duration // the shortest pause of the endpoint
		disabled bool
	}{
		"2xx":                       {answer: only(204), state: approvals.CallbackDelivered, status: 204},
		"2xx, disable":              {answer: header(200, "Webhook-Delivery", "disable"), state: approvals.CallbackDelivered, status: 200, disabled: true},
		"3xx":                       {answer: header(302, "Location", "/elsewhere"), state: approvals.CallbackPending, status: 302, class: "http_status", next: soon},
		"410":                       {answer: only(410), state: approvals.CallbackExhausted, status: 410, class: "http_status", next: never, disabled: true},
		"429 with Retry-After":      {answer: header(429, "Retry-After", "7200"), state: approvals.CallbackPending, status: 429, class: "http_status", next: 2 * time.Hour, held: 2 * time.Hour},
		"503 with Retry-After":      {answer: header(503, "Retry-After", "120"), state: approvals.CallbackPending, status: 503, class: "http_status", next: 2 * time.Minute, held: 2 * time.Minute},
		"503 with a week":           {answer: header(503, "Retry-After", "604800"), state: approvals.CallbackPending, status: 503, class: "http_status", next: 24 * time.Hour, held: 24 * time.Hour},
		"503 without":               {answer: only(503), state: approvals.CallbackPending, status: 503, class: "http_status", next: soon},
		"429 without":               {answer: only(429), state: approvals.CallbackPending, status: 429, class: "http_status", next: slow},
		"502":                       {answer: only(502), state: approvals.CallbackPending, status: 502, class: "http_status", next: slow},
		"504":                       {answer: only(504), state: approvals.CallbackPending, status: 504, class: "http_status", next: slow},
		"404":                       {answer: only(404), state: approvals.CallbackPending, status: 404, class: "http_status", next: soon},
		"500":                       {answer: only(500), state: approvals.CallbackPending, status: 500, class: "http_status", next: soon},
		"500, disable":              {answer: header(500, "Webhook-Delivery", "disable"), state: approvals.CallbackExhausted, status: 500, class: "http_status", next: never, disabled: true},
		"400, abort-message":        {answer: header(400, "Webhook-Delivery", "abort-message"), state: approvals.CallbackExhausted, status: 400, class: "http_status", next: never},
		"the connection ends":       {answer: hangUp, state: approvals.CallbackPending, class: "reset", next: soon},
		"no answer in time":         {answer: sleepy, state: approvals.CallbackPending, class: "timeout", next: slow},
		"no connection":             {origin: "http://" + egresstest.Refusing(t), state: approvals.CallbackPending, class: "connect", next: soon},
		"no TLS where there should": {answer: only(200), origin: "https", state: approvals.CallbackPending, class: "tls", next: soon},
	}
	w := setup(t)
	origins := map[string]string{}
	var items []string
	for name, row := range rows {
		origin := row.origin
		if row.answer != nil {
			s := jobstest.Serve(t)
			s.Answers(row.answer)
			if origin = s.URL(); row.origin == "https" {
				origin = "https" + strings.TrimPrefix(origin, "http")
			}
		}
		origins[name] = origin
		items = append(items, fmt.Sprintf(`{origin: %q, timeout: 1s, schedule: [0s, %s, 1h, 1h]}`, origin, soon*5/4)) // a fifth less is soon
	}
	w.origins(items...)
	w.Run()
	ids := map[string]string{}
	for name := range rows {
		ids[name] = w.Submit(jobstest.Call{Method: http.MethodGet, Tell: origins[name]}).ID
	}
	for name, row := range rows {
		dbtest.Eventually(t, name, func() bool {
			return w.Number(`SELECT count(*) FROM delivery_attempts WHERE ticket_id = $1`, ids[name]) == 1
		})
		d := w.delivery(ids[name])
		require.Equal(t, row.state, d.State, name)
		require.Equal(t, row.state, w.Ticket(ids[name]).CallbackState, name)
		attempts, err := w.Store.Attempts(t.Context(), d.MessageID)
		require.NoError(t, err)
		require.Len(t, attempts, 1, name)
		a := attempts[0]
		require.Equal(t, row.status, a.Status, name)
		require.Equal(t, row.class, a.Class, name)
		require.Nil(t, a.Snippet, "%s: only of those who agreed to be sent something", name)
		require.Equal(t, d.NextAttemptAt, a.NextAt, name)
		if row.state == approvals.CallbackPending {
			require.GreaterOrEqual(t, a.NextAt.Sub(a.At), row.next, name)
			require.Less(t, a.NextAt.Sub(a.At), row.next+row.next/2+10*time.Second, name)
		}
		e := w.endpoint(origins[name])
		require.Equal(t, row.disabled, e.Disabled(), name)
		require.Equal(t, row.held > 0, !e.HeldUntil.IsZero(), name)
		if row.held > 0 {
			require.Equal(t, row.held, e.HeldUntil.Sub(a.At), name)
		}
		require.Equal(t, row.state == approvals.CallbackDelivered, e.Failures == 0, name)
		w.RequireWhole(ids[name])
	}
}

func hangUp(rw http.ResponseWriter, _ *http.Request) {
	if conn, _, err := http.NewResponseController(rw).Hijack(); err == nil {
		_ = conn.Close()
	}
}

func sleepy(_ http.ResponseWriter, r *http.Request) { <-r.Context().Done() }

func TestE2EHangingEndpointBlocksOnlyItsOwnSlots(t *testing.T) {
	t.Parallel()
	w := setup(t)
	hung := jobstest.Serve(t)
	release := hung.Hangs()
	w.origins(fmt.Sprintf(`{origin: %q, timeout: 30s}`, hung.URL()), strconv.Quote(w.Receiver.URL()))
	w.Run(jobstest.Sweeping)
	var stuck, fine []string
	for range 12 {
		stuck = append(stuck, w.Submit(jobstest.Call{Method: http.MethodGet, Tell: hung.URL()}).ID)
	}
	for range 4 {
		jobstest.Receive(t, "a callback that hangs", hung.Got)
	}
	for range 20 {
		fine = append(fine, w.Submit(jobstest.Call{Method: http.MethodGet}).ID)
	}
	for _, id := range fine {
		w.AwaitTold(id, approvals.Succeeded, approvals.CallbackDelivered)
	}
	require.Len(t, hung.Requests(), 4, "no more than its places while others were served")
	require.Equal(t, 4, w.Number(`SELECT count(*) FROM deliveries WHERE claimed_by IS NOT NULL`))
	require.Zero(t, w.Number(`SELECT count(*) FROM deliveries d WHERE attempts > 0 AND endpoint_id = $1`, w.endpoint(hung.URL()).ID), "nothing is charged to those who wait")
	release()
	for _, id := range stuck {
		w.AwaitTold(id, approvals.Succeeded, approvals.CallbackDelivered)
		require.Len(t, w.attempts(id), 1)
	}
	require.Len(t, hung.Requests(), len(stuck))
}

func TestE2ETwoProcessesMakeEveryAttemptOnce(t *testing.T) {
	t.Parallel()
	w := setup(t)
	w.Run(jobstest.Sweeping)
	w.Run(jobstest.Sweeping)
	var ids []string
	for range 60 {
		ids = append(ids, w.Submit(jobstest.Call{Method: http.MethodGet}).ID)
	}
	for _, id := range ids {
		w.AwaitTold(id, approvals.Succeeded, approvals.CallbackDelivered)
	}
	settle.Wait(w.TB, w.URL)
	seen := map[string]int{}
	for _, r := range w.Receiver.Requests() {
		seen[r.Header.Get("Webhook-Id")]++
	}
	require.Len(t, seen, len(ids))
	require.Len(t, w.Receiver.Requests(), len(ids))
}

func TestE2ERetryAfterPausesTheEndpointAcrossARestart(t *testing.T) {
	t.Parallel()
	w := setup(t)
	w.Receiver.Answers(header(503, "Retry-After", "5"))
	r := w.Runner(jobstest.Sweeping)
	require.NoError(t, r.Start(t.Context()))
	first := w.Submit(jobstest.Call{Method: http.MethodGet}).ID
	jobstest.Receive(t, "the first attempt", w.Receiver.Got)
	w.awaitAttempts(first, 1)
	second := w.Submit(jobstest.Call{Method: http.MethodGet}).ID
	w.AwaitState(second, approvals.Succeeded)
	w.Halt(r)
	held := w.endpoint(w.Receiver.URL()).HeldUntil
	require.False(t, held.IsZero())
	w.Receiver.Status(http.StatusOK)
	w.Run(jobstest.Sweeping)
	for _, id := range []string{first, second} {
		w.AwaitTold(id, approvals.Succeeded, approvals.CallbackDelivered)
		attempts := w.attempts(id)
		last, err := w.Store.Attempts(t.Context(), w.delivery(id).MessageID)
		require.NoError(t, err)
		require.False(t, last[len(last)-1].At.Before(held), "sent while it was held")
		require.Len(t, attempts, map[string]int{first: 2, second: 1}[id], "to be held is not charged")
	}
}

func TestE2EDisabledEndpointKeepsItsCallbacksUntilEnabled(t *testing.T) {
	t.Parallel()
	w := setup(t)
	w.Receiver.Status(http.StatusGone)
	w.Run(jobstest.Sweeping)
	gone := w.Submit(jobstest.Call{Method: http.MethodGet}).ID
	w.AwaitTold(gone, approvals.Succeeded, approvals.CallbackExhausted)
	e := w.endpoint(w.Receiver.URL())
	require.True(t, e.Disabled())
	require.Equal(t, "the receiver answered 410 Gone", e.DisabledWhy)
	held := w.Submit(jobstest.Call{Method: http.MethodGet}).ID
	w.AwaitState(held, approvals.Succeeded)
	settle.Wait(w.TB, w.URL)
	require.Len(t, w.Receiver.Requests(), 1)
	require.Equal(t, approvals.CallbackPending, w.Ticket(held).CallbackState)
	for _, id := range []string{gone, held} {
		_, err := w.Store.Redeliver(t.Context(), w.delivery(id).MessageID, dora())
		require.ErrorIs(t, err, callbacks.ErrEndpointDisabled)
	}
	_, err := w.Store.Recover(t.Context(), e.ID, time.Time{}, time.Time{}, nil, dora())
	require.ErrorIs(t, err, callbacks.ErrEndpointDisabled)
	require.Zero(t, jobstest.Count(w.Events(gone), approvals.EventRedeliveryRequested))

	w.Receiver.Status(http.StatusOK)
	n, err := w.Store.EnableEndpoint(t.Context(), e.ID, dora())
	require.NoError(t, err)
	require.Equal(t, 1, n, "what is owed")
	w.AwaitTold(held, approvals.Succeeded, approvals.CallbackDelivered)
	require.Len(t, w.attempts(held), 1)
	require.Equal(t, []string{callbacks.EndpointDisabled, callbacks.EndpointDeadLetter, callbacks.EndpointEnabled}, w.endpointEvents(e.ID), "a refused recovery leaves no event")

	n, err = w.Store.Recover(t.Context(), e.ID, time.Time{}, time.Time{}, nil, dora())
	require.NoError(t, err)
	require.Equal(t, 1, n, "the dead letter")
	w.AwaitTold(gone, approvals.Succeeded, approvals.CallbackDelivered)
	requests := w.Receiver.Requests()
	require.Len(t, requests, 3)
	requireSameMessage(t, []jobstest.Received{requests[0], requests[2]})
	require.Equal(t, "manual", requests[2].Header.Get("Countersign-Trigger"))
	require.Equal(t, "2", requests[2].Header.Get("Countersign-Attempt"))
}

func TestE2ERedeliveryTakesThePlaceOfTheNextAttempt(t *testing.T) {
	t.Parallel()
	w := setup(t)
	w.Receiver.Status(http.StatusInternalServerError)
	w.Run(func(c *jobs.Config) { c.Schedule = []time.Duration{0, time.Hour, time.Hour} })
	id := w.Submit(jobstest.Call{Method: http.MethodGet}).ID
	w.Await(id, "tried once", func(approvals.Ticket) bool { return jobstest.Count(w.Events(id), approvals.EventCallbackFailed) == 1 })
	message := w.delivery(id).MessageID
	ask := func() {
		t.Helper()
		_, err := w.Store.Redeliver(t.Context(), message, dora())
		require.NoError(t, err)
	}
	ask()
	w.Await(id, "tried again", func(approvals.Ticket) bool { return jobstest.Count(w.Events(id), approvals.EventCallbackFailed) == 2 })
	require.Greater(t, w.delivery(id).NextAttemptAt.Sub(w.attempt(id, 2).At), 30*time.Minute, "the schedule goes on behind it")
	ask()
	w.AwaitTold(id, approvals.Succeeded, approvals.CallbackExhausted)
	require.Len(t, w.attempts(id), 3, "it counts in the budget")
	w.Receiver.Status(http.StatusOK)
	ask()
	w.AwaitTold(id, approvals.Succeeded, approvals.CallbackDelivered)
	ask() // even so
	w.Await(id, "sent once more", func(approvals.Ticket) bool {
		return jobstest.Count(w.Events(id), approvals.EventCallbackDelivered) == 2
	})
	require.Equal(t, approvals.CallbackDelivered, w.Ticket(id).CallbackState)
	requests := w.Receiver.Requests()
	require.Len(t, requests, 5)
	requireSameMessage(t, requests)
	for i, r := range requests {
		require.Equal(t, strconv.Itoa(i+1), r.Header.Get("Countersign-Attempt"))
		require.Equal(t, map[bool]string{true: "auto", false: "manual"}[i == 0], r.Header.Get("Countersign-Trigger"))
	}
	require.Equal(t, 4, jobstest.Count(w.RequireWhole(id), approvals.EventRedeliveryRequested))
}

// awaitAttempts waits until so many attempts were recorded.
func (w *world) awaitAttempts(id string, n int) {
	w.TB.Helper()
	w.Await(id, "tried", func(approvals.Ticket) bool {
		return w.Number(`SELECT count(*) FROM delivery_attempts WHERE ticket_id = $1`, id) == n
	})
}

func (w *world) attempt(id string, number int) callbacks.Attempt {
	w.TB.Helper()
	all, err := w.Store.Attempts(w.TB.Context(), w.delivery(id).MessageID)
	require.NoError(w.TB, err)
	require.GreaterOrEqual(w.TB, len(all), number)
	return all[number-1]
}

func TestE2ERedeliveryAskedForDuringAnAttemptFollowsItAtOnce(t *testing.T) {
	t.Parallel()
	w := setup(t)
	proceed := make(chan struct{})
	var once sync.Once
	w.Receiver.Answers(func(rw http.ResponseWriter, r *http.Request) {
		select {
		case <-proceed:
		case <-r.Context().Done():
		}
		status := http.StatusOK
		once.Do(func() { status = http.StatusInternalServerError })
		rw.WriteHeader(status)
	})
	w.Run(func(c *jobs.Config) { c.Schedule = []time.Duration{0, time.Hour} })
	id := w.Submit(jobstest.Call{Method: http.MethodGet}).ID
	jobstest.Receive(t, "the first attempt", w.Receiver.Got)
	message := w.delivery(id).MessageID
	var asking sync.WaitGroup
	for range 5 { // at once
		asking.Go(func() {
			_, err := w.Store.Redeliver(t.Context(), message, dora())
			require.NoError(t, err) //nolint:testifylint // it fails the test all the same
		})
	}
	asking.Wait()
	close(proceed)
	w.AwaitTold(id, approvals.Succeeded, approvals.CallbackDelivered)
	settle.Wait(w.TB, w.URL)
	require.Len(t, w.Receiver.Requests(), 2)
	require.Equal(t, 1, jobstest.Count(w.RequireWhole(id), approvals.EventRedeliveryRequested), "asking five times is asking once")
}

func TestE2EFailingEndpointIsPausedAndRetried(t *testing.T) {
	t.Parallel()
	w := setup(t)
	w.Receiver.Status(http.StatusInternalServerError)
	w.Run(jobstest.Sweeping, func(c *jobs.Config) { c.Schedule = []time.Duration{0, time.Hour, time.Hour} })
	var failed []string
	for range 10 {
		failed = append(failed, w.Submit(jobstest.Call{Method: http.MethodGet}).ID)
	}
	for _, id := range failed {
		w.awaitAttempts(id, 1)
	}
	e := w.endpoint(w.Receiver.URL())
	require.Equal(t, 1, e.Health.Trips)
	require.Equal(t, 10, e.Failures)
	next := w.Submit(jobstest.Call{Method: http.MethodGet}).ID
	w.AwaitState(next, approvals.Succeeded)
	settle.Wait(w.TB, w.URL)
	require.Len(t, w.Receiver.Requests(), 10, "the breaker is open")
	require.Empty(t, w.attempts(next), "and that is not charged")

	w.Receiver.Status(http.StatusOK)
	w.SQL(`UPDATE callback_endpoints SET health = jsonb_set(health, '{open_until}', to_jsonb(now() - interval '1 second')) WHERE id = $1`, e.ID)
	w.AwaitTold(next, approvals.Succeeded, approvals.CallbackDelivered)
	e = w.endpoint(w.Receiver.URL())
	require.Zero(t, e.Health.Trips)
	require.Zero(t, e.Failures)
	require.Equal(t, []string{callbacks.EndpointTripped, callbacks.EndpointRecovered}, w.endpointEvents(e.ID))
}

func TestEndpointThatNeverRespondsIsDisabled(t *testing.T) {
	t.Parallel()
	for name, past := range map[string]string{
		"for days":           `UPDATE callback_endpoints SET failures = 40, failing_since = now() - interval '121 hours'`,
		"ten trips in a row": `UPDATE callback_endpoints SET failures = 40, failing_since = now(), health = jsonb_build_object('trips', 9, 'open_until', now() - interval '1 second')`,
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			w := setup(t)
			w.Receiver.Status(http.StatusInternalServerError)
			w.Run(func(c *jobs.Config) { c.Schedule = []time.Duration{0, time.Hour} })
			require.EqualValues(t, 1, w.SQL(past))
			id := w.Submit(jobstest.Call{Method: http.MethodGet}).ID
			w.awaitAttempts(id, 1)
			e := w.endpoint(w.Receiver.URL())
			require.True(t, e.Disabled())
			require.Equal(t, approvals.CallbackPending, w.Ticket(id).CallbackState, "held, not discarded")
			require.Contains(t, w.endpointEvents(e.ID), callbacks.EndpointDisabled)
		})
	}
}

func TestE2EDisabledEndpointAlertsOnce(t *testing.T) {
	t.Parallel()
	w, space := setup(t), jobstest.NewWorkspace(t)
	w.Reload(func(s *jobstest.Shape) {
		s.Swap = append(s.Swap, "callbacks: {verification", `callbacks: {alert: "#approvals", verification`)
	})
	w.Receiver.Status(http.StatusGone)
	w.Run(w.WithSlack(space.Client()))
	w.Run(w.WithSlack(space.Client())) // both processes look for what is to be told
	for range 2 {
		w.AwaitState(w.Submit(jobstest.Call{Method: http.MethodGet}).ID, approvals.Succeeded)
	}
	all := space.AwaitTitles("Callbacks are no longer sent")
	require.Contains(t, all[0].Text, jobstest.CallerName)
	e := w.endpoint(w.Receiver.URL())
	dbtest.Eventually(t, "it is noted that people were told", func() bool { return !w.endpoint(w.Receiver.URL()).AlertedAt.Before(e.DisabledAt) })
	require.Equal(t, 1, w.Number(`SELECT count(*) FROM slack_outbox`))
}

func TestE2EUnverifiedEndpointGetsNoCallbacks(t *testing.T) {
	t.Parallel()
	w := setup(t)
	w.Receiver.Status(http.StatusOK) // which says nothing
	w.Reload(func(s *jobstest.Shape) { s.Swap = append(s.Swap, "verification: waived, ", "") })
	w.origins(fmt.Sprintf(`{origin: %q, verify: /verify}`, w.Receiver.URL()))
	r := w.Runner(jobstest.Sweeping)
	require.NoError(t, r.Start(t.Context()))
	t.Cleanup(func() { w.Halt(r) })
	id := w.Submit(jobstest.Call{Method: http.MethodGet}).ID
	w.AwaitState(id, approvals.Succeeded)
	e := w.endpoint(w.Receiver.URL())
	dbtest.Eventually(t, "asked in vain", func() bool { e = w.endpoint(w.Receiver.URL()); return e.VerifyTries > 0 })
	require.Equal(t, callbacks.Unverified, e.Verification)
	require.NotEmpty(t, e.VerifyError)
	settle.Wait(w.TB, w.URL)
	for _, x := range w.Receiver.Requests() {
		require.Equal(t, "/verify", x.Path, "nothing but the question")
	}
	require.Empty(t, w.attempts(id))

	w.Receiver.Answers(func(rw http.ResponseWriter, r *http.Request) {
		rw.Header().Set("Content-Type", "application/json")
		if r.URL.Path == "/verify" {
			_ = json.NewEncoder(rw).Encode(map[string]string{"challenge": w.lastChallenge()})
			return
		}
		_, _ = io.WriteString(rw, "thanks")
	})
	require.NoError(t, r.Verify(t.Context(), e.ID))
	e = w.endpoint(w.Receiver.URL())
	require.Equal(t, callbacks.Verified, e.Verification)
	require.Equal(t, "challenge", e.VerifiedHow)
	require.Empty(t, e.VerifyError)
	w.AwaitTold(id, approvals.Succeeded, approvals.CallbackDelivered)
	require.Equal(t, "thanks", string(w.attempt(id, 1).Snippet), "who agreed is read")
	require.Zero(t, w.Number(`SELECT count(*) FROM delivery_attempts WHERE position('thanks'::bytea IN snippet) > 0`), "encrypted")
	require.NotEmpty(t, w.attempt(id, 1).Address)

	got, err := r.TestEndpoint(t.Context(), e.ID, w.Receiver.URL()+"/elsewhere")
	require.NoError(t, err)
	require.Equal(t, http.StatusOK, got.Status)
	_, err = r.TestEndpoint(t.Context(), e.ID, w.Upstream.URL()+"/hook")
	require.ErrorIs(t, err, jobs.ErrNotConfigured)
	require.Equal(t, "endpoint.test", typeOf(t, w.Receiver.Requests()[len(w.Receiver.Requests())-1]))
}

func typeOf(tb testing.TB, r jobstest.Received) string {
	tb.Helper()
	requireSigned(tb, r)
	var body struct{ Type string }
	require.NoError(tb, json.Unmarshal([]byte(r.Body), &body))
	return body.Type
}

// lastChallenge returns the last nonce that the receiver got.
func (w *world) lastChallenge() string {
	requests := w.Receiver.Requests()
	var body struct {
		Data struct{ Challenge string }
	}
	_ = json.Unmarshal([]byte(requests[len(requests)-1].Body), &body)
	return body.Data.Challenge
}

func TestEveryLiveSecretSignsAndEndpointHeadersAreSent(t *testing.T) {
	t.Parallel()
	w := setup(t)
	w.Reload(func(s *jobstest.Shape) {
		s.Swap = append(s.Swap, `secret: "env:CALLBACK"`, `secrets: ["env:CALLBACK", {secret: "env:CALLBACK_OLD", until: 2020-01-01T00:00:00Z}, {secret: "env:CALLBACK_NEXT", until: 2999-01-01T00:00:00Z}]`)
	})
	w.origins(fmt.Sprintf(`{origin: %q, headers: [{header: X-Auth, prefix: "Key ", value: "env:BILLING_TOKEN"}]}`, w.Receiver.URL()))
	w.Run()
	id := w.Submit(jobstest.Call{Method: http.MethodGet}).ID
	w.AwaitTold(id, approvals.Succeeded, approvals.CallbackDelivered)
	r := w.Receiver.Requests()[0]
	requireSigned(t, r)
	require.Len(t, strings.Fields(r.Header.Get("Webhook-Signature")), 2, "the one whose time is over signs no more")
	require.Equal(t, "Key Bearer first", r.Header.Get("X-Auth"))
}
