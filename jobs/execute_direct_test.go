package jobs_test

import (
	"bytes"
	"context"
	"errors"
	"io"
	"net/http"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"countersign/approvals"
	"countersign/db/dbtest"
	"countersign/db/tickets"
	"countersign/jobs"
	"countersign/jobs/execute"
	"countersign/test/jobstest"
)

// sink records a streamed response.
type sink struct {
	came chan string // every piece of the body

	mu      sync.Mutex
	heads   int
	status  int
	headers []approvals.Header
	length  int64
	body    bytes.Buffer
	refuses bool // every write fails
}

func newSink() *sink { return &sink{came: make(chan string, 1000)} }

// Head implements accesscall.Sink.
func (s *sink) Head(status int, headers []approvals.Header, length int64) io.Writer {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.heads++
	s.status, s.headers, s.length = status, headers, length
	return s
}

func (s *sink) Write(b []byte) (int, error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.refuses {
		return 0, errors.New("the client is gone")
	}
	s.came <- string(b)
	return s.body.Write(b)
}

func (s *sink) seen() (heads, status int, body string) {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.heads, s.status, s.body.String()
}

// started starts a runner that is stopped at the end of the test.
func (w *world) started(change ...func(*jobs.Config)) *jobs.Runner {
	w.TB.Helper()
	r := w.Runner(change...)
	require.NoError(w.TB, r.Start(w.TB.Context()))
	w.TB.Cleanup(func() { w.Halt(r) })
	return r
}

// outright is an allowed direct call.
var outright = jobstest.Call{Method: http.MethodGet, Direct: true}

func (w *world) result(id string) approvals.Result {
	w.TB.Helper()
	got, err := w.Store.Result(w.TB.Context(), tickets.Ref{ID: id})
	require.NoError(w.TB, err)
	return got
}

func TestDirectCallStreamsAndRecordsTheResponse(t *testing.T) {
	t.Parallel()
	w := setup(t)
	rest := make(chan struct{})
	first := strings.Repeat("a", 4000) + " " // what could be the beginning of a credential is held back
	w.Upstream.Answers(func(rw http.ResponseWriter, r *http.Request) {
		rw.Header().Set("Content-Type", "text/plain")
		rw.WriteHeader(http.StatusNonAuthoritativeInfo)
		_, _ = io.WriteString(rw, first)
		_ = http.NewResponseController(rw).Flush()
		select {
		case <-rest:
		case <-r.Context().Done():
		}
		_, _ = io.WriteString(rw, "second")
	})
	r := w.started()
	id, s := w.Submit(outright).ID, newSink()
	made := make(chan error, 1)
	go func() { made <- r.Direct(t.Context(), id, s) }()
	require.NotEmpty(t, jobstest.Receive(t, "the beginning of the answer", s.came))
	require.Equal(t, approvals.Executing, w.Ticket(id).State, "the upstream has not said everything")
	close(rest)
	require.NoError(t, jobstest.Receive(t, "the end of the call", made))

	heads, status, body := s.seen()
	require.Equal(t, []any{1, 203, first + "second"}, []any{heads, status, body})
	require.Contains(t, s.headers, approvals.Header{Name: "Content-Type", Value: "text/plain"})
	got := w.result(id)
	require.Equal(t, first+"second", string(got.Body))
	require.Equal(t, 203, got.Status)
	require.Equal(t, approvals.Succeeded, w.Ticket(id).State, "it is recorded when Direct returns")
	require.Zero(t, w.Number(`SELECT count(*) FROM river_job WHERE kind = 'execute'`), "no job was needed")
	w.AwaitTold(id, approvals.Succeeded, approvals.CallbackDelivered)
	require.Equal(t, 1, w.Upstream.CallsOf(id))
	w.RequireEvents(id, approvals.EventCreated, approvals.EventApproved, approvals.EventExecuting,
		approvals.EventSucceeded, approvals.EventCallbackDelivered)
}

func TestDirectCallIsRecordedAfterTheClientLeaves(t *testing.T) {
	t.Parallel()
	w := setup(t)
	release := w.Upstream.Hangs()
	r := w.started()
	id, s := w.Submit(outright).ID, newSink()
	s.refuses = true
	ctx, leave := context.WithCancel(t.Context())
	made := make(chan error, 1)
	go func() { made <- r.Direct(ctx, id, s) }()
	jobstest.Receive(t, "the call", w.Upstream.Got)
	leave()
	release()
	require.ErrorIs(t, jobstest.Receive(t, "the end of the call", made), execute.ErrIncomplete)
	require.Equal(t, approvals.Succeeded, w.Ticket(id).State)
	require.Equal(t, `{"ok":"late"}`, string(w.result(id).Body))
	w.AwaitTold(id, approvals.Succeeded, approvals.CallbackDelivered)
	w.RequireWhole(id)
}

func TestE2EDirectCallToAnUnreachableUpstreamFails(t *testing.T) {
	t.Parallel()
	w := setup(t)
	w.Reload(func(s *jobstest.Shape) { s.Upstream = "http://127.0.0.1:" + refusingPort(t) })
	r := w.started()
	id, s := w.Submit(outright).ID, newSink()
	require.NoError(t, r.Direct(t.Context(), id, s))
	heads, _, _ := s.seen()
	require.Zero(t, heads)
	x := w.Ticket(id)
	require.Equal(t, approvals.Failed, x.State)
	require.Equal(t, "upstream_unreachable", x.Problem.Code)
	w.RequireWhole(id)
}

