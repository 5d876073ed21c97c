package jobs_test

import (
	"net/http"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"countersign/approvals"
	"countersign/db/dbtest"
	"countersign/internal/testtools/settle"
	"countersign/jobs"
)

// One ticket is approved long before its time, and one needs no approval.
func TestE2EScheduledCallIsSentAtItsTime(t *testing.T) {
	t.Parallel()
	for name, method := range map[string]string{"approved": "DELETE", "allowed": http.MethodGet} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			w := setupWithClock(t)
			w.run(sweeping) // a sweeper in a hurry does not send it early either
			x := w.submit(call{method: method, after: time.Hour})
			if method == "DELETE" {
				x = w.decide(x.ID, "ana", approvals.Approve)
			}
			require.Equal(t, approvals.Approved, x.State)
			require.True(t, x.WakeAt.Equal(x.NotBefore), "the alarm rings at %s, not at %s", x.NotBefore, x.WakeAt)
			w.skipTo(x.NotBefore.Add(-time.Second))
			done := w.awaitTold(x.ID, approvals.Succeeded, approvals.CallbackDelivered)
			require.False(t, done.ExecutionStartedAt.Before(x.NotBefore), "it went out early: %s before %s", done.ExecutionStartedAt, x.NotBefore)
			events := w.requireWhole(x.ID)
			require.Equal(t, 1, count(events, approvals.EventReleased))
			require.Equal(t, 1, count(events, approvals.EventClaimed))
			require.Equal(t, 1, w.upstream.callsOf(x.ID))
		})
	}
}

func TestE2EScheduledCallApprovedLateIsSentAtOnce(t *testing.T) {
	t.Parallel()
	w := setup(t)
	w.run()
	x := w.submit(call{after: 100 * time.Millisecond})
	dbtest.Eventually(t, "its hour is over", func() bool {
		return w.number(`SELECT count(*) WHERE clock_timestamp() > $1::timestamptz`, x.NotBefore) == 1
	})
	w.decide(x.ID, "ana", approvals.Approve)
	w.awaitTold(x.ID, approvals.Succeeded, approvals.CallbackDelivered)
	require.Zero(t, count(w.requireWhole(x.ID), approvals.EventReleased), "it was never held back")
}

func TestE2EScheduledCallCanBeCancelledUntilItsTime(t *testing.T) {
	t.Parallel()
	w := setup(t)
	w.run(sweeping)
	x := w.approved(call{after: 700 * time.Millisecond})
	w.cancel(x.ID)
	w.awaitTold(x.ID, approvals.Cancelled, approvals.CallbackDelivered)
	w.enqueue(approvals.ReleaseAt{TicketID: x.ID}, approvals.Execute{TicketID: x.ID}) // late jobs do nothing
	dbtest.Eventually(t, "its hour is over", func() bool {
		return w.number(`SELECT count(*) WHERE clock_timestamp() > $1::timestamptz + interval '500 ms'`, x.NotBefore) == 1
	})
	settle.Wait(w.tb, w.url)
	require.Empty(t, w.upstream.requests())
	w.requireEvents(x.ID, approvals.EventCreated, approvals.EventDecided, approvals.EventApproved,
		approvals.EventCancelled, approvals.EventCallbackDelivered)
}

func TestUnsentScheduledCallExpires(t *testing.T) {
	t.Parallel()
	w := setupWithClock(t)
	x := w.submit(call{after: time.Hour, plan: func(p *approvals.Plan) { p.ExecuteWithin = 200 * time.Millisecond }})
	x = w.decide(x.ID, "ana", approvals.Approve)
	require.Equal(t, x.NotBefore.Add(x.Plan.ExecuteWithin), x.ExecuteBy, "counted from its hour")
	w.skipTo(x.ExecuteBy)
	w.run()
	x = w.awaitTold(x.ID, approvals.Expired, approvals.CallbackDelivered)
	require.Equal(t, "approval_stale", x.Problem.Code)
	require.Empty(t, w.upstream.requests())
	w.requireWhole(x.ID)
}

// No process is running and no job is left when the time comes.
func TestE2EScheduledCallOutlivesEveryProcess(t *testing.T) {
	t.Parallel()
	w := setupWithClock(t)
	first := w.runner()
	require.NoError(t, first.Start(t.Context()))
	x := w.approved(call{after: time.Hour})
	w.halt(first)
	w.sql(`DELETE FROM river_job`)
	w.skipTo(x.NotBefore)
	require.Equal(t, approvals.Approved, w.ticket(x.ID).State)
	w.run(func(c *jobs.Config) { c.OverdueGrace, c.UnstartedGrace = time.Hour, time.Hour }) // the timer scheduler finds it, not the sweep
	w.awaitTold(x.ID, approvals.Succeeded, approvals.CallbackDelivered)
	require.Equal(t, 1, w.upstream.callsOf(x.ID))
	require.Equal(t, 1, count(w.requireWhole(x.ID), approvals.EventReleased))
}

func TestE2EScheduledCallIsCheckedAgainstThePolicyAtItsTime(t *testing.T) {
	t.Parallel()
	w := setupWithClock(t)
	w.run()
	id := w.approved(call{after: time.Hour}).ID
	w.reload(quorumOfTwo)
	settle.Wait(w.tb, w.url)
	w.skipTo(w.ticket(id).NotBefore)
	w.awaitTightened(id)
	require.Empty(t, w.upstream.requests())
	w.decide(id, "bo", approvals.Approve)
	w.decide(id, "chen", approvals.Approve)
	w.awaitTold(id, approvals.Succeeded, approvals.CallbackDelivered)
	require.Equal(t, 1, w.upstream.callsOf(id))
	w.requireWhole(id)
}
