package jobs_test

import (
	"net/http"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"countersign/approvals"
	"countersign/db/dbtest"
	"countersign/jobs"
	"countersign/test/jobstest"
	"countersign/test/settle"
)

// One ticket is approved long before its time, and one needs no approval.
func TestE2EScheduledCallIsSentAtItsTime(t *testing.T) {
	t.Parallel()
	for name, method := range map[string]string{"approved": "DELETE", "allowed": http.MethodGet} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			w := setupWithClock(t)
			w.Run(jobstest.Sweeping) // a sweeper in a hurry does not send it early either
			x := w.Submit(jobstest.Call{Method: method, After: time.Hour})
			if method == "DELETE" {
				x = w.Decide(x.ID, "ana", approvals.Approve)
			}
			require.Equal(t, approvals.Approved, x.State)
			require.True(t, x.WakeAt.Equal(x.NotBefore), "the alarm rings at %s, not at %s", x.NotBefore, x.WakeAt)
			w.SkipTo(x.NotBefore.Add(-time.Second))
			done := w.AwaitTold(x.ID, approvals.Succeeded, approvals.CallbackDelivered)
			require.False(t, done.ExecutionStartedAt.Before(x.NotBefore), "it went out early: %s before %s", done.ExecutionStartedAt, x.NotBefore)
			events := w.RequireWhole(x.ID)
			require.Equal(t, 1, jobstest.Count(events, approvals.EventReleased))
			require.Equal(t, 1, jobstest.Claims(events))
			require.Equal(t, 1, w.Upstream.CallsOf(x.ID))
		})
	}
}

func TestE2EScheduledCallApprovedLateIsSentAtOnce(t *testing.T) {
	t.Parallel()
	w := setup(t)
	w.Run()
	x := w.Submit(jobstest.Call{After: 100 * time.Millisecond})
	dbtest.Eventually(t, "its hour is over", func() bool {
		return w.Number(`SELECT count(*) WHERE clock_timestamp() > $1::timestamptz`, x.NotBefore) == 1
	})
	w.Decide(x.ID, "ana", approvals.Approve)
	w.AwaitTold(x.ID, approvals.Succeeded, approvals.CallbackDelivered)
	require.Zero(t, jobstest.Count(w.RequireWhole(x.ID), approvals.EventReleased), "it was never held back")
}

func TestE2EScheduledCallCanBeCancelledUntilItsTime(t *testing.T) {
	t.Parallel()
	w := setup(t)
	w.Run(jobstest.Sweeping)
	x := w.approved(jobstest.Call{After: 700 * time.Millisecond})
	w.Cancel(x.ID)
	w.AwaitTold(x.ID, approvals.Cancelled, approvals.CallbackDelivered)
	w.Enqueue(approvals.ReleaseAt{TicketID: x.ID}, approvals.Execute{TicketID: x.ID}) // late jobs do nothing
	dbtest.Eventually(t, "its hour is over", func() bool {
		return w.Number(`SELECT count(*) WHERE clock_timestamp() > $1::timestamptz + interval '500 ms'`, x.NotBefore) == 1
	})
	settle.Wait(w.TB, w.URL)
	require.Empty(t, w.Upstream.Requests())
	w.RequireEvents(x.ID, approvals.EventCreated, approvals.EventDecided, approvals.EventApproved,
		approvals.EventCancelled, approvals.EventCallbackDelivered)
}

func TestUnsentScheduledCallExpires(t *testing.T) {
	t.Parallel()
	w := setupWithClock(t)
	x := w.Submit(jobstest.Call{After: time.Hour, Plan: func(p *approvals.Plan) { p.ExecuteWithin = 200 * time.Millisecond }})
	x = w.Decide(x.ID, "ana", approvals.Approve)
	require.Equal(t, x.NotBefore.Add(x.Plan.ExecuteWithin), x.ExecuteBy, "counted from its hour")
	w.SkipTo(x.ExecuteBy)
	w.Run()
	x = w.AwaitTold(x.ID, approvals.Expired, approvals.CallbackDelivered)
	require.Equal(t, "approval_stale", x.Problem.Code)
	require.Empty(t, w.Upstream.Requests())
	w.RequireWhole(x.ID)
}

// No process is running and no job is left when the time comes.
func TestE2EScheduledCallOutlivesEveryProcess(t *testing.T) {
	t.Parallel()
	w := setupWithClock(t)
	first := w.Runner()
	require.NoError(t, first.Start(t.Context()))
	x := w.approved(jobstest.Call{After: time.Hour})
	w.Halt(first)
	w.SQL(`DELETE FROM river_job`)
	w.SkipTo(x.NotBefore)
	require.Equal(t, approvals.Approved, w.Ticket(x.ID).State)
	w.Run(func(c *jobs.Config) { c.OverdueGrace, c.UnstartedGrace = time.Hour, time.Hour }) // the timer scheduler finds it, not the sweep
	w.AwaitTold(x.ID, approvals.Succeeded, approvals.CallbackDelivered)
	require.Equal(t, 1, w.Upstream.CallsOf(x.ID))
	require.Equal(t, 1, jobstest.Count(w.RequireWhole(x.ID), approvals.EventReleased))
}

func TestE2EScheduledCallIsCheckedAgainstThePolicyAtItsTime(t *testing.T) {
	t.Parallel()
	w := setupWithClock(t)
	w.Run()
	id := w.approved(jobstest.Call{After: time.Hour}).ID
	w.Reload(quorumOfTwo)
	settle.Wait(w.TB, w.URL)
	w.SkipTo(w.Ticket(id).NotBefore)
	w.awaitTightened(id)
	require.Empty(t, w.Upstream.Requests())
	w.Decide(id, "chen", approvals.Approve)
	w.AwaitTold(id, approvals.Succeeded, approvals.CallbackDelivered)
	require.Equal(t, 1, w.Upstream.CallsOf(id))
	w.RequireWhole(id)
}
