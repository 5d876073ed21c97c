package jobs_test

import (
	"context"
	"net"
	"net/http"
	"net/http/httptest"
	"net/url"
	"os"
	"syscall"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"countersign/approvals"
	"countersign/db/dbtest"
	"countersign/egress"
	"countersign/internal/testtools/settle"
	"countersign/jobs"
)

// down has the upstream refuse connections until it is back.
func (w *world) down() (back func()) {
	w.tb.Helper()
	fd := boundSocket(w.tb)
	w.reload(func(s *shape) { s.upstream = "http://127.0.0.1:" + portOf(w.tb, fd) })
	return func() {
		require.NoError(w.tb, syscall.Listen(fd, 64))
		file := os.NewFile(uintptr(fd), "upstream")
		listener, err := net.FileListener(file)
		require.NoError(w.tb, err)
		server := &httptest.Server{Listener: listener, Config: &http.Server{Handler: http.HandlerFunc(w.upstream.handle), ReadHeaderTimeout: time.Minute}}
		server.Start()
		w.tb.Cleanup(func() {
			_ = file.Close()
			server.Close()
		})
	}
}

func (w *world) runPostponingBriefly(change ...func(*jobs.Config)) {
	w.tb.Helper()
	r := w.runner(change...)
	r.PostponeBriefly()
	w.startRunner(r)
}

// waitsForUpstream waits until a call has been postponed for longer than the retries of a begun call take.
func (w *world) waitsForUpstream(id string) {
	w.tb.Helper()
	dbtest.Eventually(w.tb, "the call has been put off more than once", func() bool {
		return w.number(`SELECT count(*) FROM river_job WHERE kind = 'execute' AND args->>'ticket_id' = $1
			AND (metadata->>'snoozes')::int >= 3`, id) == 1
	})
}

func TestE2EApprovedCallWaitsForItsUpstreamAndIsMadeOnce(t *testing.T) {
	t.Parallel()
	for name, change := range map[string]func(*shape){"at once": func(*shape) {}, "in two steps": inTwoSteps, "with a lane": bounded("concurrency: 1")} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			w := setup(t, change)
			back := w.down()
			w.runPostponingBriefly(sweeping)
			id := w.approved(call{}).ID
			w.waitsForUpstream(id)
			require.Equal(t, approvals.Approved, w.ticket(id).State)
			w.requireEvents(id, approvals.EventCreated, approvals.EventDecided, approvals.EventApproved)
			back()
			w.awaitTold(id, approvals.Succeeded, approvals.CallbackDelivered)
			require.Equal(t, 1, w.upstream.callsOf(id))
			w.requireEvents(id, approvals.EventCreated, approvals.EventDecided, approvals.EventApproved, approvals.EventClaimed,
				approvals.EventExecuting, approvals.EventSucceeded, approvals.EventCallbackDelivered)
		})
	}
}

// This holds for approved and for allowed calls.
func TestE2EAProcessThatCannotReachAnUpstreamLeavesItsCallsToOthers(t *testing.T) {
	t.Parallel()
	w := setup(t)
	resolver, _ := countingResolver(t)
	here, err := url.Parse(w.upstream.url())
	require.NoError(t, err)
	w.reload(func(s *shape) { s.upstream = "http://upstream.test:" + here.Port() })
	through := func(r *net.Resolver) func(*jobs.Config) {
		return func(c *jobs.Config) {
			executor, err := egress.NewExecutor(egress.ExecutorConfig{Policy: egress.Policy{Resolver: r}, Now: wallClock})
			require.NoError(t, err)
			c.Executor = executor
		}
	}
	w.run(through(&net.Resolver{PreferGo: true, Dial: func(context.Context, string, string) (net.Conn, error) { return nil, syscall.ENETUNREACH }}))
	putOff := func(id string) {
		dbtest.Eventually(t, "the call has been put off", func() bool {
			return w.number(`SELECT count(*) FROM river_job WHERE kind = 'execute' AND args->>'ticket_id' = $1`, id) > 1
		})
	}
	approved := w.approved(call{}).ID
	putOff(approved)
	other := w.runner(through(resolver))
	allowed := w.submit(call{method: http.MethodGet}).ID
	putOff(allowed)
	require.NoError(t, other.Start(t.Context()))
	defer w.halt(other)
	for _, id := range []string{allowed, approved} {
		w.awaitState(id, approvals.Succeeded)
		require.Equal(t, 1, w.upstream.callsOf(id))
	}
}

func TestE2ECallThatWaitsForItsUpstreamCanBeStopped(t *testing.T) {
	t.Parallel()
	for name, c := range map[string]struct {
		stop func(w *world, id string)
		want approvals.State
	}{
		"withdrawn":         {func(w *world, id string) { w.cancel(id) }, approvals.Cancelled},
		"a stricter policy": {func(w *world, _ string) { w.reload(func(s *shape) { s.denied = true }) }, approvals.Failed},
		"an approver left":  {func(w *world, _ string) { w.reload(func(s *shape) { s.members = "bo, chen" }) }, approvals.Pending},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			w := setup(t)
			back := w.down()
			w.runPostponingBriefly()
			id := w.approved(call{}).ID
			w.waitsForUpstream(id)
			c.stop(w, id)
			w.awaitState(id, c.want) // while the upstream is still down
			back()
			settle.Wait(w.tb, w.url)
			require.Empty(t, w.upstream.requests())
			require.Zero(t, count(w.requireWhole(id), approvals.EventExecuting))
		})
	}
}

func TestE2ECallToAnUnreachableUpstreamFailsAtItsDeadline(t *testing.T) {
	t.Parallel()
	w := setup(t, func(s *shape) { s.more = "execute_within: 18s" })
	w.down()
	w.run()
	id := w.approved(call{}).ID
	x := w.awaitTold(id, approvals.Failed, approvals.CallbackDelivered)
	require.Equal(t, "upstream_unreachable", x.Problem.Code)
	require.Contains(t, x.Problem.Detail, "before the execution deadline")
	require.Nil(t, x.Result)
	require.Equal(t, "upstream_unreachable", w.callbacks(id)[0].Data.Error.Code)
	w.requireEvents(id, approvals.EventCreated, approvals.EventDecided, approvals.EventApproved, approvals.EventClaimed,
		approvals.EventExecuting, approvals.EventFailed, approvals.EventCallbackDelivered)
}
