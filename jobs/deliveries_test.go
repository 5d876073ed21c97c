package jobs_test

import (
	"fmt"
	"net/http"
	"sync/atomic"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"countersign/approvals"
	"countersign/db/dbtest"
	"countersign/internal/egress/egresstest"
	"countersign/jobs"
	"countersign/test/jobstest"
	"countersign/test/settle"
)

// attempts reads what was recorded of the attempts for a ticket's last event.
func (w *world) attempts(id string) []approvals.DeliveryAttempt {
	w.TB.Helper()
	var out []approvals.DeliveryAttempt
	for _, e := range w.RequireWhole(id) {
		if e.Data.Delivery != nil && e.Type != approvals.EventRedeliveryRequested {
			out = append(out, *e.Data.Delivery)
		}
	}
	stored := w.Number(`SELECT count(*) FROM delivery_attempts WHERE ticket_id = $1`, id)
	require.Len(w.TB, out, stored, "attempts in the trail and in their table")
	return out
}

// requireSameMessage asserts that all requests are tries of one message: the same id, the
// same bytes, a signature that holds and a number that counts up.
func requireSameMessage(tb testing.TB, requests []jobstest.Received) {
	tb.Helper()
	for _, r := range requests {
		requireSigned(tb, r)
		require.Equal(tb, requests[0].Header.Get("Webhook-Id"), r.Header.Get("Webhook-Id"))
		require.Equal(tb, requests[0].Body, r.Body)
		require.Equal(tb, requests[0].Header.Get("Content-Digest"), r.Header.Get("Content-Digest"))
	}
}

func TestE2EReceiverThatIsDownIsTriedAgainUntilItIsUp(t *testing.T) {
	t.Parallel()
	w := setup(t)
	w.Receiver.Statuses(500, 503, 200)
	w.Run(func(c *jobs.Config) {
		c.Schedule = []time.Duration{0, 100 * time.Millisecond, 200 * time.Millisecond, 300 * time.Millisecond}
	})
	id := w.Submit(jobstest.Call{Method: http.MethodGet}).ID
	w.AwaitTold(id, approvals.Succeeded, approvals.CallbackDelivered)

	requests := w.Receiver.Requests()
	require.Len(t, requests, 3)
	requireSameMessage(t, requests)
	d, err := dbtest.Delivery(t.Context(), w.Store, id, w.Ticket(id).CallbackSeq)
	require.NoError(t, err)
	require.Equal(t, string(d.Payload), requests[0].Body, "what is stored is what was sent")
	require.Equal(t, d.MessageID, requests[0].Header.Get("Webhook-Id"))
	require.Equal(t, 3, d.Attempts)

	attempts := w.attempts(id)
	for i, status := range []int{500, 503, 200} {
		require.Equal(t, i+1, attempts[i].Number)
		require.Equal(t, status, attempts[i].Status)
		require.Equal(t, []string{"1", "2", "3"}[i], requests[i].Header.Get("Countersign-Attempt"))
	}
	w.requireSchedule(id, 100*time.Millisecond, 200*time.Millisecond)
	require.Len(t, w.Upstream.Requests(), 1)
}

// requireSchedule asserts the waits after the failed attempts, a fifth more or less.
func (w *world) requireSchedule(id string, waits ...time.Duration) {
	w.TB.Helper()
	var got []time.Duration
	for _, e := range w.RequireWhole(id) {
		if e.Type == approvals.EventCallbackFailed {
			got = append(got, e.Data.Delivery.NextAt.Sub(e.At))
		}
	}
	require.Len(w.TB, got, len(waits))
	for i, want := range waits {
		require.InDelta(w.TB, float64(want), float64(got[i]), float64(want)*0.21, "wait %d", i+1)
	}
}

func TestE2EExhaustedCallbackLeavesTheOutcomeUnchanged(t *testing.T) {
	t.Parallel()
	w := setup(t)
	w.Receiver.Status(http.StatusInternalServerError)
	w.Run() // four attempts
	id := w.Submit(jobstest.Call{Method: http.MethodGet}).ID
	w.AwaitTold(id, approvals.Succeeded, approvals.CallbackExhausted)
	settle.Wait(w.TB, w.URL)
	requests := w.Receiver.Requests()
	require.Len(t, requests, 4)
	requireSameMessage(t, requests)
	events := w.RequireWhole(id)
	require.Equal(t, 3, jobstest.Count(events, approvals.EventCallbackFailed))
	require.Equal(t, 1, jobstest.Count(events, approvals.EventCallbackExhausted))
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
			w.Receiver.Answers(answer)
			w.Run()
			id := w.Submit(jobstest.Call{Method: http.MethodGet}).ID
			w.AwaitTold(id, approvals.Succeeded, approvals.CallbackExhausted)
			settle.Wait(w.TB, w.URL)
			require.Len(t, w.Receiver.Requests(), 1)
			w.RequireWhole(id)
		})
	}
}

func TestE2EReceiverThatCannotBeReachedIsTriedBySchedule(t *testing.T) {
	t.Parallel()
	w := setup(t, func(s *jobstest.Shape) { s.Receiver = "http://" + egresstest.Refusing(t) })
	w.Run()
	id := w.Submit(jobstest.Call{Method: http.MethodGet}).ID
	w.AwaitTold(id, approvals.Succeeded, approvals.CallbackExhausted)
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
	w.Receiver.Answers(func(rw http.ResponseWriter, r *http.Request) {
		http.Redirect(rw, r, w.Upstream.URL()+"/stolen", http.StatusTemporaryRedirect)
	})
	w.Run()
	id := w.Submit(jobstest.Call{Method: http.MethodGet}).ID
	w.AwaitTold(id, approvals.Succeeded, approvals.CallbackExhausted)
	for _, r := range w.Upstream.Requests() {
		require.NotEqual(t, "/stolen", r.Path)
	}
}

