package jobs_test

import (
	"fmt"
	"net/http"
	"sync/atomic"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"countersign/approvals"
	"countersign/db"
	"countersign/db/dbtest"
	"countersign/egress/egresstest"
	"countersign/internal/testtools/settle"
	"countersign/jobs"
)

// attempts reads what was recorded of the attempts for a ticket's last event.
func (w *world) attempts(id string) []approvals.DeliveryAttempt {
	w.tb.Helper()
	var out []approvals.DeliveryAttempt
	for _, e := range w.requireWhole(id) {
		if e.Data.Delivery != nil && e.Type != approvals.EventRedeliveryRequested {
			out = append(out, *e.Data.Delivery)
		}
	}
	stored := w.number(`SELECT count(*) FROM delivery_attempts WHERE ticket_id = $1`, id)
	require.Len(w.tb, out, stored, "attempts in the trail and in their table")
	return out
}

// requireSameMessage asserts that all requests are tries of one message: the same id, the
// same bytes, a signature that holds and a number that counts up.
func requireSameMessage(tb testing.TB, requests []received) {
	tb.Helper()
	for _, r := range requests {
		requireSigned(tb, r)
		require.Equal(tb, requests[0].header.Get("Webhook-Id"), r.header.Get("Webhook-Id"))
		require.Equal(tb, requests[0].body, r.body)
		require.Equal(tb, requests[0].header.Get("Content-Digest"), r.header.Get("Content-Digest"))
	}
}

func TestE2EReceiverThatIsDownIsTriedAgainUntilItIsUp(t *testing.T) {
	t.Parallel()
	w := setup(t)
	w.receiver.statuses(500, 503, 200)
	w.run(func(c *jobs.Config) {
		c.Schedule = []time.Duration{0, 100 * time.Millisecond, 200 * time.Millisecond, 300 * time.Millisecond}
	})
	id := w.submit(call{method: http.MethodGet}).ID
	w.awaitTold(id, approvals.Succeeded, approvals.CallbackDelivered)

	requests := w.receiver.requests()
	require.Len(t, requests, 3)
	requireSameMessage(t, requests)
	d, err := w.store.Delivery(t.Context(), id, w.ticket(id).CallbackSeq)
	require.NoError(t, err)
	require.Equal(t, string(d.Payload), requests[0].body, "what is stored is what was sent")
	require.Equal(t, d.MessageID, requests[0].header.Get("Webhook-Id"))
	require.Equal(t, 3, d.Attempts)

	attempts := w.attempts(id)
	for i, status := range []int{500, 503, 200} {
		require.Equal(t, i+1, attempts[i].Number)
		require.Equal(t, status, attempts[i].Status)
		require.Equal(t, []string{"1", "2", "3"}[i], requests[i].header.Get("Countersign-Attempt"))
	}
	w.requireSchedule(id, 100*time.Millisecond, 200*time.Millisecond)
	require.Len(t, w.upstream.requests(), 1)
}

// requireSchedule asserts the waits after the failed attempts, a fifth more or less.
func (w *world) requireSchedule(id string, waits ...time.Duration) {
	w.tb.Helper()
	var got []time.Duration
	for _, e := range w.requireWhole(id) {
		if e.Type == approvals.EventCallbackFailed {
			got = append(got, e.Data.Delivery.NextAt.Sub(e.At))
		}
	}
	require.Len(w.tb, got, len(waits))
	for i, want := range waits {
		require.InDelta(w.tb, float64(want), float64(got[i]), float64(want)*0.21, "wait %d", i+1)
	}
}

