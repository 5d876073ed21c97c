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
	"countersign/db"
)

// Config says what to watch.
type Config struct {
	// Version of the build, a label of countersign_build_info.
	Version string
	// Getenv says where traces go, by OpenTelemetry's own variables. Required.
	Getenv func(string) string
	// Logger: nil means slog.Default().
	Logger *slog.Logger
}

// Telemetry takes what the parts of the service tell it. It is safe for concurrent use.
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

// New makes one. Traces are sent where OTEL_EXPORTER_OTLP_ENDPOINT (or …_TRACES_ENDPOINT)
// says, and nowhere without it.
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

// Watch has the queues and tickets of a store counted whenever somebody asks for the metrics.
func (t *Telemetry) Watch(store Vital) { t.registry.MustRegister(newVitals(store, t.log)) }

// Vital is a store that says how it is doing.
type Vital interface {
	Vitals(ctx context.Context) (db.Vitals, error)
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

// Close sends what traces are left, within the time that ctx allows.
func (t *Telemetry) Close(ctx context.Context) error {
	if err := t.stop(ctx); err != nil {
		return fmt.Errorf("send the last traces: %w", err)
	}
	return nil
}

// people is how long people take: from a second to a week.
var people = []float64{1, 5, 15, 60, 300, 900, 3600, 4 * 3600, 12 * 3600, 24 * 3600, 3 * 24 * 3600, 7 * 24 * 3600}

// machines is how long machines take: from a millisecond to a minute.
var machines = []float64{.001, .0025, .005, .01, .025, .05, .1, .25, .5, 1, 2.5, 5, 10, 30, 60}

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
		"waiting for a ticket.", machines, "method", "route", "status")
	t.jobs = histogram("job_seconds", "Duration of jobs run by this process. result is done, later (postponed) or error (retried).", machines, "kind", "result")
	t.jobsLate = histogram("job_late_seconds", "Delay between a job's due time and its start.", machines, "kind")
	t.events = counter("events_total", "Audit events that this process committed.", "type")
	for _, typ := range approvals.EventTypes() {
		t.events.WithLabelValues(string(typ)) // there at 0, or no rate sees the first one
	}
	t.refusals = counter("refusals_total", "Recorded refusals, by code: not_approver, self_approval, unchecked and so on.", "code")
	t.approval = histogram("approval_seconds", "From submit to the last approval, for tickets that people approved.", people, "rule")
	t.finished = counter("tickets_finished_total", "Tickets that ended, by rule and outcome.", "rule", "state")
	t.upstream = histogram("upstream_seconds", "Duration of upstream calls, by upstream and outcome.", machines, "upstream", "state")
	t.access = counter("access_calls_total", "Calls that get an access record and no ticket. outcome is responded, failed (no response) or refused "+
		"(not started).", "upstream", "rule", "outcome")

	build := prometheus.NewGaugeVec(prometheus.GaugeOpts{Namespace: namespace, Name: "build_info", Help: "The build, as a label; always 1."}, []string{"version"})
	build.WithLabelValues(version).Set(1)
	t.registry.MustRegister(build, collectors.NewGoCollector(), collectors.NewProcessCollector(collectors.ProcessCollectorOpts{}))
}

const namespace = "countersign"
