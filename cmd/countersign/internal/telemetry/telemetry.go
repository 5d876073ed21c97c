package telemetry

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"net/http"
	"time"

	"github.com/jackc/pgx/v5"
	"github.com/prometheus/client_golang/prometheus"
	"github.com/prometheus/client_golang/prometheus/collectors"
	"github.com/prometheus/client_golang/prometheus/promhttp"
	"go.opentelemetry.io/otel/trace"

	"countersign/approvals"
	"countersign/db/execution"
)

// Config holds the settings of a [Telemetry].
type Config struct {
	// Version of the build, a label of countersign_build_info.
	Version string
	// Getenv reads OpenTelemetry's variables, which say where traces go. Required.
	Getenv func(string) string
	// Logger: nil means slog.Default().
	Logger *slog.Logger
}

// Telemetry records metrics and traces. It is safe for concurrent use.
type Telemetry struct {
	registry *prometheus.Registry
	log      *slog.Logger
	tracer   trace.Tracer
	provider trace.TracerProvider
	stop     func(context.Context) error

	requests *prometheus.HistogramVec
	jobs     *prometheus.HistogramVec
	jobsLate *prometheus.HistogramVec
	events   *prometheus.CounterVec
	refusals *prometheus.CounterVec
	approval *prometheus.HistogramVec
	finished *prometheus.CounterVec
	upstream *prometheus.HistogramVec
	access   *prometheus.CounterVec
}

// New returns a Telemetry. It sends traces only if OTEL_EXPORTER_OTLP_ENDPOINT or OTEL_EXPORTER_OTLP_TRACES_ENDPOINT is
// set.
func New(ctx context.Context, c Config) (*Telemetry, error) {
	if c.Getenv == nil {
		return nil, errors.New("telemetry.New: Getenv is required")
	}
	if c.Logger == nil {
		c.Logger = slog.Default()
	}
	t := &Telemetry{registry: prometheus.NewRegistry(), log: c.Logger}
	t.makeMetrics(c.Version)
	if err := t.makeTracer(ctx, c); err != nil {
		return nil, err
	}
	return t, nil
}

// Watch counts a store's queues and tickets on each scrape.
func (t *Telemetry) Watch(store Vital) { t.registry.MustRegister(newVitals(store, t.log)) }

// Vital is a store that reports its backlog.
type Vital interface {
	Vitals(ctx context.Context) (execution.Vitals, error)
}

// Metrics serves the metrics in the formats of Prometheus and OpenMetrics.
func (t *Telemetry) Metrics() http.Handler {
	return promhttp.HandlerFor(t.registry, promhttp.HandlerOpts{
		ErrorLog: slog.NewLogLogger(t.log.Handler(), slog.LevelWarn), ErrorHandling: promhttp.ContinueOnError,
		MaxRequestsInFlight: 4, Timeout: 10 * time.Second, EnableOpenMetrics: true,
	})
}

// QueryTracer traces statements; nil when no traces are sent.
func (t *Telemetry) QueryTracer() pgx.QueryTracer {
	if t.provider == nil {
		return nil
	}
	return queryTracer{t.tracer}
}

// Close sends the remaining traces until ctx ends.
func (t *Telemetry) Close(ctx context.Context) error {
	if err := t.stop(ctx); err != nil {
		return fmt.Errorf("send the last traces: %w", err)
	}
	return nil
}

// humanBuckets range from a second to a week.
var humanBuckets = []float64{1, 5, 15, 60, 300, 900, 3600, 4 * 3600, 12 * 3600, 24 * 3600, 3 * 24 * 3600, 7 * 24 * 3600}

// machineBuckets range from a millisecond to a minute.
var machineBuckets = []float64{.001, .0025, .005, .01, .025, .05, .1, .25, .5, 1, 2.5, 5, 10, 30, 60}

func (t *Telemetry) makeMetrics(version string) {
	histogram := func(name, help string, buckets []float64, labels ...string) *prometheus.HistogramVec {
		v := prometheus.NewHistogramVec(prometheus.HistogramOpts{Namespace: namespace, Name: name, Help: help, Buckets: buckets}, labels)
		t.registry.MustRegister(v)
		return v
	}
	counter := func(name, help string, labels ...string) *prometheus.CounterVec {
		v := prometheus.NewCounterVec(prometheus.CounterOpts{Namespace: namespace, Name: name, Help: help}, labels)
		t.registry.MustRegister(v)
		return v
	}
	t.requests = histogram("http_request_seconds", "Request duration by route template and status. It includes time spent "+
		"waiting for a ticket.", machineBuckets, "method", "route", "status")
	t.jobs = histogram("job_seconds", "Duration of jobs run by this process. result is done, later (postponed) or error (retried).", machineBuckets, "kind", "result")
	t.jobsLate = histogram("job_late_seconds", "Delay between a job's due time and its start.", machineBuckets, "kind")
	t.events = counter("events_total", "Audit events that this process committed.", "type")
	for _, typ := range approvals.EventTypes() {
		t.events.WithLabelValues(string(typ)) // start at 0, or rate() misses the first event
	}
	t.refusals = counter("refusals_total", "Recorded refusals, by code: not_approver, self_approval, unchecked and so on.", "code")
	t.approval = histogram("approval_seconds", "From submit to the last approval, for tickets that people approved.", humanBuckets, "rule")
	t.finished = counter("tickets_finished_total", "Tickets that ended, by rule and outcome.", "rule", "state")
	t.upstream = histogram("upstream_seconds", "Duration of upstream calls, by upstream and outcome.", machineBuckets, "upstream", "state")
	t.access = counter("access_calls_total", "Calls that get an access record and no ticket. outcome is responded, failed (no response) or refused "+
		"(not started).", "upstream", "rule", "outcome")

	build := prometheus.NewGaugeVec(prometheus.GaugeOpts{Namespace: namespace, Name: "build_info", Help: "The build, as a label; always 1."}, []string{"version"})
	build.WithLabelValues(version).Set(1)
	t.registry.MustRegister(build, collectors.NewGoCollector(), collectors.NewProcessCollector(collectors.ProcessCollectorOpts{}))
}

const namespace = "countersign"