func TestE2EDuplicatesOfADeliveryThatIsDoneSendNothing(t *testing.T) {
	t.Parallel()
	w := setup(t)
	w.Run()
	id := w.Submit(jobstest.Call{Method: http.MethodGet}).ID
	x := w.AwaitTold(id, approvals.Succeeded, approvals.CallbackDelivered)
	for range 10 {
		w.Enqueue(approvals.Deliver{TicketID: id, Seq: x.CallbackSeq})
	}
	w.Enqueue(approvals.Deliver{TicketID: id, Seq: 1}, approvals.Deliver{TicketID: id, Seq: 999})
	settle.Wait(w.TB, w.URL)
	require.Len(t, w.Receiver.Requests(), 1)
	require.Equal(t, x.Version, w.Ticket(id).Version, "nothing was recorded either")
}

func TestRunningAttemptIsNotDuplicated(t *testing.T) {
	t.Parallel()
	w := setup(t)
	release := w.Receiver.Hangs()
	w.Run()
	w.Run(jobstest.Sweeping) // another process
	id := w.Submit(jobstest.Call{Method: http.MethodGet}).ID
	jobstest.Receive(t, "the first try", w.Receiver.Got)
	seq := w.Ticket(id).CallbackSeq
	w.Enqueue(approvals.Deliver{TicketID: id, Seq: seq}, approvals.Deliver{TicketID: id, Seq: seq})
	dbtest.Eventually(t, "the other jobs have come and gone", func() bool {
		return w.Number(`SELECT count(*) FROM river_job WHERE kind = 'deliver' AND state IN ('available', 'running')`) == 1
	})
	release()
	w.AwaitTold(id, approvals.Succeeded, approvals.CallbackDelivered)
	settle.Wait(w.TB, w.URL)
	require.Len(t, w.Receiver.Requests(), 1)
	require.Len(t, w.attempts(id), 1)
}

func TestDeliveryJobHandsOnTheRemainingCallbacks(t *testing.T) {
	t.Parallel()
	w := setup(t)
	w.origins(fmt.Sprintf(`{origin: %q, concurrency: 1, timeout: 30s}`, w.Receiver.URL()))
	release := w.Receiver.Hangs()
	var later atomic.Int64
	w.Run(func(c *jobs.Config) {
		c.SweepEvery = time.Hour // it would find what waits, seconds later
		c.Now = func() time.Time { return jobstest.WallClock().Add(time.Duration(later.Load())) }
	})
	first := w.Submit(jobstest.Call{Method: http.MethodGet}).ID
	jobstest.Receive(t, "the first", w.Receiver.Got)
	second := w.Submit(jobstest.Call{Method: http.MethodGet}).ID
	w.AwaitState(second, approvals.Succeeded)
	dbtest.Eventually(t, "the job of the second has found no room", func() bool {
		return w.Number(`SELECT count(*) FROM river_job WHERE kind = 'deliver' AND state = 'completed'`) == 1
	})
	later.Store(int64(time.Minute))
	release()
	for _, id := range []string{first, second} {
		w.AwaitTold(id, approvals.Succeeded, approvals.CallbackDelivered)
	}
}

func TestDeliveryClaimOutlastsItsHeaderPrograms(t *testing.T) {
	t.Parallel()
	w := setup(t)
	w.origins(fmt.Sprintf(`{origin: %q, timeout: 10s, headers: {header: X-Printed, value: "exec:/bin/cat %s"}}`, w.Receiver.URL(), keep(t, "printed")))
	release := w.Receiver.Hangs()
	w.Run()
	id := w.Submit(jobstest.Call{Method: http.MethodGet}).ID
	require.Equal(t, "printed", jobstest.Receive(t, "the attempt", w.Receiver.Got).Header.Get("X-Printed"))
	lease := w.Number(`SELECT ceil(extract(epoch FROM claimed_until - (SELECT attempted_at FROM river_job WHERE kind = 'deliver' AND state = 'running')))::integer
		FROM deliveries WHERE claimed_by IS NOT NULL`)
	require.GreaterOrEqual(t, lease, 10+10+20+10, "the program, the attempt, the record of it, and a margin")
	release()
	w.AwaitTold(id, approvals.Succeeded, approvals.CallbackDelivered)
}

func TestSecondJobDoesNotHurryTheSchedule(t *testing.T) {
	t.Parallel()
	w := setup(t)
	w.Receiver.Status(http.StatusInternalServerError)
	w.Run(func(c *jobs.Config) { c.Schedule = []time.Duration{0, time.Hour, time.Hour, time.Hour} })
	id := w.Submit(jobstest.Call{Method: http.MethodGet}).ID
	x := w.Await(id, "tried once", func(approvals.Ticket) bool { return jobstest.Count(w.Events(id), approvals.EventCallbackFailed) == 1 })
	for range 10 { // as after the death of a worker, or by hand
		w.Enqueue(approvals.Deliver{TicketID: id, Seq: x.CallbackSeq})
	}
	settle.Wait(w.TB, w.URL)
	require.Len(t, w.Receiver.Requests(), 1)
	require.Equal(t, 1, w.Number(`SELECT count(*) FROM river_job WHERE kind = 'deliver' AND state = 'scheduled'`),
		"one series of attempts, not two")
	w.RequireWhole(id)
}
