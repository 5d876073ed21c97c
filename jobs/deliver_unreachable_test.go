package jobs_test

import (
	"context"
	"fmt"
	"net"
	"net/http"
	"net/url"
	"syscall"
	"testing"

	"github.com/stretchr/testify/require"

	"countersign/approvals"
	"countersign/db/dbtest"
	"countersign/internal/egress"
	"countersign/jobs"
	"countersign/test/jobstest"
)

// cutOff returns the resolver of a process without a network.
func cutOff() *net.Resolver {
	return &net.Resolver{PreferGo: true, Dial: func(context.Context, string, string) (net.Conn, error) { return nil, syscall.ENETUNREACH }}
}

// posting gives a runner its own resolver for receivers.
func (w *world) posting(r *net.Resolver) func(*jobs.Config) {
	return func(c *jobs.Config) {
		deliverer, err := egress.NewDeliverer(egress.DelivererConfig{
			Policy: egress.Policy{AllowLoopback: true, AllowHTTP: true, AllowPorts: w.Config.Load().Egress.Callbacks.AllowPorts, Resolver: r},
			Now:    jobstest.WallClock,
		})
		require.NoError(w.TB, err)
		w.TB.Cleanup(deliverer.Close)
		c.Deliverer = deliverer
	}
}

// named gives the receiver a host name.
func (w *world) named() {
	w.TB.Helper()
	here, err := url.Parse(w.Receiver.URL())
	require.NoError(w.TB, err)
	w.Reload(func(s *jobstest.Shape) {
		s.Receiver = "http://receiver.test:" + here.Port()
		s.Swap = append(s.Swap, "allow_http: true", "allow_http: true, allow_ports: ["+here.Port()+"]")
	})
	w.origins(fmt.Sprintf(`{origin: %q, schedule: [0s, 1h]}`, w.Shape.Receiver))
}

// The failure does not count against the receiver.
func TestE2EAProcessThatCannotReachAReceiverLeavesItsCallbacksToOthers(t *testing.T) {
	t.Parallel()
	w := setup(t)
	w.named()
	resolver, _ := countingResolver(t)
	w.Run(w.posting(cutOff()))
	w.Run(w.posting(resolver))
	var ids []string
	for range 30 {
		ids = append(ids, w.Submit(jobstest.Call{Method: http.MethodPatch}).ID)
	}
	for _, id := range ids {
		w.AwaitTold(id, approvals.Denied, approvals.CallbackDelivered)
		w.RequireEvents(id, approvals.EventCreated, approvals.EventDenied, approvals.EventCallbackDelivered)
	}
	e := w.endpoint(w.Shape.Receiver)
	require.Zero(t, e.Failures)
	require.Zero(t, e.Health.Trips)
	require.Zero(t, e.FailedAt)
}

// This holds for any number of processes.
func TestE2EReceiverThatNoProcessReachesIsPaused(t *testing.T) {
	t.Parallel()
	for _, processes := range []int{1, 2} {
		t.Run(fmt.Sprint(processes), func(t *testing.T) {
			t.Parallel()
			w := setup(t)
			w.named()
			for range processes {
				w.Run(w.posting(cutOff()))
			}
			for range 12 {
				w.Submit(jobstest.Call{Method: http.MethodPatch})
			}
			dbtest.Eventually(t, "its breaker is open", func() bool { return w.endpoint(w.Shape.Receiver).Health.Trips > 0 })
		})
	}
}
