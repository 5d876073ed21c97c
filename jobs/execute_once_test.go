package jobs_test

import (
	"context"
	"net"
	"net/http"
	"strconv"
	"sync"
	"syscall"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"golang.org/x/net/dns/dnsmessage"

	"countersign/approvals"
	"countersign/db/dbtest"
	"countersign/internal/egress"
	"countersign/jobs"
	"countersign/test/jobstest"
	"countersign/test/settle"
)

func TestFiftyJobsForOneTicketMakeOneCall(t *testing.T) {
	t.Parallel()
	w := setup(t)
	id := w.approved(jobstest.Call{}).ID
	for range 50 {
		w.Enqueue(approvals.Execute{TicketID: id})
	}
	w.Run()
	w.Run() // and a second worker to race for it
	w.AwaitTold(id, approvals.Succeeded, approvals.CallbackDelivered)
	w.awaitNoExecuteJobs()
	require.Equal(t, 1, w.Upstream.CallsOf(id))
	w.RequireEvents(id, approvals.EventCreated, approvals.EventDecided, approvals.EventApproved,
		approvals.EventExecuting, approvals.EventSucceeded, approvals.EventCallbackDelivered)
}

// second makes another process on the same database: a store, a pool and a runner of its own.
func (w *world) second(change ...func(*jobs.Config)) {
	w.TB.Helper()
	pool := dbtest.PoolOf(w.TB, w.URL)
	w.Run(append([]func(*jobs.Config){func(c *jobs.Config) {
		c.Pool, c.Store = pool, dbtest.Store(w.TB, pool, w.Outbox)
	}}, change...)...)
}

func TestE2ETwoProcessesSendEachOfAHundredCallsOnce(t *testing.T) {
	t.Parallel()
	w := setup(t)
	w.Run()
	w.second()
	var ids []string
	for range 100 {
		ids = append(ids, w.Submit(jobstest.Call{Method: http.MethodGet}).ID)
	}
	for _, id := range ids {
		w.Enqueue(approvals.Execute{TicketID: id}) // each with a second job
	}
	for _, id := range ids {
		w.AwaitTold(id, approvals.Succeeded, approvals.CallbackDelivered)
		require.Equal(t, 1, w.Upstream.CallsOf(id))
		require.Equal(t, 1, jobstest.Count(w.RequireWhole(id), approvals.EventExecuting))
	}
	require.Len(t, w.Upstream.Requests(), 100)
	require.Len(t, w.Receiver.Requests(), 100)
}

func TestE2ESilentUpstreamLeavesTheOutcomeUnknown(t *testing.T) {
	t.Parallel()
	w := setup(t, func(s *jobstest.Shape) { s.Timeout = dbtest.Stretch(300 * time.Millisecond) })
	w.Upstream.Hangs()
	w.Run(jobstest.Sweeping)
	id := w.approved(jobstest.Call{}).ID
	x := w.AwaitTold(id, approvals.OutcomeUnknown, approvals.CallbackDelivered)
	require.Equal(t, "no_answer", x.Problem.Code)
	w.Enqueue(approvals.Execute{TicketID: id})
	settle.Wait(w.TB, w.URL)
	require.Equal(t, 1, w.Upstream.CallsOf(id), "a call in doubt is never made again")
	w.RequireEvents(id, approvals.EventCreated, approvals.EventDecided, approvals.EventApproved,
		approvals.EventExecuting, approvals.EventOutcomeUnknown, approvals.EventCallbackDelivered)
}

// The call needs no approval.
func TestE2EUpstreamThatRefusesConnectionsIsTriedForSecondsAndNothingIsSent(t *testing.T) {
	t.Parallel()
	w := setup(t)
	port := refusingPort(t)
	resolver, dials := countingResolver(t)
	w.Reload(func(s *jobstest.Shape) { s.Upstream = "http://upstream.test:" + port })
	w.Run(func(c *jobs.Config) {
		executor, err := egress.NewExecutor(egress.ExecutorConfig{Policy: egress.Policy{Resolver: resolver}, Now: jobstest.WallClock})
		require.NoError(t, err)
		c.Executor = executor
	})
	id := w.Submit(jobstest.Call{Method: http.MethodGet}).ID
	x := w.AwaitTold(id, approvals.Failed, approvals.CallbackDelivered)
	require.Equal(t, "upstream_unreachable", x.Problem.Code)
	require.Nil(t, x.Result)
	require.GreaterOrEqual(t, dials(), 3)
	require.Contains(t, x.Problem.Detail, "the upstream could not be reached; nothing was sent")
	require.Equal(t, "upstream_unreachable", w.callbacks(id)[0].Data.Error.Code)
	w.RequireEvents(id, approvals.EventCreated, approvals.EventApproved,
		approvals.EventExecuting, approvals.EventFailed, approvals.EventCallbackDelivered)
}

