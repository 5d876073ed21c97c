package telemetry

import (
	"context"
	"log/slog"

	"github.com/prometheus/client_golang/prometheus"

	"countersign/db/durable"
)

// failoverReader is a [Vital] that also knows whether a failover can lose commits.
type failoverReader interface {
	Failover(ctx context.Context) (durable.Failover, error)
}

func (v *vitals) collectFailover(ctx context.Context, out chan<- prometheus.Metric) {
	reader, ok := v.store.(failoverReader)
	if !ok {
		return
	}
	found, err := reader.Failover(ctx)
	if err != nil {
		v.log.WarnContext(ctx, "cannot tell whether a failover can lose commits", slog.Any("error", err))
		found.Safety = durable.Unknown
	}
	for _, state := range []durable.Safety{durable.Safe, durable.Unsafe, durable.Unknown} {
		value := 0.0
		if state == found.Safety {
			value = 1
		}
		out <- prometheus.MustNewConstMetric(v.failover, prometheus.GaugeValue, value, string(state))
	}
}
