package jobs_test

import (
	"context"
	"fmt"
	"io"
	"log/slog"
	"net/http"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgxpool"
	"github.com/stretchr/testify/require"

	"countersign/approvals"
	"countersign/db/dbtest"
	"countersign/db/execution"
	"countersign/jobs"
	"countersign/jobs/execute"
	"countersign/test/jobstest"
)

// bounded gives the upstream of a shape further fields.
func bounded(fields string) func(*jobstest.Shape) {
	return func(s *jobstest.Shape) { s.Swap = append(s.Swap, ", idempotent: ", ", "+fields+", idempotent: ") }
}

// beside adds an upstream that every caller may use.
func beside(name, url string) func(*jobstest.Shape) {
	return func(s *jobstest.Shape) {
		s.Swap = append(
			s.Swap, "upstreams: [billing]", "upstreams: [billing, "+name+"]",
			"\nrules:", "\n  - {name: "+name+", base_url: \""+url+"\"}\nrules:\n  - {name: all-of-"+name+", match: {upstream: "+name+"}, action: allow}")
	}
}

// withCaller adds a caller.
func withCaller(name string) func(*jobstest.Shape) {
	return func(s *jobstest.Shape) {
		s.Swap = append(s.Swap, "\npeople:", "\n  - {name: "+name+", key_sha256: "+strings.Repeat("cd", 32)+", owners: [dora], upstreams: [billing]}\npeople:")
	}
}

// crowd responds on demand, and counts concurrent requests.
type crowd struct {
	mu        sync.Mutex
	now, most int
	order     []string // tickets, as they came
	gates     map[string]chan struct{}
	open      bool
}

// gather makes a server block every request until let.
func gather(s *jobstest.Server) *crowd {
	c := &crowd{gates: make(map[string]chan struct{})}
	s.Answers(func(rw http.ResponseWriter, r *http.Request) {
		gate := c.enter(r.Header.Get("Idempotency-Key"))
		select {
		case <-gate:
			c.leave()
			_, _ = io.WriteString(rw, "done")
		case <-r.Context().Done():
			c.leave()
		case <-s.Closing:
			c.leave()
		}
	})
	return c
}

func (c *crowd) enter(id string) chan struct{} {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.now++
	c.most = max(c.most, c.now)
	c.order = append(c.order, id)
	gate := make(chan struct{})
	if c.open {
		close(gate)
	}
	c.gates[id] = gate
	return gate
}

func (c *crowd) leave() {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.now--
}

// let releases one request, or with "" all requests from now on.
func (c *crowd) let(id string) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.open = c.open || id == ""
	for key, gate := range c.gates {
		if key == id || id == "" {
			delete(c.gates, key)
			close(gate)
		}
	}
}

func (c *crowd) seen() (most int, order []string) {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.most, append([]string(nil), c.order...)
}

// arrived waits until the server has received n requests in all.
func (c *crowd) arrived(tb testing.TB, n int) []string {
	tb.Helper()
	dbtest.Eventually(tb, fmt.Sprintf("%d calls have come", n), func() bool { _, order := c.seen(); return len(order) >= n })
	_, order := c.seen()
	return order
}

func (w *world) waiting(lane string) int {
	w.TB.Helper()
	return w.Number(`SELECT count(*) FROM lane_waiting WHERE lane = $1`, lane)
}