// refusingPort is bound and never listened on, so that it refuses connections for as long
// as the test runs. One that was closed could be given to the server of another test.
func refusingPort(tb testing.TB) string {
	tb.Helper()
	fd := boundSocket(tb)
	tb.Cleanup(func() { _ = syscall.Close(fd) })
	return portOf(tb, fd)
}

func boundSocket(tb testing.TB) int {
	tb.Helper()
	fd, err := syscall.Socket(syscall.AF_INET, syscall.SOCK_STREAM, 0)
	require.NoError(tb, err)
	require.NoError(tb, syscall.Bind(fd, &syscall.SockaddrInet4{Addr: [4]byte{127, 0, 0, 1}}))
	return fd
}

func portOf(tb testing.TB, fd int) string {
	tb.Helper()
	name, err := syscall.Getsockname(fd)
	require.NoError(tb, err)
	bound, ok := name.(*syscall.SockaddrInet4)
	require.True(tb, ok)
	return strconv.Itoa(bound.Port)
}

// countingResolver resolves every name to this machine and counts how often it is asked
// for an IPv4 address: once a dial.
func countingResolver(tb testing.TB) (*net.Resolver, func() int) {
	tb.Helper()
	conn, err := new(net.ListenConfig).ListenPacket(tb.Context(), "udp", "127.0.0.1:0")
	require.NoError(tb, err)
	var mu sync.Mutex
	var asked int
	done := make(chan struct{})
	go func() {
		defer close(done)
		buffer := make([]byte, 1500)
		for {
			n, from, err := conn.ReadFrom(buffer)
			if err != nil {
				return
			}
			var m dnsmessage.Message
			if m.Unpack(buffer[:n]) != nil || len(m.Questions) != 1 {
				continue
			}
			q := m.Questions[0]
			m.Response, m.Authoritative, m.Additionals = true, true, nil
			if q.Type == dnsmessage.TypeA {
				mu.Lock()
				asked++
				mu.Unlock()
				m.Answers = []dnsmessage.Resource{{
					Header: dnsmessage.ResourceHeader{Name: q.Name, Type: q.Type, Class: dnsmessage.ClassINET},
					Body:   &dnsmessage.AResource{A: [4]byte{127, 0, 0, 1}},
				}}
			}
			if reply, err := m.Pack(); err == nil {
				_, _ = conn.WriteTo(reply, from)
			}
		}
	}()
	tb.Cleanup(func() {
		_ = conn.Close()
		<-done
	})
	resolver := &net.Resolver{PreferGo: true, Dial: func(ctx context.Context, _, _ string) (net.Conn, error) {
		return new(net.Dialer).DialContext(ctx, "udp", conn.LocalAddr().String())
	}}
	return resolver, func() int {
		mu.Lock()
		defer mu.Unlock()
		return asked
	}
}

func TestStatusOutsideTheSuccessSetFails(t *testing.T) {
	t.Parallel()
	w := setup(t)
	w.Upstream.Status(http.StatusServiceUnavailable)
	w.Run()
	id := w.approved(jobstest.Call{}).ID
	x := w.AwaitTold(id, approvals.Failed, approvals.CallbackDelivered)
	require.Equal(t, "upstream_error", x.Problem.Code)
	require.Equal(t, 503, x.Result.Status)
	require.Equal(t, 503, w.callbacks(id)[0].Data.Result.Status)
	settle.Wait(w.TB, w.URL)
	require.Equal(t, 1, w.Upstream.CallsOf(id), "an answer is an answer: never asked again")
	w.RequireWhole(id)
}

func TestE2EIdempotentCallIsRetriedWithTheSameKey(t *testing.T) {
	t.Parallel()
	w := setup(t, func(s *jobstest.Shape) { s.Idempotent, s.Timeout = true, 300*time.Millisecond })
	w.Upstream.Hangs()
	w.Run()
	id := w.approved(jobstest.Call{Body: `{"n":1}`}).ID
	jobstest.Receive(t, "the first try", w.Upstream.Got)
	w.Upstream.Status(http.StatusOK)
	w.AwaitTold(id, approvals.Succeeded, approvals.CallbackDelivered)
	calls := w.Upstream.Requests()
	require.Len(t, calls, 2)
	require.Equal(t, id, calls[0].Ticket())
	require.Equal(t, id, calls[1].Ticket())
	require.Equal(t, calls[0].Body, calls[1].Body)
	w.RequireEvents(id, approvals.EventCreated, approvals.EventDecided, approvals.EventApproved,
		approvals.EventExecuting, approvals.EventClaimReleased, approvals.EventExecuting,
		approvals.EventSucceeded, approvals.EventCallbackDelivered)
}

