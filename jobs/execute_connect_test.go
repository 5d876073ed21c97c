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
	"countersign/internal/egress"
	"countersign/jobs"
	"countersign/test/jobstest"
	"countersign/test/settle"
)

// down has the upstream refuse connections until it is back.
func (w *world) down() (back func()) {
	w.TB.Helper()
	fd := boundSocket(w.TB)
	w.Reload(func(s *jobstest.Shape) { s.Upstream = "http://127.0.0.1:" + portOf(w.TB, fd) })
	return func() {
		require.NoError(w.TB, syscall.Listen(fd, 64))
		file := os.NewFile(uintptr(fd), "upstream")
		listener, err := net.FileListener(file)
		require.NoError(w.TB, err)
		server := &httptest.Server{Listener: listener, Config: &http.Server{Handler: http.HandlerFunc(w.Upstream.Handle), ReadHeaderTimeout: time.Minute}}
		server.Start()
		w.TB.Cleanup(func() {
			_ = file.Close()
			server.Close()
		})
	}
}

func (w *world) runPostponingBriefly(change ...func(*jobs.Config)) {
	w.TB.Helper()
	r := w.Runner(change...)
	r.PostponeBriefly()
	w.StartRunner(r)
}

// waitsForUpstream waits until a call has been postponed for longer than the retries of a begun call take.
func (w *world) waitsForUpstream(id string) {
	w.TB.Helper()
	dbtest.Eventually(w.TB, "the call has been put off more than once", func() bool {
		return w.Number(`SELECT count(*) FROM river_job WHERE kind = 'execute' AND args->>'ticket_id' = $1
			AND (metadata->>'snoozes')::int >= 3`, id) == 1
	})
}

func TestE2EApprovedCallWaitsForItsUpstreamAndIsMadeOnce(t *testing.T) {
	t.Parallel()
	for name, change := range map[string]func(*jobstest.Shape){"at once": func(*jobstest.Shape) {}, "in two steps": inTwoSteps, "with a lane": bounded("concurrency: 1")} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			w := setup(t, change)
			back := w.down()
			w.runPostponingBriefly(jobstest.Sweeping)
			id := w.approved(jobstest.Call{}).ID
			w.waitsForUpstream(id)
			require.Equal(t, approvals.Approved, w.Ticket(id).State)
			w.RequireEvents(id, approvals.EventCreated, approvals.EventDecided, approvals.EventApproved)
			back()
			w.AwaitTold(id, approvals.Succeeded, approvals.CallbackDelivered)
			require.Equal(t, 1, w.Upstream.CallsOf(id))
			w.RequireEvents(id, approvals.EventCreated, approvals.EventDecided, approvals.EventApproved,
				approvals.EventExecuting, approvals.EventSucceeded, approvals.EventCallbackDelivered)
		})
	}
}

// This holds for approved and for allowed calls.
func TestE2EAProcessThatCannotReachAnUpstreamLeavesItsCallsToOthers(t *testing.T) {
	t.Parallel()
	w := setup(t)
	resolver, _ := countingResolver(t)
	here, err := url.Parse(w.Upstream.URL())
	require.NoError(t, err)
	w.Reload(func(s *jobstest.Shape) { s.Upstream = "http://upstream.test:" + here.Port() })
	through := func(r *net.Resolver) func(*jobs.Config) {
		return func(c *jobs.Config) {
			executor, err := egress.NewExecutor(egress.ExecutorConfig{Policy: egress.Policy{Resolver: r}, Now: jobstest.WallClock})
			require.NoError(t, err)
			c.Executor = executor
		}
	}
	w.Run(through(&net.Resolver{PreferGo: true, Dial: func(context.Context, string, string) (net.Conn, error) { return nil, syscall.ENETUNREACH }}))
	putOff := func(id string) {
		dbtest.Eventually(t, "the call has been put off", func() bool {
			return w.Number(`SELECT count(*) FROM river_job WHERE kind = 'execute' AND args->>'ticket_id' = $1`, id) > 1
		})
	}
	approved := w.approved(jobstest.Call{}).ID
	putOff(approved)
	other := w.Runner(through(resolver))
	allowed := w.Submit(jobstest.Call{Method: http.MethodGet}).ID
	putOff(allowed)
	require.NoError(t, other.Start(t.Context()))
	defer w.Halt(other)
	for _, id := range []string{allowed, approved} {
		w.AwaitState(id, approvals.Succeeded)
		require.Equal(t, 1, w.Upstream.CallsOf(id))
	}
}

func TestE2ECallThatWaitsForItsUpstreamCanBeStopped(t *testing.T) {
	t.Parallel()
	for name, c := range map[string]struct {
		stop func(w *world, id string)
		want approvals.State
	}{
		"withdrawn":         {func(w *world, id string) { w.Cancel(id) }, approvals.Cancelled},
		"a stricter policy": {func(w *world, _ string) { w.Reload(func(s *jobstest.Shape) { s.Denied = true }) }, approvals.Failed},
		"an approver left":  {func(w *world, _ string) { w.Reload(func(s *jobstest.Shape) { s.Members = "bo, chen" }) }, approvals.Pending},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			w := setup(t)
			back := w.down()
			w.runPostponingBriefly()
			id := w.approved(jobstest.Call{}).ID
			w.waitsForUpstream(id)
			c.stop(w, id)
			w.AwaitState(id, c.want) // while the upstream is still down
			back()
			settle.Wait(w.TB, w.URL)
			require.Empty(t, w.Upstream.Requests())
			require.Zero(t, jobstest.Count(w.RequireWhole(id), approvals.EventExecuting))
		})
	}
}

func TestE2ECallToAnUnreachableUpstreamFailsAtItsDeadline(t *testing.T) {
	t.Parallel()
	w := setup(t, func(s *jobstest.Shape) { s.More = "execute_within: 18s" })
	w.down()
	w.Run()
	id := w.approved(jobstest.Call{}).ID
	x := w.AwaitTold(id, approvals.Failed, approvals.CallbackDelivered)
	require.Equal(t, "upstream_unreachable", x.Problem.Code)
	require.Contains(t, x.Problem.Detail, "before the execution deadline")
	require.Nil(t, x.Result)
	require.Equal(t, "upstream_unreachable", w.callbacks(id)[0].Data.Error.Code)
	w.RequireEvents(id, approvals.EventCreated, approvals.EventDecided, approvals.EventApproved,
		approvals.EventExecuting, approvals.EventFailed, approvals.EventCallbackDelivered)
}