func TestE2ESlowCallsDoNotBlockAnotherUpstream(t *testing.T) {
	t.Parallel()
	fast := jobstest.Serve(t)
	w := setup(t, bounded("concurrency: 4"), beside("fast", fast.URL()), func(s *jobstest.Shape) { s.Timeout = 50 * time.Second })
	slow := gather(w.Upstream)
	few := func(c *jobs.Config) { c.Executions = 8 } // less than the slow calls by far
	w.Run(few)
	w.second(few)
	var slowly, quickly []string
	for range 20 {
		slowly = append(slowly, w.Submit(jobstest.Call{Method: http.MethodGet, Quiet: true}).ID)
	}
	slow.arrived(t, 4)
	for range 20 {
		quickly = append(quickly, w.Submit(jobstest.Call{Method: http.MethodGet, To: "fast", Quiet: true}).ID)
	}
	for _, id := range quickly {
		w.AwaitState(id, approvals.Succeeded)
	}
	dbtest.Eventually(t, "all others wait for the slow one", func() bool { return w.waiting("upstream/billing") == 16 })
	for _, id := range slowly {
		x := w.Ticket(id)
		require.Contains(t, []approvals.State{approvals.Approved, approvals.Executing}, x.State)
		if x.State == approvals.Approved {
			require.Equal(t, []approvals.EventType{approvals.EventCreated, approvals.EventApproved}, w.Trail(id), "waiting is no event")
		}
	}
	slow.let("")
	for _, id := range slowly {
		w.AwaitState(id, approvals.Succeeded)
		require.Equal(t, 1, w.Upstream.CallsOf(id))
	}
	most, _ := slow.seen()
	require.Equal(t, 4, most, "at a time, over both processes")
}

func TestE2EHungUpstreamWithoutLimitsDoesNotBlockAnother(t *testing.T) {
	t.Parallel()
	const share, workers = 256, 512
	fast := jobstest.Serve(t)
	w := setup(t, beside("fast", fast.URL()), func(s *jobstest.Shape) { s.Timeout = 5 * time.Minute })
	hung := gather(w.Upstream)
	var stuck []string
	for range workers + 10 {
		stuck = append(stuck, w.Submit(jobstest.Call{Method: http.MethodGet, Quiet: true}).ID)
	}
	r := w.Runner()
	r.PostponeBriefly()
	w.StartRunner(r)
	hung.arrived(t, share)

	w.AwaitState(w.Submit(jobstest.Call{Method: http.MethodGet, To: "fast", Quiet: true}).ID, approvals.Succeeded)
	most, _ := hung.seen()
	require.Equal(t, share, most)

	hung.let("")
	for _, id := range stuck {
		w.AwaitState(id, approvals.Succeeded)
		require.Equal(t, 1, w.Upstream.CallsOf(id))
	}
}

func TestE2EFreedSlotGoesToTheCallerWithFewestCalls(t *testing.T) {
	t.Parallel()
	w := setup(t, bounded("concurrency: 2"), withCaller("other-bot"))
	slow := gather(w.Upstream)
	w.Run(slowly) // not by the sweeper
	var greedy, modest []string
	for range 5 {
		greedy = append(greedy, w.Submit(jobstest.Call{Method: http.MethodGet, Quiet: true}).ID)
	}
	first := slow.arrived(t, 2)
	for range 2 {
		modest = append(modest, w.Submit(jobstest.Call{Method: http.MethodGet, Quiet: true, Caller: "other-bot"}).ID)
	}
	dbtest.Eventually(t, "five wait", func() bool { return w.waiting("upstream/billing") == 5 })
	slow.let(first[0])
	require.Equal(t, modest[0], slow.arrived(t, 3)[2], "who has no call under way goes first")
	slow.let(first[1])
	third := slow.arrived(t, 4)[3]
	slow.let("")
	for _, id := range append(greedy, modest...) {
		w.AwaitState(id, approvals.Succeeded)
		require.Equal(t, 1, w.Upstream.CallsOf(id))
	}
	require.NotContains(t, first, third)
	require.Contains(t, append(greedy, modest[1]), third)
	most, _ := slow.seen()
	require.Equal(t, 2, most)
}

