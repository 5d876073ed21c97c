package execution

import (
	"context"
	"fmt"
	"time"

	"github.com/jackc/pgx/v5"

	"countersign/approvals"
	"countersign/db/auditlog"
	"countersign/db/pg"
	"countersign/db/riversql"
	"countersign/db/tickets"
)

// Vitals is the health of the whole installation: its backlogs and what needs an operator.
type Vitals struct {
	// Queues has an entry for each job queue, for Slack messages and for callbacks, even if it is empty.
	Queues []QueueVitals
	// Open counts the tickets that have not ended, by state.
	Open map[approvals.State]int64
	// Unknown counts calls with an unknown outcome, which wait for an operator. Stuck counts calls that have been
	// executing for too long.
	Unknown, Stuck int64
	// ApprovedOldest is how long the oldest approved call has been ready to send. It grows while an upstream is
	// unreachable or calls are halted.
	ApprovedOldest time.Duration
	// EndpointsDisabled and EndpointsFailing count callback endpoints.
	EndpointsDisabled, EndpointsFailing int64
	// Unlogged counts the events that are not in the log yet. LogLag is the age of the oldest event that no checkpoint
	// covers. During a restore stop, events still enter it, so only LogLag grows.
	Unlogged int64
	LogLag   time.Duration
	// Checkpoint is the age of the latest checkpoint, or nil if there is none.
	Checkpoint *time.Duration
	// Workers counts the workers with a heartbeat in the last ten seconds. Abandoned counts the jobs that River
	// discarded after their last attempt in the past week. Led reports whether a worker is River's leader, which
	// schedules retries.
	Workers, Abandoned int64
	Led                bool
	// Configurations counts the different configurations of the running processes.
	Configurations int64
	// Hold is the reason why calls are stopped, if any.
	Hold approvals.Hold
}

// QueueVitals is the number of due items in a queue, and how long the oldest has been due.
type QueueVitals struct {
	Name    string
	Waiting int64
	Oldest  time.Duration
}

// Counts that could reach millions use an index and stop at 50,000. That is enough to show a problem, and cheap enough
// to run every few seconds.
//
// The age of a Slack message counts from its creation. While Slack is down, each message is repeatedly postponed by up
// to a minute, so by its due time none would look late.
const (
	queueVitals = riversql.Backlog + `
		UNION ALL
		SELECT 'slack', count(*), coalesce(clock_timestamp() - min(created_at), '0') FROM (
			SELECT created_at FROM slack_outbox WHERE state = 'sending'
			UNION ALL SELECT created_at FROM slack_outbox WHERE state IN ('queued', 'unknown') LIMIT 50000) s
		UNION ALL
		SELECT 'callbacks', count(*), coalesce(clock_timestamp() - min(next_attempt_at), '0') FROM (
			SELECT d.next_attempt_at FROM deliveries d LEFT JOIN callback_endpoints e ON e.id = d.endpoint_id
			WHERE d.state = 'pending' AND d.next_attempt_at <= clock_timestamp() AND e.disabled_at IS NULL LIMIT 50000) d
		ORDER BY 1`
	openVitals     = `SELECT state, count(*) FROM (SELECT state FROM tickets WHERE finished_at IS NULL LIMIT 50000) t GROUP BY state`
	approvedVitals = `SELECT coalesce(clock_timestamp() - min(due), '0') FROM (
		SELECT greatest(t.approved_at, c.not_before) AS due FROM tickets t JOIN calls c ON c.ticket_id = t.id
		WHERE (t.state = 'approved' OR ` + tickets.AwaitsRetrySQL + `) AND NOT ` + tickets.AwaitsRequestSQL + ` LIMIT 50000) a WHERE due <= clock_timestamp()`
	// stuckCalls allows three minutes, plus what an upstream's timeout has above 50 s. A live worker's allowed GET may be a
	// watch, which has no total timeout.
	stuckCalls = `SELECT count(*) FROM tickets t JOIN calls c ON c.ticket_id = t.id
		WHERE t.state = 'executing' AND t.claimed_by IS NOT NULL AND t.updated_at < clock_timestamp() - interval '3 minutes' - make_interval(secs => greatest(0, (
			SELECT substring(s.settings FROM '"Timeout":([0-9]{1,15})')::bigint / 1e9 - 50 FROM upstream_settings s WHERE s.digest = c.plan->>'upstream_digest')))
		AND NOT ` + isRun + ` AND NOT (c.method = 'GET' AND c.plan->>'action' = 'allow' AND EXISTS (SELECT FROM workers w WHERE w.id = t.claimed_by))`
	otherVitals = `SELECT
		(SELECT count(*) FROM (SELECT FROM tickets WHERE state = 'outcome_unknown' LIMIT 50000) u),
		(` + stuckCalls + `),
		(SELECT count(*) FROM callback_endpoints WHERE disabled_at IS NOT NULL),
		(SELECT count(*) FROM callback_endpoints WHERE disabled_at IS NULL AND failing_since IS NOT NULL),
		(SELECT count(*) FROM (SELECT FROM audit_pending LIMIT 50000) p),
		coalesce(clock_timestamp() - (` + auditlog.UnsignedSince + `), '0'),
		(SELECT clock_timestamp() - at FROM audit_checkpoints ORDER BY size DESC LIMIT 1),
		(SELECT count(*) FROM workers WHERE heartbeat_at BETWEEN clock_timestamp() - interval '10 seconds' AND clock_timestamp() + interval '10 seconds'),
		(` + riversql.CountDiscarded + `),
		EXISTS (` + riversql.Leader + `),
		(SELECT count(DISTINCT config) FROM processes WHERE seen_at > clock_timestamp() - $1::interval)`
)

// JobQueues are the job queues that [Store.Vitals] reports. Each job kind has its own queue.
var JobQueues = []string{"notify", "update_card", "remind", "escalate", "expire", "release", "execute", "deliver", "reencrypt", "mail"}

// Vitals reads the health of the installation, for operators and alerts. It takes several milliseconds, so keep it off
// the request path.
func (s *Store) Vitals(ctx context.Context) (Vitals, error) {
	v := Vitals{Open: map[approvals.State]int64{
		approvals.Pending: 0, approvals.NeedsInfo: 0, approvals.Approved: 0, approvals.Executing: 0,
	}}
	b := &pgx.Batch{}
	b.Queue(queueVitals, JobQueues).Query(func(rows pgx.Rows) (err error) {
		v.Queues, err = pgx.CollectRows(rows, pgx.RowToStructByPos[QueueVitals])
		return err
	})
	b.Queue(openVitals).Query(func(rows pgx.Rows) error {
		var state approvals.State
		var n int64
		_, err := pgx.ForEachRow(rows, []any{&state, &n}, func() error { v.Open[state] = n; return nil })
		return err
	})
	b.Queue(approvedVitals).QueryRow(func(row pgx.Row) error { return row.Scan(&v.ApprovedOldest) })
	b.Queue(otherVitals, ProcessSeen).QueryRow(func(row pgx.Row) error {
		return row.Scan(&v.Unknown, &v.Stuck, &v.EndpointsDisabled, &v.EndpointsFailing, &v.Unlogged, &v.LogLag, &v.Checkpoint, &v.Workers, &v.Abandoned, &v.Led, &v.Configurations)
	})
	b.Queue(stopsSQL).QueryRow(func(row pgx.Row) error {
		h, err := s.readStops(row)
		v.Hold = h.reason()
		return err
	})
	if err := s.pool.SendBatch(ctx, b).Close(); err != nil {
		return Vitals{}, pg.Classify(fmt.Errorf("read vitals: %w", err))
	}
	return v, nil
}
