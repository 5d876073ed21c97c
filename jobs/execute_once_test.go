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
	"countersign/egress"
	"countersign/internal/testtools/settle"
	"countersign/jobs"
)

func TestFiftyJobsForOneTicketMakeOneCall(t *testing.T) {
	t.Parallel()
	w := setup(t)
	id := w.approved(call{}).ID
	for range 50 {
		w.enqueue(approvals.Execute{TicketID: id})
	}
	w.run()
	w.run() // and a second worker to race for it
	w.awaitTold(id, approvals.Succeeded, approvals.CallbackDelivered)
	w.awaitNoExecuteJobs()
	require.Equal(t, 1, w.upstream.callsOf(id))
	w.requireEvents(id, approvals.EventCreated, approvals.EventDecided, approvals.EventApproved, approvals.EventClaimed,
		approvals.EventExecuting, approvals.EventSucceeded, approvals.EventCallbackDelivered)
}

// second makes another process on the same database: a store, a pool and a runner of its own.
func (w *world) second(change ...func(*jobs.Config)) {
	w.tb.Helper()
	pool := dbtest.PoolOf(w.tb, w.url)
	w.run(append([]func(*jobs.Config){func(c *jobs.Config) {
		c.Pool, c.Store = pool, dbtest.Store(w.tb, pool, w.outbox)
	}}, change...)...)
}

func TestE2ETwoProcessesSendEachOfAHundredCallsOnce(t *testing.T) {
	t.Parallel()
	w := setup(t)
	w.run()
	w.second()
	var ids []string
	for range 100 {
		ids = append(ids, w.submit(call{method: http.MethodGet}).ID)
	}
	for _, id := range ids {
		w.enqueue(approvals.Execute{TicketID: id}) // each with a second job
	}
	for _, id := range ids {
		w.awaitTold(id, approvals.Succeeded, approvals.CallbackDelivered)
		require.Equal(t, 1, w.upstream.callsOf(id))
		require.Equal(t, 1, count(w.requireWhole(id), approvals.EventExecuting))
	}
	require.Len(t, w.upstream.requests(), 100)
	require.Len(t, w.receiver.requests(), 100)
}

func TestE2ESilentUpstreamLeavesTheOutcomeUnknown(t *testing.T) {
	t.Parallel()
	w := setup(t, func(s *shape) { s.timeout = dbtest.Stretch(300 * time.Millisecond) })
	w.upstream.hangs()
	w.run(sweeping)
	id := w.approved(call{}).ID
	x := w.awaitTold(id, approvals.OutcomeUnknown, approvals.CallbackDelivered)
	require.Equal(t, "no_answer", x.Problem.Code)
	w.enqueue(approvals.Execute{TicketID: id})
	settle.Wait(w.tb, w.url)
	require.Equal(t, 1, w.upstream.callsOf(id), "a call in doubt is never made again")
	w.requireEvents(id, approvals.EventCreated, approvals.EventDecided, approvals.EventApproved, approvals.EventClaimed,
		approvals.EventExecuting, approvals.EventOutcomeUnknown, approvals.EventCallbackDelivered)
}

// The call needs no approval.
func TestE2EUpstreamThatRefusesConnectionsIsTriedForSecondsAndNothingIsSent(t *testing.T) {
	t.Parallel()
	w := setup(t)
	port := refusingPort(t)
	resolver, dials := countingResolver(t)
	w.reload(func(s *shape) { s.upstream = "http://upstream.test:" + port })
	w.run(func(c *jobs.Config) {
		executor, err := egress.NewExecutor(egress.ExecutorConfig{Policy: egress.Policy{Resolver: resolver}, Now: wallClock})
		require.NoError(t, err)
		c.Executor = executor
	})
	id := w.submit(call{method: http.MethodGet}).ID
	x := w.awaitTold(id, approvals.Failed, approvals.CallbackDelivered)
	require.Equal(t, "upstream_unreachable", x.Problem.Code)
	require.Nil(t, x.Result)
	require.GreaterOrEqual(t, dials(), 3)
	require.Contains(t, x.Problem.Detail, "the upstream could not be reached; nothing was sent")
	require.Equal(t, "upstream_unreachable", w.callbacks(id)[0].Data.Error.Code)
	w.requireEvents(id, approvals.EventCreated, approvals.EventApproved, approvals.EventClaimed,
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
	w.upstream.status(http.StatusServiceUnavailable)
	w.run()
	id := w.approved(call{}).ID
	x := w.awaitTold(id, approvals.Failed, approvals.CallbackDelivered)
	require.Equal(t, "upstream_error", x.Problem.Code)
	require.Equal(t, 503, x.Result.Status)
	require.Equal(t, 503, w.callbacks(id)[0].Data.Result.Status)
	settle.Wait(w.tb, w.url)
	require.Equal(t, 1, w.upstream.callsOf(id), "an answer is an answer: never asked again")
	w.requireWhole(id)
}

func TestE2EIdempotentCallIsRetriedWithTheSameKey(t *testing.T) {
	t.Parallel()
	w := setup(t, func(s *shape) { s.idempotent, s.timeout = true, 300*time.Millisecond })
	w.upstream.hangs()
	w.run()
	id := w.approved(call{body: `{"n":1}`}).ID
	receive(t, "the first try", w.upstream.got)
	w.upstream.status(http.StatusOK)
	w.awaitTold(id, approvals.Succeeded, approvals.CallbackDelivered)
	calls := w.upstream.requests()
	require.Len(t, calls, 2)
	require.Equal(t, id, calls[0].ticket())
	require.Equal(t, id, calls[1].ticket())
	require.Equal(t, calls[0].body, calls[1].body)
	w.requireEvents(id, approvals.EventCreated, approvals.EventDecided, approvals.EventApproved, approvals.EventClaimed,
		approvals.EventExecuting, approvals.EventClaimReleased, approvals.EventClaimed, approvals.EventExecuting,
		approvals.EventSucceeded, approvals.EventCallbackDelivered)
}

func TestE2ECallChangedAfterApprovalIsNotSent(t *testing.T) {
	t.Parallel()
	for name, change := range map[string]func(*shape){
		"another address":        func(s *shape) { s.upstream = "http://127.0.0.1:1" },
		"another credential":     func(s *shape) { s.credential = "env:OTHER_TOKEN" },
		"declared idempotent":    func(s *shape) { s.idempotent = true },
		"a header it had is not": func(s *shape) { s.headers = "accept" },
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			w := setup(t, func(s *shape) { s.headers = "x-tenant" })
			id := w.approved(call{header: approvals.Header{Name: "X-Tenant", Value: "acme"}}).ID
			w.reload(change)
			w.blockStrandedCheck()
			w.run()
			x := w.awaitTold(id, approvals.Failed, approvals.CallbackDelivered)
			require.Equal(t, "binding_violation", x.Problem.Code)
			require.Empty(t, w.upstream.requests())
			w.requireEvents(id, approvals.EventCreated, approvals.EventDecided, approvals.EventApproved,
				approvals.EventClaimed, approvals.EventFailed, approvals.EventCallbackDelivered)
		})
	}
}