func TestE2EExhaustedCallbackLeavesTheOutcomeUnchanged(t *testing.T) {
	t.Parallel()
	w := setup(t)
	w.receiver.status(http.StatusInternalServerError)
	w.run() // four attempts
	id := w.submit(call{method: http.MethodGet}).ID
	w.awaitTold(id, approvals.Succeeded, approvals.CallbackExhausted)
	settle.Wait(w.tb, w.url)
	requests := w.receiver.requests()
	require.Len(t, requests, 4)
	requireSameMessage(t, requests)
	events := w.requireWhole(id)
	require.Equal(t, 3, count(events, approvals.EventCallbackFailed))
	require.Equal(t, 1, count(events, approvals.EventCallbackExhausted))
	require.True(t, w.attempts(id)[3].NextAt.IsZero())
}

func TestE2EGoneReceiverGetsNothingMore(t *testing.T) {
	t.Parallel()
	for name, answer := range map[string]http.HandlerFunc{
		"410": func(rw http.ResponseWriter, _ *http.Request) { rw.WriteHeader(http.StatusGone) },
		"asks to abort": func(rw http.ResponseWriter, _ *http.Request) {
			rw.Header().Set("Webhook-Delivery", "abort-message")
			rw.WriteHeader(http.StatusBadRequest)
		},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			w := setup(t)
			w.receiver.answers(answer)
			w.run()
			id := w.submit(call{method: http.MethodGet}).ID
			w.awaitTold(id, approvals.Succeeded, approvals.CallbackExhausted)
			settle.Wait(w.tb, w.url)
			require.Len(t, w.receiver.requests(), 1)
			w.requireWhole(id)
		})
	}
}

func TestE2EReceiverThatCannotBeReachedIsTriedBySchedule(t *testing.T) {
	t.Parallel()
	w := setup(t, func(s *shape) { s.receiver = "http://" + egresstest.Refusing(t) })
	w.run()
	id := w.submit(call{method: http.MethodGet}).ID
	w.awaitTold(id, approvals.Succeeded, approvals.CallbackExhausted)
	attempts := w.attempts(id)
	require.Len(t, attempts, 4)
	for i, a := range attempts {
		require.Zero(t, a.Status)
		want := "no connection could be made"
		if i == 3 {
			want += ", and this was the last attempt"
		}
		require.Equal(t, want, a.Error, "a fixed sentence without addresses")
	}
}

func TestE2ERedirectOfAReceiverIsNotFollowed(t *testing.T) {
	t.Parallel()
	w := setup(t)
	w.receiver.answers(func(rw http.ResponseWriter, r *http.Request) {
		http.Redirect(rw, r, w.upstream.url()+"/stolen", http.StatusTemporaryRedirect)
	})
	w.run()
	id := w.submit(call{method: http.MethodGet}).ID
	w.awaitTold(id, approvals.Succeeded, approvals.CallbackExhausted)
	for _, r := range w.upstream.requests() {
		require.NotEqual(t, "/stolen", r.path)
	}
}

func TestE2EDuplicatesOfADeliveryThatIsDoneSendNothing(t *testing.T) {
	t.Parallel()
	w := setup(t)
	w.run()
	id := w.submit(call{method: http.MethodGet}).ID
	x := w.awaitTold(id, approvals.Succeeded, approvals.CallbackDelivered)
	for range 10 {
		w.enqueue(approvals.Deliver{TicketID: id, Seq: x.CallbackSeq})
	}
	w.enqueue(approvals.Deliver{TicketID: id, Seq: 1}, approvals.Deliver{TicketID: id, Seq: 999})
	settle.Wait(w.tb, w.url)
	require.Len(t, w.receiver.requests(), 1)
	require.Equal(t, x.Version, w.ticket(id).Version, "nothing was recorded either")
}

func TestRunningAttemptIsNotDuplicated(t *testing.T) {
	t.Parallel()
	w := setup(t)
	release := w.receiver.hangs()
	w.run()
	w.run(sweeping) // another process
	id := w.submit(call{method: http.MethodGet}).ID
	receive(t, "the first try", w.receiver.got)
	seq := w.ticket(id).CallbackSeq
	w.enqueue(approvals.Deliver{TicketID: id, Seq: seq}, approvals.Deliver{TicketID: id, Seq: seq})
	dbtest.Eventually(t, "the other jobs have come and gone", func() bool {
		return w.number(`SELECT count(*) FROM river_job WHERE kind = 'deliver' AND state IN ('available', 'running')`) == 1
	})
	release()
	w.awaitTold(id, approvals.Succeeded, approvals.CallbackDelivered)
	settle.Wait(w.tb, w.url)
	require.Len(t, w.receiver.requests(), 1)
	require.Len(t, w.attempts(id), 1)
}

