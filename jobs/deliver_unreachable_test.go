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
	"countersign/egress"
	"countersign/jobs"
)

// cutOff returns the resolver of a process without a network.
func cutOff() *net.Resolver {
	return &net.Resolver{PreferGo: true, Dial: func(context.Context, string, string) (net.Conn, error) { return nil, syscall.ENETUNREACH }}
}

// posting gives a runner its own resolver for receivers.
func (w *world) posting(r *net.Resolver) func(*jobs.Config) {
	return func(c *jobs.Config) {
		deliverer, err := egress.NewDeliverer(egress.DelivererConfig{
			Policy: egress.Policy{AllowLoopback: true, AllowHTTP: true, AllowPorts: w.config.Load().Egress.Callbacks.AllowPorts, Resolver: r},
			Now:    wallClock,
		})
		require.NoError(w.tb, err)
		w.tb.Cleanup(deliverer.Close)
		c.Deliverer = deliverer
	}
}

// named gives the receiver a host name.
func (w *world) named() {
	w.tb.Helper()
	here, err := url.Parse(w.receiver.url())
	require.NoError(w.tb, err)
	w.reload(func(s *shape) {
		s.receiver = "http://receiver.test:" + here.Port()
		s.swap = append(s.swap, "allow_http: true", "allow_http: true, allow_ports: ["+here.Port()+"]")
	})
	w.origins(fmt.Sprintf(`{origin: %q, schedule: [0s, 1h]}`, w.shape.receiver))
}

// The failure does not count against the receiver.
func TestE2EAProcessThatCannotReachAReceiverLeavesItsCallbacksToOthers(t *testing.T) {
	t.Parallel()
	w := setup(t)
	w.named()
	resolver, _ := countingResolver(t)
	w.run(w.posting(cutOff()))
	w.run(w.posting(resolver))
	var ids []string
	for range 30 {
		ids = append(ids, w.submit(call{method: http.MethodPatch}).ID)
	}
	for _, id := range ids {
		w.awaitTold(id, approvals.Denied, approvals.CallbackDelivered)
		w.requireEvents(id, approvals.EventCreated, approvals.EventDenied, approvals.EventCallbackDelivered)
	}
	e := w.endpoint(w.shape.receiver)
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
				w.run(w.posting(cutOff()))
			}
			for range 12 {
				w.submit(call{method: http.MethodPatch})
			}
			dbtest.Eventually(t, "its breaker is open", func() bool { return w.endpoint(w.shape.receiver).Health.Trips > 0 })
		})
	}
}