func TestE2ECallChangedAfterApprovalIsNotSent(t *testing.T) {
	t.Parallel()
	for name, change := range map[string]func(*jobstest.Shape){
		"another address":        func(s *jobstest.Shape) { s.Upstream = "http://127.0.0.1:1" },
		"another credential":     func(s *jobstest.Shape) { s.Credential = "env:OTHER_TOKEN" },
		"declared idempotent":    func(s *jobstest.Shape) { s.Idempotent = true },
		"a header it had is not": func(s *jobstest.Shape) { s.Headers = "accept" },
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			w := setup(t, func(s *jobstest.Shape) { s.Headers = "x-tenant" })
			id := w.approved(jobstest.Call{Header: approvals.Header{Name: "X-Tenant", Value: "acme"}}).ID
			w.Reload(change)
			w.blockStrandedCheck()
			w.Run()
			x := w.AwaitTold(id, approvals.Failed, approvals.CallbackDelivered)
			require.Equal(t, "binding_violation", x.Problem.Code)
			require.Empty(t, w.Upstream.Requests())
			w.RequireEvents(id, approvals.EventCreated, approvals.EventDecided, approvals.EventApproved,
				approvals.EventClaimed, approvals.EventFailed, approvals.EventCallbackDelivered)
		})
	}
}

func TestInvalidRequestFailsWithoutARetry(t *testing.T) {
	t.Parallel()
	w := setup(t)
	w.Run(jobstest.Sweeping)
	// The API refuses this at submit, but the test bypasses the API.
	id := w.approved(jobstest.Call{Header: approvals.Header{Name: "X-Forwarded-For", Value: "10.0.0.1"}}).ID
	x := w.AwaitTold(id, approvals.Failed, approvals.CallbackDelivered)
	require.Equal(t, "request_invalid", x.Problem.Code)
	require.Empty(t, w.Upstream.Requests())
	w.RequireEvents(id, approvals.EventCreated, approvals.EventDecided, approvals.EventApproved,
		approvals.EventExecuting, approvals.EventFailed, approvals.EventCallbackDelivered)
}

func TestCallThatIsCancelledBeforeItsClaimIsNeverSent(t *testing.T) {
	t.Parallel()
	w := setup(t)
	id := w.approved(jobstest.Call{}).ID
	w.Cancel(id)
	w.Run()
	w.AwaitTold(id, approvals.Cancelled, approvals.CallbackDelivered)
	settle.Wait(w.TB, w.URL)
	require.Empty(t, w.Upstream.Requests())
	w.RequireEvents(id, approvals.EventCreated, approvals.EventDecided, approvals.EventApproved,
		approvals.EventCancelled, approvals.EventCallbackDelivered)
}

func TestCancelWhileExecutingKeepsTheRealOutcome(t *testing.T) {
	t.Parallel()
	w := setup(t)
	release := w.Upstream.Hangs()
	w.Run()
	id := w.approved(jobstest.Call{}).ID
	jobstest.Receive(t, "the call", w.Upstream.Got)
	w.Cancel(id)
	release()
	w.AwaitTold(id, approvals.Succeeded, approvals.CallbackDelivered)
	require.Equal(t, 1, jobstest.Count(w.RequireWhole(id), approvals.EventCancelRequested))
}

func TestRemovedOriginGetsNoCallbacks(t *testing.T) {
	t.Parallel()
	for name, change := range map[string]func(*jobstest.Shape){
		"the origin was struck":   func(s *jobstest.Shape) { s.OtherOrigin = true },
		"the origin is elsewhere": func(s *jobstest.Shape) { s.Receiver = "http://127.0.0.1:2" },
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			w := setup(t)
			id := w.approved(jobstest.Call{}).ID
			w.Reload(change)
			w.Run()
			w.AwaitTold(id, approvals.Succeeded, approvals.CallbackExhausted)
			require.Empty(t, w.Receiver.Requests())
			require.Len(t, w.Upstream.Requests(), 1, "a lost callback never changes the outcome")
			w.RequireWhole(id)
		})
	}
}

func TestE2EWakeUpThatComesWhileItsTicketIsBusyIsNotLost(t *testing.T) {
	t.Parallel()
	w := setup(t, func(s *jobstest.Shape) { s.Idempotent, s.Timeout = true, 1500*time.Millisecond })
	w.Upstream.Hangs()
	w.Run(func(c *jobs.Config) { c.UnstartedGrace = time.Hour }) // no sweep makes up for it
	id := w.approved(jobstest.Call{}).ID
	jobstest.Receive(t, "the first try", w.Upstream.Got)
	// Another process releases the claim, so its job arrives while this process has the ticket locked.
	w.Advance(id, func(x approvals.Ticket, now time.Time) (approvals.Transition, error) { return x.Abandon(x.Epoch, now) })
	w.Upstream.Status(http.StatusOK)
	w.AwaitTold(id, approvals.Succeeded, approvals.CallbackDelivered)
	require.Equal(t, 2, w.Upstream.CallsOf(id))
	require.Equal(t, int64(2), w.Ticket(id).Epoch)
	w.RequireWhole(id)
}
