package jobs_test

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
	"countersign/jobs"
	"countersign/jobs/execute"
	"countersign/test/jobstest"
)

// onRepeat is a held request under late_approval: on_repeat.
var onRepeat = jobstest.Call{Quiet: true, Plan: func(p *approvals.Plan) { p.OnRepeat = true }}

// awaitNoExecuteJobs waits until the workers have finished every execute job.
func (w *world) awaitNoExecuteJobs() {
	w.TB.Helper()
	dbtest.Eventually(w.TB, "the execute jobs have run", func() bool {
		return w.Number(`SELECT count(*) FROM river_job WHERE kind = 'execute' AND state <> 'completed'`) == 0
	})
}

// repeat calls Direct as a waiting request does, until the call is sent.
func (w *world) repeat(r *jobs.Runner, id string) *sink {
	w.TB.Helper()
	s := newSink()
	s.came = make(chan string, 1<<16)
	dbtest.Eventually(w.TB, "the repeated request sends the call", func() bool { return r.Direct(w.TB.Context(), id, s) == nil })
	return s
}

func TestE2EOnRepeatStreamsALargeResponseAfterARestart(t *testing.T) {
	t.Parallel()
	w, download := setup(t), strings.Repeat("0123456789", 300_000)
	w.Upstream.Answers(func(rw http.ResponseWriter, _ *http.Request) { _, _ = io.WriteString(rw, download) })
	first := w.Runner(jobstest.Sweeping)
	require.NoError(t, first.Start(t.Context()))
	id := w.approved(onRepeat).ID
	w.awaitNoExecuteJobs()
	w.Halt(first)
	unstarted, err := w.Store.Unstarted(t.Context(), 0, 10)
	require.NoError(t, err)
	require.Empty(t, unstarted, "the sweep leaves the ticket alone")
	require.Empty(t, w.Upstream.Requests())

	second := w.started(jobstest.Sweeping)
	_, status, body := w.repeat(second, id).seen()
	require.Equal(t, http.StatusOK, status)
	require.True(t, body == download, "the request got %d of %d bytes", len(body), len(download))
	require.ErrorIs(t, second.Direct(t.Context(), id, newSink()), execute.ErrNotDirect)
	require.Equal(t, 1, w.Upstream.CallsOf(id))
	w.RequireEvents(id, approvals.EventCreated, approvals.EventDecided, approvals.EventApproved,
		approvals.EventExecuting, approvals.EventSucceeded)
}

func TestE2EOnRepeatExpiresWithNothingSent(t *testing.T) {
	t.Parallel()
	w := setup(t)
	r := w.started(jobstest.Sweeping)
	id := w.approved(jobstest.Call{Quiet: true, Plan: func(p *approvals.Plan) { p.OnRepeat, p.ExecuteWithin = true, time.Second }}).ID
	left, leave := context.WithCancel(t.Context())
	leave()
	require.ErrorIs(t, r.Direct(left, id, newSink()), execute.ErrNotDirect, "the client has left")
	w.AwaitState(id, approvals.Expired)
	require.Contains(t, w.Ticket(id).Problem.Detail, "not repeated in time")
	require.ErrorIs(t, r.Direct(t.Context(), id, newSink()), execute.ErrNotDirect)
	require.Empty(t, w.Upstream.Requests())
}

func TestE2EOnRepeatIsNotSentIfTheClientLeavesBeforeTheIntent(t *testing.T) {
	t.Parallel()
	w := setup(t, inTwoSteps)
	request, leave := context.WithCancel(t.Context())
	r := w.started(func(c *jobs.Config) {
		c.Fresh = func(context.Context, approvals.Ticket) error { leave(); return nil }
	})
	id := w.approved(onRepeat).ID
	w.awaitNoExecuteJobs()
	require.ErrorIs(t, r.Direct(request, id, newSink()), execute.ErrNotDirect)
	w.awaitNoExecuteJobs()
	require.Empty(t, w.Upstream.Requests())
	w.repeat(r, id)
	require.Equal(t, 1, w.Upstream.CallsOf(id))
}

func TestOnRepeatIsSentByAWorkerForARequestInAnotherProcess(t *testing.T) {
	t.Parallel()
	w := setup(t)
	apiOnly, id := w.Runner(), w.approved(onRepeat).ID
	require.NoError(t, apiOnly.RequestSend(t.Context(), id))
	w.SQL(`UPDATE river_job SET args = jsonb_set(args, '{requested_until}', '"2020-01-01T00:00:00Z"') WHERE args ? 'requested_until'`)
	w.Run()
	w.awaitNoExecuteJobs()
	require.Empty(t, w.Upstream.Requests(), "that request has stopped waiting")

	dbtest.Eventually(t, "a worker sends the call", func() bool {
		require.NoError(t, apiOnly.RequestSend(t.Context(), id))
		return w.Ticket(id).State == approvals.Succeeded
	})
	require.Equal(t, 1, w.Upstream.CallsOf(id))
}

func TestE2EOnRepeatIsNotSentFromTheQueueOfALimit(t *testing.T) {
	t.Parallel()
	w := setup(t, func(s *jobstest.Shape) { s.Swap = []string{"idempotent: false", "concurrency: 1"} })
	release, r := w.Upstream.Hangs(), w.started(jobstest.Sweeping)
	running := w.approved(jobstest.Call{Quiet: true}).ID
	jobstest.Receive(t, "the first call", w.Upstream.Got)
	id := w.approved(onRepeat).ID
	dbtest.Eventually(t, "the call is queued", func() bool {
		require.ErrorIs(t, r.Direct(t.Context(), id, newSink()), execute.ErrNotDirect)
		return w.Number(`SELECT count(*) FROM lane_waiting`) == 1
	})
	behind := w.approved(jobstest.Call{Quiet: true}).ID
	release()
	w.AwaitState(running, approvals.Succeeded)
	w.AwaitState(behind, approvals.Succeeded)
	w.awaitNoExecuteJobs()
	require.Zero(t, w.Upstream.CallsOf(id))
	w.repeat(r, id)
	require.Equal(t, 1, w.Upstream.CallsOf(id))
}

func TestE2EOnRepeatTellsOnlyARequesterWhoHasStoppedWaiting(t *testing.T) {
	t.Parallel()
	w, space := setup(t), jobstest.NewWorkspace(t)
	waiting, late := onRepeat, onRepeat
	waiting.Behalf, late.Behalf = "gil", "fay"
	r := w.Runner(w.WithSlack(space.Client()))
	w.StartRunner(r)
	w.repeat(r, w.approved(waiting).ID)
	w.approved(late)
	w.approved(onRepeat)
	for _, user := range []string{"U0FAY", "U0DORA"} { // dora owns the caller, and is told if the call names no person
		dbtest.Eventually(t, "the notice for "+user, func() bool { return len(space.Direct(user)) > 0 })
		require.Len(t, space.Direct(user), 1)
		require.Contains(t, space.Direct(user)[0].Text, "Run the same command again before")
	}
	for _, m := range space.Direct("U0GIL") {
		require.NotContains(t, m.Text, "Run the same command again")
	}
}