func TestInvalidRequestFailsWithoutARetry(t *testing.T) {
	t.Parallel()
	w := setup(t)
	w.run(sweeping)
	// The API refuses this at submit, but the test bypasses the API.
	id := w.approved(call{header: approvals.Header{Name: "X-Forwarded-For", Value: "10.0.0.1"}}).ID
	x := w.awaitTold(id, approvals.Failed, approvals.CallbackDelivered)
	require.Equal(t, "request_invalid", x.Problem.Code)
	require.Empty(t, w.upstream.requests())
	w.requireEvents(id, approvals.EventCreated, approvals.EventDecided, approvals.EventApproved, approvals.EventClaimed,
		approvals.EventExecuting, approvals.EventFailed, approvals.EventCallbackDelivered)
}

func TestCallThatIsCancelledBeforeItsClaimIsNeverSent(t *testing.T) {
	t.Parallel()
	w := setup(t)
	id := w.approved(call{}).ID
	w.cancel(id)
	w.run()
	w.awaitTold(id, approvals.Cancelled, approvals.CallbackDelivered)
	settle.Wait(w.tb, w.url)
	require.Empty(t, w.upstream.requests())
	w.requireEvents(id, approvals.EventCreated, approvals.EventDecided, approvals.EventApproved,
		approvals.EventCancelled, approvals.EventCallbackDelivered)
}

func (w *world) cancel(id string) {
	w.tb.Helper()
	w.advance(id, func(x approvals.Ticket, now time.Time) (approvals.Transition, error) {
		return x.Cancel(approvals.Actor{Kind: approvals.ActorCaller, Name: callerName, Via: "api"}, "changed my mind", now)
	})
}

func TestCancelWhileExecutingKeepsTheRealOutcome(t *testing.T) {
	t.Parallel()
	w := setup(t)
	release := w.upstream.hangs()
	w.run()
	id := w.approved(call{}).ID
	receive(t, "the call", w.upstream.got)
	w.cancel(id)
	release()
	w.awaitTold(id, approvals.Succeeded, approvals.CallbackDelivered)
	require.Equal(t, 1, count(w.requireWhole(id), approvals.EventCancelRequested))
}

func TestRemovedOriginGetsNoCallbacks(t *testing.T) {
	t.Parallel()
	for name, change := range map[string]func(*shape){
		"the origin was struck":   func(s *shape) { s.otherOrigin = true },
		"the origin is elsewhere": func(s *shape) { s.receiver = "http://127.0.0.1:2" },
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			w := setup(t)
			id := w.approved(call{}).ID
			w.reload(change)
			w.run()
			w.awaitTold(id, approvals.Succeeded, approvals.CallbackExhausted)
			require.Empty(t, w.receiver.requests())
			require.Len(t, w.upstream.requests(), 1, "a lost callback never changes the outcome")
			w.requireWhole(id)
		})
	}
}

func TestE2EWakeUpThatComesWhileItsTicketIsBusyIsNotLost(t *testing.T) {
	t.Parallel()
	w := setup(t, func(s *shape) { s.idempotent, s.timeout = true, 1500*time.Millisecond })
	w.upstream.hangs()
	w.run(func(c *jobs.Config) { c.UnstartedGrace = time.Hour }) // no sweep makes up for it
	id := w.approved(call{}).ID
	receive(t, "the first try", w.upstream.got)
	// Another process releases the claim, so its job arrives while this process has the ticket locked.
	w.advance(id, func(x approvals.Ticket, now time.Time) (approvals.Transition, error) { return x.Abandon(x.Epoch, now) })
	w.upstream.status(http.StatusOK)
	w.awaitTold(id, approvals.Succeeded, approvals.CallbackDelivered)
	require.Equal(t, 2, w.upstream.callsOf(id))
	require.Equal(t, int64(2), w.ticket(id).Epoch)
	w.requireWhole(id)
}
