package telemetry

import (
	"context"
	"log/slog"

	"github.com/prometheus/client_golang/prometheus"

	"countersign/internal/incident"
)

// incidentReader is a [Vital] that also lists incidents.
type incidentReader interface {
	Incidents(ctx context.Context) ([]incident.Incident, error)
}

func (v *vitals) collectIncidents(ctx context.Context, out chan<- prometheus.Metric) {
	reader, ok := v.store.(incidentReader)
	if !ok {
		return
	}
	list, err := reader.Incidents(ctx)
	if err != nil {
		v.log.WarnContext(ctx, "cannot list the incidents", slog.Any("error", err))
		return
	}
	counts := make(map[incident.Kind]float64)
	for _, i := range list {
		counts[i.Kind]++
	}
	for _, kind := range incident.Kinds() {
		out <- prometheus.MustNewConstMetric(v.incidents, prometheus.GaugeValue, counts[kind], string(kind))
	}
}
