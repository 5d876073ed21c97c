package telemetry

import (
	"time"

	"github.com/prometheus/client_golang/prometheus"
)

// certificates exports the expiry of the certificates in the current configuration.
type certificates struct {
	ends func() map[string]time.Time
	end  *prometheus.Desc
}

// WatchCertificates exports the expiry times that ends returns, by destination.
func (t *Telemetry) WatchCertificates(ends func() map[string]time.Time) {
	t.registry.MustRegister(&certificates{ends: ends, end: prometheus.NewDesc(prometheus.BuildFQName(namespace, "", "certificate_end_timestamp_seconds"),
		"Expiry of the server's certificate, or of a client certificate for an upstream or a callback receiver, as a Unix time.", []string{"to"}, nil)})
}

// Describe implements [prometheus.Collector].
func (c *certificates) Describe(out chan<- *prometheus.Desc) { out <- c.end }

// Collect implements [prometheus.Collector]. It reads the configuration.
func (c *certificates) Collect(out chan<- prometheus.Metric) {
	for who, end := range c.ends() {
		out <- prometheus.MustNewConstMetric(c.end, prometheus.GaugeValue, float64(end.Unix()), who)
	}
}
