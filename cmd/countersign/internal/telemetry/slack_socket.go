package telemetry

import "github.com/prometheus/client_golang/prometheus"

// WatchSlackSocket exports the number of this process's open Socket Mode connections.
func (t *Telemetry) WatchSlackSocket(open func() int) {
	t.registry.MustRegister(prometheus.NewGaugeFunc(prometheus.GaugeOpts{
		Namespace: namespace, Name: "slack_socket_connections",
		Help: "Open Socket Mode connections of this process. While every process has none, no click arrives.",
	}, func() float64 { return float64(open()) }))
}