func TestCallThatCannotBeMadeDirectlyIsLeftToOthers(t *testing.T) {
	t.Parallel()
	w := setup(t)
	stopped := w.Runner()
	require.ErrorIs(t, stopped.Direct(t.Context(), w.Submit(jobstest.Call{}).ID, newSink()), execute.ErrNotDirect, "of a runner that was not started")
	early := w.Submit(outright)
	require.ErrorIs(t, stopped.Direct(t.Context(), early.ID, newSink()), execute.ErrNotDirect)
	require.NotZero(t, w.Number(`SELECT count(*) FROM river_job WHERE kind = 'execute' AND args->>'ticket_id' = $1`, early.ID), "it has a job now")

	r := w.started()
	require.ErrorIs(t, r.Direct(t.Context(), missing, newSink()), execute.ErrNotDirect)
	pending := w.Submit(jobstest.Call{})
	require.ErrorIs(t, r.Direct(t.Context(), pending.ID, newSink()), execute.ErrNotDirect)
	require.Equal(t, approvals.Pending, w.Ticket(pending.ID).State)

	release := w.Upstream.Hangs()
	busy := w.Submit(jobstest.Call{Method: http.MethodGet})
	dbtest.Eventually(t, "a job is at the call", func() bool { return w.Upstream.CallsOf(busy.ID) == 1 })
	require.ErrorIs(t, r.Direct(t.Context(), busy.ID, newSink()), execute.ErrNotDirect, "this process has it")
	release()
	w.AwaitTold(busy.ID, approvals.Succeeded, approvals.CallbackDelivered)
	w.AwaitTold(early.ID, approvals.Succeeded, approvals.CallbackDelivered)
	w.awaitNoExecuteJobs()
	require.Equal(t, 1, w.Upstream.CallsOf(busy.ID))
	require.Equal(t, 1, w.Upstream.CallsOf(early.ID))
}

func TestConcurrentDirectCallsSendOnce(t *testing.T) {
	t.Parallel()
	w := setup(t)
	one := w.started()
	pool := dbtest.PoolOf(t, w.URL)
	other := w.started(func(c *jobs.Config) { c.Pool, c.Store = pool, dbtest.Store(t, pool, w.Outbox) })
	id := w.Submit(outright).ID
	var calls sync.WaitGroup
	got := make(chan error, 8)
	for i := range 8 {
		calls.Go(func() { got <- []*jobs.Runner{one, other}[i%2].Direct(t.Context(), id, newSink()) })
	}
	calls.Wait()
	close(got)
	made := 0
	for err := range got {
		if err == nil {
			made++
			continue
		}
		require.ErrorIs(t, err, execute.ErrNotDirect)
	}
	require.Equal(t, 1, made)
	w.awaitNoExecuteJobs()
	require.Equal(t, 1, w.Upstream.CallsOf(id))
	require.Equal(t, 1, jobstest.Count(w.RequireWhole(id), approvals.EventExecuting))
}

func TestStopDrainsDirectCallsAndRefusesNewOnes(t *testing.T) {
	t.Parallel()
	w := setup(t)
	release := w.Upstream.Hangs()
	r := w.Runner()
	require.NoError(t, r.Start(t.Context()))
	id := w.Submit(outright).ID
	made := make(chan error, 1)
	go func() { made <- r.Direct(t.Context(), id, newSink()) }()
	jobstest.Receive(t, "the call", w.Upstream.Got)
	stopped := make(chan struct{})
	go func() {
		defer close(stopped)
		w.Halt(r)
	}()
	dbtest.Eventually(t, "no other is taken", func() bool {
		return errors.Is(r.Direct(t.Context(), missing, newSink()), execute.ErrNotDirect)
	})
	require.Equal(t, approvals.Executing, w.Ticket(id).State)
	release()
	jobstest.Receive(t, "the end of Stop", stopped)
	require.NoError(t, jobstest.Receive(t, "the end of the call", made))
	require.Equal(t, approvals.Succeeded, w.Ticket(id).State)
}

func TestForcedStopRecordsADirectCallAsUnknown(t *testing.T) {
	t.Parallel()
	w := setup(t)
	w.Upstream.Hangs()
	r := w.Runner()
	require.NoError(t, r.Start(t.Context()))
	id := w.Submit(outright).ID
	made := make(chan error, 1)
	go func() { made <- r.Direct(t.Context(), id, newSink()) }()
	jobstest.Receive(t, "the call", w.Upstream.Got)
	ctx, cancel := context.WithTimeout(t.Context(), 200*time.Millisecond)
	defer cancel()
	require.ErrorIs(t, r.Stop(ctx), context.DeadlineExceeded, "an end that is not in good order is said")
	require.NoError(t, jobstest.Receive(t, "the end of the call", made))
	x := w.Ticket(id)
	require.Equal(t, approvals.OutcomeUnknown, x.State)
	require.Equal(t, "no_answer", x.Problem.Code)
}

func TestSweepFindsAnUnsentDirectCall(t *testing.T) {
	t.Parallel()
	w := setup(t)
	id := w.Submit(outright).ID
	require.Zero(t, w.Number(`SELECT count(*) FROM river_job WHERE kind = 'execute'`))
	w.Run(jobstest.Sweeping)
	w.AwaitTold(id, approvals.Succeeded, approvals.CallbackDelivered)
	require.Equal(t, 1, w.Upstream.CallsOf(id))
}