func TestE2ECallerConcurrencyLimitHolds(t *testing.T) {
	t.Parallel()
	fast := jobstest.Serve(t)
	w := setup(t, beside("fast", fast.URL()), func(s *jobstest.Shape) {
		s.Swap = append(s.Swap, "owners: [dora]", "limits: {executing: 2}, owners: [dora]")
	})
	slow := gather(w.Upstream)
	w.Run(slowly)
	for range 2 {
		w.Submit(jobstest.Call{Method: http.MethodGet, Quiet: true})
	}
	slow.arrived(t, 2)
	id := w.Submit(jobstest.Call{Method: http.MethodGet, To: "fast", Quiet: true}).ID
	dbtest.Eventually(t, "it waits for the caller's own calls", func() bool { return w.waiting("caller/payroll-bot") == 1 })
	require.Zero(t, fast.CallsOf(id))
	slow.let("")
	w.AwaitState(id, approvals.Succeeded)
	require.Equal(t, 1, fast.CallsOf(id))
}

func TestE2EDirectCallAtALimitIsQueued(t *testing.T) {
	t.Parallel()
	w := setup(t, bounded("concurrency: 1"))
	slow := gather(w.Upstream)
	r := w.started(slowly)
	first := w.Submit(outright).ID
	made := make(chan error, 1)
	go func() { made <- r.Direct(t.Context(), first, newSink()) }()
	slow.arrived(t, 1)
	second := w.Submit(outright).ID
	var full *execution.NoRoomError
	err := r.Direct(t.Context(), second, newSink())
	require.ErrorIs(t, err, execute.ErrNotDirect)
	require.ErrorAs(t, err, &full)
	require.Equal(t, approvals.Approved, w.Ticket(second).State)
	slow.let("")
	require.NoError(t, jobstest.Receive(t, "the first call", made))
	w.AwaitState(second, approvals.Succeeded)
}

func TestE2ERateSpreadsCallsOverTime(t *testing.T) {
	t.Parallel()
	w := setup(t, bounded("rate: 5/s"))
	w.Run(slowly) // not by the sweeper
	began := jobstest.WallClock()
	var ids []string
	for range 15 {
		ids = append(ids, w.Submit(jobstest.Call{Method: http.MethodGet, Quiet: true}).ID)
	}
	for _, id := range ids {
		w.AwaitState(id, approvals.Succeeded)
	}
	require.GreaterOrEqual(t, jobstest.WallClock().Sub(began), 1900*time.Millisecond, "five at once, and ten more at five a second")
}

func TestE2EBreakerQueuesCallsUntilTheUpstreamRecovers(t *testing.T) {
	t.Parallel()
	w := setup(t, bounded("breaker: {failures: 3, within: 1m, for: 1s}"))
	told := &logbook{}
	w.Upstream.Statuses(503, 503, 503, 503, 200) // the fourth is the first trial
	w.Run(func(c *jobs.Config) { c.Logger = told.logger() })
	for range 3 {
		w.AwaitState(w.Submit(jobstest.Call{Method: http.MethodGet, Quiet: true}).ID, approvals.Failed)
	}
	var ids []string
	for range 5 {
		ids = append(ids, w.Submit(jobstest.Call{Method: http.MethodGet, Quiet: true}).ID)
	}
	failed := 0
	for _, id := range ids {
		x := w.Await(id, "final", func(x approvals.Ticket) bool { return x.State.Final() })
		if x.State == approvals.Failed {
			failed++
		}
		require.Equal(t, 1, w.Upstream.CallsOf(id))
		w.RequireWhole(id)
	}
	require.Equal(t, 1, failed, "the first trial and no other")
	require.Equal(t, 1, strings.Count(told.text(), "calls are queued behind a limit"), "said once a minute")
}