func TestDeliveryJobHandsOnTheRemainingCallbacks(t *testing.T) {
	t.Parallel()
	w := setup(t)
	w.origins(fmt.Sprintf(`{origin: %q, concurrency: 1, timeout: 30s}`, w.receiver.url()))
	release := w.receiver.hangs()
	var later atomic.Int64
	w.run(func(c *jobs.Config) {
		c.SweepEvery = time.Hour // it would find what waits, seconds later
		c.Now = func() time.Time { return wallClock().Add(time.Duration(later.Load())) }
	})
	first := w.submit(call{method: http.MethodGet}).ID
	receive(t, "the first", w.receiver.got)
	second := w.submit(call{method: http.MethodGet}).ID
	w.awaitState(second, approvals.Succeeded)
	dbtest.Eventually(t, "the job of the second has found no room", func() bool {
		return w.number(`SELECT count(*) FROM river_job WHERE kind = 'deliver' AND state = 'completed'`) == 1
	})
	later.Store(int64(time.Minute))
	release()
	for _, id := range []string{first, second} {
		w.awaitTold(id, approvals.Succeeded, approvals.CallbackDelivered)
	}
}

func TestDeliveryClaimOutlastsItsHeaderPrograms(t *testing.T) {
	t.Parallel()
	w := setup(t)
	w.origins(fmt.Sprintf(`{origin: %q, timeout: 10s, headers: {header: X-Printed, value: "exec:/bin/cat %s"}}`, w.receiver.url(), keep(t, "printed")))
	release := w.receiver.hangs()
	w.run()
	id := w.submit(call{method: http.MethodGet}).ID
	require.Equal(t, "printed", receive(t, "the attempt", w.receiver.got).header.Get("X-Printed"))
	lease := w.number(`SELECT ceil(extract(epoch FROM claimed_until - (SELECT attempted_at FROM river_job WHERE kind = 'deliver' AND state = 'running')))::integer
		FROM deliveries WHERE claimed_by IS NOT NULL`)
	require.GreaterOrEqual(t, lease, 10+10+20+10, "the program, the attempt, the record of it, and a margin")
	release()
	w.awaitTold(id, approvals.Succeeded, approvals.CallbackDelivered)
}

func TestSecondJobDoesNotHurryTheSchedule(t *testing.T) {
	t.Parallel()
	w := setup(t)
	w.receiver.status(http.StatusInternalServerError)
	w.run(func(c *jobs.Config) { c.Schedule = []time.Duration{0, time.Hour, time.Hour, time.Hour} })
	id := w.submit(call{method: http.MethodGet}).ID
	x := w.await(id, "tried once", func(approvals.Ticket) bool { return count(w.events(id), approvals.EventCallbackFailed) == 1 })
	for range 10 { // as after the death of a worker, or by hand
		w.enqueue(approvals.Deliver{TicketID: id, Seq: x.CallbackSeq})
	}
	settle.Wait(w.tb, w.url)
	require.Len(t, w.receiver.requests(), 1)
	require.Equal(t, 1, w.number(`SELECT count(*) FROM river_job WHERE kind = 'deliver' AND state = 'scheduled'`),
		"one series of attempts, not two")
	w.requireWhole(id)
}

func (w *world) events(id string) []approvals.Event {
	w.tb.Helper()
	out, err := w.store.Events(w.tb.Context(), db.Ref{ID: id}, 0, 1000)
	require.NoError(w.tb, err)
	return out
}
