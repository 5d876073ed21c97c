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
)

// onRepeat is a held request under late_approval: on_repeat.
var onRepeat = call{quiet: true, plan: func(p *approvals.Plan) { p.OnRepeat = true }}

// awaitNoExecuteJobs waits until the workers have finished every execute job.
func (w *world) awaitNoExecuteJobs() {
	w.tb.Helper()
	dbtest.Eventually(w.tb, "the execute jobs have run", func() bool {
		return w.number(`SELECT count(*) FROM river_job WHERE kind = 'execute' AND state <> 'completed'`) == 0
	})
}

// repeat calls Direct as a waiting request does, until the call is sent.
func (w *world) repeat(r *jobs.Runner, id string) *sink {
	w.tb.Helper()
	s := newSink()
	s.came = make(chan string, 1<<16)
	dbtest.Eventually(w.tb, "the repeated request sends the call", func() bool { return r.Direct(w.tb.Context(), id, s) == nil })
	return s
}

func TestE2EOnRepeatStreamsALargeResponseAfterARestart(t *testing.T) {
	t.Parallel()
	w, download := setup(t), strings.Repeat("0123456789", 300_000)
	w.upstream.answers(func(rw http.ResponseWriter, _ *http.Request) { _, _ = io.WriteString(rw, download) })
	first := w.runner(sweeping)
	require.NoError(t, first.Start(t.Context()))
	id := w.approved(onRepeat).ID
	w.awaitNoExecuteJobs()
	w.halt(first)
	unstarted, err := w.store.Unstarted(t.Context(), 0, 10)
	require.NoError(t, err)
	require.Empty(t, unstarted, "the sweep leaves the ticket alone")
	require.Empty(t, w.upstream.requests())

	second := w.started(sweeping)
	_, status, body := w.repeat(second, id).seen()
	require.Equal(t, http.StatusOK, status)
	require.True(t, body == download, "the request got %d of %d bytes", len(body), len(download))
	require.ErrorIs(t, second.Direct(t.Context(), id, newSink()), jobs.ErrNotDirect)
	require.Equal(t, 1, w.upstream.callsOf(id))
	w.requireEvents(id, approvals.EventCreated, approvals.EventDecided, approvals.EventApproved,
		approvals.EventClaimed, approvals.EventExecuting, approvals.EventSucceeded)
}

func TestE2EOnRepeatExpiresWithNothingSent(t *testing.T) {
	t.Parallel()
	w := setup(t)
	r := w.started(sweeping)
	id := w.approved(call{quiet: true, plan: func(p *approvals.Plan) { p.OnRepeat, p.ExecuteWithin = true, time.Second }}).ID
	left, leave := context.WithCancel(t.Context())
	leave()
	require.ErrorIs(t, r.Direct(left, id, newSink()), jobs.ErrNotDirect, "the client has left")
	w.awaitState(id, approvals.Expired)
	require.Contains(t, w.ticket(id).Problem.Detail, "not repeated in time")
	require.ErrorIs(t, r.Direct(t.Context(), id, newSink()), jobs.ErrNotDirect)
	require.Empty(t, w.upstream.requests())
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
	require.ErrorIs(t, r.Direct(request, id, newSink()), jobs.ErrNotDirect)
	w.awaitNoExecuteJobs()
	require.Empty(t, w.upstream.requests())
	w.repeat(r, id)
	require.Equal(t, 1, w.upstream.callsOf(id))
}

func TestOnRepeatIsSentByAWorkerForARequestInAnotherProcess(t *testing.T) {
	t.Parallel()
	w := setup(t)
	apiOnly, id := w.runner(), w.approved(onRepeat).ID
	require.NoError(t, apiOnly.RequestSend(t.Context(), id))
	w.sql(`UPDATE river_job SET args = jsonb_set(args, '{requested_until}', '"2020-01-01T00:00:00Z"') WHERE args ? 'requested_until'`)
	w.run()
	w.awaitNoExecuteJobs()
	require.Empty(t, w.upstream.requests(), "that request has stopped waiting")

	dbtest.Eventually(t, "a worker sends the call", func() bool {
		require.NoError(t, apiOnly.RequestSend(t.Context(), id))
		return w.ticket(id).State == approvals.Succeeded
	})
	require.Equal(t, 1, w.upstream.callsOf(id))
}

func TestE2EOnRepeatIsNotSentFromTheQueueOfALimit(t *testing.T) {
	t.Parallel()
	w := setup(t, func(s *shape) { s.swap = []string{"idempotent: false", "concurrency: 1"} })
	release, r := w.upstream.hangs(), w.started(sweeping)
	running := w.approved(call{quiet: true}).ID
	receive(t, "the first call", w.upstream.got)
	id := w.approved(onRepeat).ID
	dbtest.Eventually(t, "the call is queued", func() bool {
		require.ErrorIs(t, r.Direct(t.Context(), id, newSink()), jobs.ErrNotDirect)
		return w.number(`SELECT count(*) FROM lane_waiting`) == 1
	})
	behind := w.approved(call{quiet: true}).ID
	release()
	w.awaitState(running, approvals.Succeeded)
	w.awaitState(behind, approvals.Succeeded)
	w.awaitNoExecuteJobs()
	require.Zero(t, w.upstream.callsOf(id))
	w.repeat(r, id)
	require.Equal(t, 1, w.upstream.callsOf(id))
}

func TestE2EOnRepeatTellsOnlyARequesterWhoHasStoppedWaiting(t *testing.T) {
	t.Parallel()
	w, space := setup(t), newWorkspace(t)
	waiting, late := onRepeat, onRepeat
	waiting.behalf, late.behalf = "gil", "fay"
	r := w.runner(w.withSlack(space.client()))
	w.startRunner(r)
	w.repeat(r, w.approved(waiting).ID)
	w.approved(late)
	w.approved(onRepeat)
	for _, user := range []string{"U0FAY", "U0DORA"} { // dora owns the caller, and is told if the call names no person
		dbtest.Eventually(t, "the notice for "+user, func() bool { return len(space.direct(user)) > 0 })
		require.Len(t, space.direct(user), 1)
		require.Contains(t, space.direct(user)[0].Text, "Run the same command again before")
	}
	for _, m := range space.direct("U0GIL") {
		require.NotContains(t, m.Text, "Run the same command again")
	}
}