func TestE2ECallQueuedBehindABreakerExpires(t *testing.T) {
	t.Parallel()
	w := setupWithClock(t, bounded("breaker: {failures: 1, within: 1m, for: 1h}"))
	w.Upstream.Status(http.StatusBadGateway)
	w.Run()
	w.AwaitState(w.Submit(jobstest.Call{Method: http.MethodGet, Quiet: true}).ID, approvals.Failed)
	id := w.Submit(jobstest.Call{Method: http.MethodGet, Quiet: true, Plan: func(p *approvals.Plan) { p.ExecuteWithin = 2 * time.Minute }}).ID
	dbtest.Eventually(t, "the call is queued", func() bool { return w.Number(`SELECT count(*) FROM lane_waiting`) == 1 })
	w.SkipTo(w.Ticket(id).ExecuteBy)
	w.AwaitState(id, approvals.Expired)
	require.Zero(t, w.Upstream.CallsOf(id))
	w.RequireEvents(id, approvals.EventCreated, approvals.EventApproved, approvals.EventExpired)
}

func TestE2ERetryQueuedBehindABreakerEndsAsUnknown(t *testing.T) {
	t.Parallel()
	w := setupWithClock(t, bounded("breaker: {failures: 1, within: 1m, for: 1h}"), func(s *jobstest.Shape) { s.Idempotent, s.Timeout = true, 200*time.Millisecond })
	w.Upstream.Hangs()
	w.Run()
	id := w.Submit(jobstest.Call{Method: http.MethodGet, Quiet: true, Plan: func(p *approvals.Plan) { p.ExecuteWithin = 5 * time.Minute }}).ID
	dbtest.Eventually(t, "the call is queued", func() bool { return w.Number(`SELECT count(*) FROM lane_waiting`) == 1 })
	w.SkipTo(w.Ticket(id).ExecuteBy)
	w.AwaitState(id, approvals.OutcomeUnknown)
	require.Equal(t, 1, w.Upstream.CallsOf(id), "the breaker let it try no more")
	w.RequireEvents(id, approvals.EventCreated, approvals.EventApproved, approvals.EventExecuting,
		approvals.EventClaimReleased, approvals.EventOutcomeUnknown)
}

func TestE2EDeadWorkerFreesItsSlot(t *testing.T) {
	t.Parallel()
	w := setup(t, bounded("concurrency: 1"))
	dead := w.claimedByTheDead(true)
	id := w.Submit(jobstest.Call{Method: http.MethodGet, Quiet: true}).ID
	w.Run(jobstest.Sweeping, shortLease)
	w.AwaitState(dead, approvals.OutcomeUnknown)
	w.AwaitState(id, approvals.Succeeded)
}

// statements counts what a pool is asked.
type statements struct {
	mu  sync.Mutex
	all []string
}

// TraceQueryStart implements pgx.QueryTracer.
func (s *statements) TraceQueryStart(ctx context.Context, _ *pgx.Conn, data pgx.TraceQueryStartData) context.Context {
	s.note(data.SQL)
	return ctx
}

// TraceQueryEnd implements pgx.QueryTracer.
func (*statements) TraceQueryEnd(context.Context, *pgx.Conn, pgx.TraceQueryEndData) {}

// TraceBatchStart implements pgx.BatchTracer.
func (*statements) TraceBatchStart(ctx context.Context, _ *pgx.Conn, _ pgx.TraceBatchStartData) context.Context {
	return ctx
}

// TraceBatchQuery implements pgx.BatchTracer.
func (s *statements) TraceBatchQuery(_ context.Context, _ *pgx.Conn, data pgx.TraceBatchQueryData) {
	s.note(data.SQL)
}

// TraceBatchEnd implements pgx.BatchTracer.
func (*statements) TraceBatchEnd(context.Context, *pgx.Conn, pgx.TraceBatchEndData) {}

func (s *statements) note(sql string) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.all = append(s.all, sql)
}

// with counts the statements that contain one of the words.
func (s *statements) with(words ...string) (n int) {
	s.mu.Lock()
	defer s.mu.Unlock()
	for _, sql := range s.all {
		for _, word := range words {
			if strings.Contains(sql, word) {
				n++
				break
			}
		}
	}
	return n
}

func (s *statements) forget() {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.all = nil
}

