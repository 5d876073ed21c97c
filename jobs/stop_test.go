package jobs_test

import (
	"context"
	"net/http"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"countersign/approvals"
	"countersign/db/dbtest"
	"countersign/jobs"
	"countersign/test/jobstest"
)

func TestE2EStopWaitsForARunningCall(t *testing.T) {
	t.Parallel()
	w := setup(t)
	release := w.Upstream.Hangs()
	r := w.Runner()
	require.NoError(t, r.Start(t.Context()))
	id := w.approved(jobstest.Call{}).ID
	jobstest.Receive(t, "the call", w.Upstream.Got)

	stopped := make(chan struct{})
	go func() {
		defer close(stopped)
		w.Halt(r)
	}()
	// It starts no new call while it waits for the running one.
	dbtest.Eventually(t, "no queue is worked any more", func() bool {
		probe := w.Number(`SELECT count(*) FROM river_job WHERE kind = 'expire' AND state = 'available'`)
		w.Enqueue(approvals.ExpireAt{TicketID: missing})
		return probe > 20
	})
	require.Equal(t, approvals.Executing, w.Ticket(id).State)
	release()
	jobstest.Receive(t, "the end of Stop", stopped)
	require.Equal(t, approvals.Succeeded, w.Ticket(id).State)
	require.Zero(t, w.Number(`SELECT count(*) FROM workers`), "a worker that has stopped is forgotten")

	w.Run() // the callback is for the next process
	w.AwaitTold(id, approvals.Succeeded, approvals.CallbackDelivered)
	require.Equal(t, 1, w.Upstream.CallsOf(id))
	w.RequireEvents(id, approvals.EventCreated, approvals.EventDecided, approvals.EventApproved,
		approvals.EventExecuting, approvals.EventSucceeded, approvals.EventCallbackDelivered)
}

func TestForcedStopRecordsUnknownAndDoesNotResend(t *testing.T) {
	t.Parallel()
	w := setup(t)
	w.Upstream.Hangs()
	r := w.Runner()
	require.NoError(t, r.Start(t.Context()))
	id := w.approved(jobstest.Call{}).ID
	jobstest.Receive(t, "the call", w.Upstream.Got)

	ctx, cancel := context.WithTimeout(t.Context(), 200*time.Millisecond)
	defer cancel()
	require.ErrorIs(t, r.Stop(ctx), context.DeadlineExceeded, "an end that is not in good order is said")
	x := w.Ticket(id)
	require.Equal(t, approvals.OutcomeUnknown, x.State)
	require.Equal(t, "no_answer", x.Problem.Code)

	w.Upstream.Status(http.StatusOK)
	w.Run(jobstest.Sweeping, shortLease)
	w.Enqueue(approvals.Execute{TicketID: id})
	w.AwaitTold(id, approvals.OutcomeUnknown, approvals.CallbackDelivered)
	w.awaitNoExecuteJobs()
	require.Equal(t, 1, w.Upstream.CallsOf(id))
	w.RequireEvents(id, approvals.EventCreated, approvals.EventDecided, approvals.EventApproved,
		approvals.EventExecuting, approvals.EventOutcomeUnknown, approvals.EventCallbackDelivered)
}

func TestE2EForcedStopLeavesTheCallbackToTheNextProcess(t *testing.T) {
	t.Parallel()
	w := setup(t)
	w.Receiver.Hangs()
	r := w.Runner()
	require.NoError(t, r.Start(t.Context()))
	id := w.Submit(jobstest.Call{Method: http.MethodPatch}).ID
	jobstest.Receive(t, "the callback", w.Receiver.Got)
	ctx, cancel := context.WithTimeout(t.Context(), 200*time.Millisecond)
	defer cancel()
	require.ErrorIs(t, r.Stop(ctx), context.DeadlineExceeded)
	require.Equal(t, approvals.CallbackPending, w.Ticket(id).CallbackState)

	w.Receiver.Status(http.StatusOK)
	w.Run()
	w.AwaitTold(id, approvals.Denied, approvals.CallbackDelivered)
	requireSameMessage(t, w.Receiver.Requests())
	require.Len(t, w.Receiver.Requests(), 2)
	require.Len(t, w.attempts(id), 1, "what we cut off ourselves is not charged to the receiver")
}

func TestE2EStopDuringAnIdempotentCallLetsTheNextProcessMakeItAgain(t *testing.T) {
	t.Parallel()
	w := setup(t, func(s *jobstest.Shape) { s.Idempotent = true })
	w.Upstream.Hangs()
	r := w.Runner()
	require.NoError(t, r.Start(t.Context()))
	id := w.approved(jobstest.Call{}).ID
	jobstest.Receive(t, "the call", w.Upstream.Got)
	ctx, cancel := context.WithTimeout(t.Context(), 200*time.Millisecond)
	defer cancel()
	require.ErrorIs(t, r.Stop(ctx), context.DeadlineExceeded)
	w.Upstream.Status(http.StatusOK)
	w.Run()
	w.AwaitTold(id, approvals.Succeeded, approvals.CallbackDelivered)
	require.Equal(t, 2, w.Upstream.CallsOf(id), "both with the ticket's id as their key")
	w.RequireWhole(id)
}

func TestRunnerGoesOnWhenTheContextOfItsStartEnds(t *testing.T) {
	t.Parallel()
	w := setup(t)
	r := w.Runner()
	ctx, cancel := context.WithCancel(t.Context())
	require.NoError(t, r.Start(ctx))
	cancel()
	id := w.Submit(jobstest.Call{Method: http.MethodGet}).ID
	w.AwaitTold(id, approvals.Succeeded, approvals.CallbackDelivered)
	w.Halt(r)
	w.Halt(r) // a second time is no error
}

// The frozen process has a lock on an endpoint.
func TestE2EStartDoesNotWaitForAFrozenProcess(t *testing.T) {
	t.Parallel()
	w := setup(t)
	w.Run()
	tx := dbtest.Hold(t, w.Pool, `SELECT FROM callback_endpoints FOR UPDATE`)
	w.second()
	require.NoError(t, tx.Rollback(t.Context()))
}

func TestE2EStartFailsWithoutItsDatabase(t *testing.T) {
	t.Parallel()
	w := setup(t)
	var c jobs.Config
	r := w.Runner(func(x *jobs.Config) { c = *x })
	c.Pool.Close()
	require.Error(t, r.Start(t.Context()))
	w.Halt(r)
}
