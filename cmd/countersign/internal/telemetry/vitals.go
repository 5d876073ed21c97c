package telemetry

import (
	"context"
	"log/slog"
	"time"

	"github.com/prometheus/client_golang/prometheus"

	"countersign/approvals"
	"countersign/db"
	"countersign/internal/deadline"
)

// vitalsTimeout bounds the queries of one scrape.
const vitalsTimeout = 5 * time.Second

// vitals counts the database's backlog on each scrape. Every process reports the same values, so alerts take the
// maximum.
type vitals struct {
	store Vital
	log   *slog.Logger

	up, waiting, oldest, tickets, unknown, stuck, approved, failingEndpoints, unlogged, logLag, checkpoint, workers, led, abandoned, configs, hold, failover, incidents *prometheus.Desc
}

func newVitals(store Vital, log *slog.Logger) *vitals {
	desc := func(name, help string, labels ...string) *prometheus.Desc {
		return prometheus.NewDesc(prometheus.BuildFQName(namespace, "", name), help, labels, nil)
	}
	return &vitals{
		store: store, log: log,
		up:               desc("database_up", "Whether the database queries for these metrics succeeded."),
		waiting:          desc("queue_waiting", "Items that are due and not started, by queue: jobs by kind, slack, callbacks. Counted up to 50,000.", "queue"),
		oldest:           desc("queue_oldest_seconds", "How long the oldest waiting item has been due, by queue.", "queue"),
		tickets:          desc("tickets_open", "Tickets that have not ended, by state. Counted up to 50,000.", "state"),
		unknown:          desc("outcomes_unknown", "Calls that may have happened and that an operator has to resolve."),
		stuck:            desc("executions_stuck", "Calls that have been in flight for longer than any upstream's timeout."),
		approved:         desc("approved_oldest_seconds", "How long the oldest approved call has been ready to send."),
		failingEndpoints: desc("endpoints_failing", "Callback endpoints that are disabled, or whose last attempt failed.", "state"),
		unlogged:         desc("audit_pending", "Events that are not in the audit log yet."),
		logLag:           desc("audit_lag_seconds", "Age of the oldest event that no signed checkpoint covers yet."),
		checkpoint:       desc("audit_checkpoint_age_seconds", "Age of the last signed checkpoint."),
		workers:          desc("workers", "Worker processes that sent a heartbeat in the last ten seconds."),
		led:              desc("river_led", "Whether a worker is River's leader, which schedules retries."),
		abandoned:        desc("jobs_abandoned", "Jobs that River discarded after too many failures in the last week."),
		configs:          desc("configurations", "Number of different configurations among the running processes."),
		hold:             desc("calls_on_hold", "Whether all upstream calls are on hold, by reason: halted (by an operator), log_held, log_unseen.", "reason"),
		incidents:        desc("incidents", "Faults that need an operator now, by kind. countersign doctor lists them.", "kind"),
		failover:         desc("database_failover", "Whether a failover of Postgres can lose commits, by state: safe, unsafe, unknown (Postgres shows no standby).", "state"),
	}
}

// Describe implements [prometheus.Collector].
func (v *vitals) Describe(out chan<- *prometheus.Desc) {
	for _, d := range []*prometheus.Desc{v.up, v.waiting, v.oldest, v.tickets, v.unknown, v.stuck, v.approved, v.failingEndpoints, v.unlogged, v.logLag, v.checkpoint, v.workers, v.led, v.abandoned, v.configs, v.hold, v.failover, v.incidents} {
		out <- d
	}
}

// Collect implements [prometheus.Collector]. If the query fails, it reports only database_up.
func (v *vitals) Collect(out chan<- prometheus.Metric) {
	ctx, cancel := context.WithTimeout(context.Background(), deadline.Of(vitalsTimeout))
	defer cancel()
	gauge := func(d *prometheus.Desc, value float64, labels ...string) {
		out <- prometheus.MustNewConstMetric(d, prometheus.GaugeValue, value, labels...)
	}
	now, err := v.store.Vitals(ctx)
	if err != nil {
		v.log.WarnContext(ctx, "cannot read the database metrics", slog.Any("error", err))
		gauge(v.up, 0)
		return
	}
	gauge(v.up, 1)
	for _, q := range now.Queues {
		gauge(v.waiting, float64(q.Waiting), q.Name)
		gauge(v.oldest, q.Oldest.Seconds(), q.Name)
	}
	for state, n := range now.Open {
		gauge(v.tickets, float64(n), string(state))
	}
	gauge(v.unknown, float64(now.Unknown))
	gauge(v.stuck, float64(now.Stuck))
	gauge(v.approved, now.ApprovedOldest.Seconds())
	gauge(v.failingEndpoints, float64(now.EndpointsDisabled), "disabled")
	gauge(v.failingEndpoints, float64(now.EndpointsFailing), "failing")
	gauge(v.unlogged, float64(now.Unlogged))
	gauge(v.logLag, now.LogLag.Seconds())
	if now.Checkpoint != nil {
		gauge(v.checkpoint, now.Checkpoint.Seconds())
	}
	gauge(v.workers, float64(now.Workers))
	gauge(v.abandoned, float64(now.Abandoned))
	gauge(v.configs, float64(now.Configurations))
	for _, reason := range approvals.Holds {
		gauge(v.hold, map[bool]float64{true: 1}[reason == now.Hold], string(reason))
	}
	gauge(v.led, map[bool]float64{true: 1}[now.Led])
	v.collectIncidents(ctx, out)
	v.collectFailover(ctx, out)
}

var _ Vital = (*db.Store)(nil)