// counted is a pool that counts.
func (w *world) counted() (*pgxpool.Pool, *statements) {
	w.TB.Helper()
	asked := &statements{}
	config := w.Pool.Config()
	config.ConnConfig.Tracer = asked
	pool, err := pgxpool.NewWithConfig(w.TB.Context(), config)
	require.NoError(w.TB, err)
	w.TB.Cleanup(pool.Close)
	return pool, asked
}

func TestE2EQueuedCallsDoNotPoll(t *testing.T) {
	t.Parallel()
	w := setup(t, bounded("concurrency: 1"))
	slow := gather(w.Upstream)
	pool, asked := w.counted()
	w.Run(jobstest.Sweeping, func(c *jobs.Config) { c.Pool, c.Store = pool, dbtest.Store(t, pool, w.Outbox) })
	var ids []string
	for range 30 {
		ids = append(ids, w.Submit(jobstest.Call{Method: http.MethodGet, Quiet: true}).ID)
	}
	dbtest.Eventually(t, "all but one wait", func() bool { return w.waiting("upstream/billing") == 29 })
	w.idleBut(1)
	asked.forget()
	dbtest.Eventually(t, "twenty sweeps", func() bool { return asked.with("WITH RECURSIVE lanes") >= 20 })
	require.Zero(t, asked.with("FROM tickets WHERE id = $1 AND ($2 = ''", "WITH RECURSIVE callers", "INSERT INTO river_job"),
		"nobody is woken, claimed or looked at for nothing")
	slow.let("")
	for _, id := range ids {
		w.AwaitState(id, approvals.Succeeded)
	}
}

// idleBut waits until at most n jobs are running and none is about to start.
func (w *world) idleBut(n int) {
	w.TB.Helper()
	dbtest.Eventually(w.TB, "the other jobs are done", func() bool {
		return w.Number(`SELECT count(*) FROM river_job WHERE state IN ('available', 'running', 'retryable')`) <= n
	})
}

// logbook keeps what is logged.
type logbook struct {
	mu  sync.Mutex
	all strings.Builder
}

func (l *logbook) Write(b []byte) (int, error) {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.all.Write(b)
}

func (l *logbook) text() string {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.all.String()
}

func (l *logbook) logger() *slog.Logger {
	return slog.New(slog.NewJSONHandler(l, &slog.HandlerOptions{Level: slog.LevelDebug}))
}

func TestE2EStatementsOfACall(t *testing.T) {
	t.Parallel()
	for name, fields := range map[string]string{
		"without limits": "", "concurrency": "concurrency: 4, ", "all limits": "concurrency: 4, rate: 100/s, breaker: {failures: 3, within: 1m, for: 1m}, ",
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			w := setup(t, func(s *jobstest.Shape) { s.Swap = append(s.Swap, ", idempotent: ", ", "+fields+"idempotent: ") })
			pool, asked := w.counted()
			r := w.started(slowly, func(c *jobs.Config) {
				c.Pool, c.Store = pool, dbtest.Store(t, pool, w.Outbox)
				c.AlarmEvery, c.Lease = time.Hour, time.Hour
			})
			outright := jobstest.Call{Method: http.MethodGet, Direct: true, Quiet: true}
			require.NoError(t, r.Direct(t.Context(), w.Submit(outright).ID, newSink())) // opens the lane
			id := w.Submit(outright).ID
			asked.forget()
			require.NoError(t, r.Direct(t.Context(), id, newSink()))
			ours := asked.with(" tickets", " upstream_lanes", " lane_waiting", " audit_events", " results", "clock_timestamp")
			// The space after lane_waiting leaves out the poll for pending work, which may run at any time.
			lanes := asked.with("upstream_lanes", "lane_waiting ", "t.claimed_by IS NOT NULL")
			t.Logf("%s: %d statements, %d of them about lanes", name, ours, lanes)
			if fields == "" {
				require.Zero(t, lanes, "who has no limits does not pay for those of others")
			} else {
				require.NotZero(t, lanes)
			}
		})
	}
}
