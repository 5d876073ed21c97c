package faults

import (
	"context"
	"time"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgxpool"

	"countersign/db/durable"
	"countersign/db/pg"
	"countersign/db/riversql"
	"countersign/internal/incident"
)

// The table call_failures has the calls that wait after a failure of their upstream.

// waitingCall selects the ticket $1 with its call.
const waitingCall = ` FROM tickets t JOIN calls c ON c.ticket_id = t.id WHERE t.id = $1 AND t.approved_at IS NOT NULL`

// QueueWait queues the statement that records that a call waits because of its upstream. Unlike a delay, that outlasts an
// attempt. outlasts is false for a call that does not wait for the end of an outage.
func QueueWait(queue func(sql string, args ...any) *pgx.QueuedQuery, id string, outlasts bool) {
	queue(`INSERT INTO call_failures (ticket_id, approved_at, outlasts) SELECT t.id, t.approved_at, $2`+waitingCall+`
		ON CONFLICT (ticket_id, approved_at) DO UPDATE SET last_at = clock_timestamp(), outlasts = $2`, id, outlasts)
}

// QueueWaitEnd queues the statement that records that a call now waits for something other than its upstream.
func QueueWaitEnd(queue func(sql string, args ...any) *pgx.QueuedQuery, id string) {
	queue(`DELETE FROM call_failures WHERE ticket_id = $1`, id)
}

// QueueUnsent queues the statement that stores the observation of a call which its upstream keeps from starting.
func QueueUnsent(queue func(sql string, args ...any) *pgx.QueuedQuery, id string, cause incident.Cause) {
	queue(`INSERT INTO upstream_signs (upstream, data) SELECT c.upstream, $2`+waitingCall,
		id, pg.MustJSON(incident.Observation{Cause: cause, Approved: true, Ticket: id}))
}

// waitsSQL selects the approved calls that wait, by upstream. No one tries a call under on_repeat while no request waits for it, so only
// its recent failure counts. $1 and $2 say when each upstream last recovered. Only a call that has failed since can be stuck.
const waitsSQL = `SELECT upstream, count(*), min(ticket_id) COLLATE "default",
		CASE WHEN max(until) FILTER (WHERE failing) - min(first_at) FILTER (WHERE failing) >= $3::interval THEN min(first_at) FILTER (WHERE failing) END
	FROM (SELECT f.*, w.*, f.last_at > r.succeeded_at AS failing FROM call_failures f, LATERAL (
			SELECT c.upstream, CASE WHEN c.plan ? 'on_repeat' THEN f.last_at ELSE statement_timestamp() END AS until
			FROM tickets t JOIN calls c ON c.ticket_id = t.id
			WHERE t.id = f.ticket_id AND t.approved_at = f.approved_at AND ` + pg.UnindexedState + ` IN ('approved', 'executing')
			AND f.outlasts OFFSET 0) w
		JOIN unnest($1::text[], $2::timestamptz[]) r (upstream, succeeded_at) USING (upstream)
		WHERE w.until > statement_timestamp() - $3::interval) waiting
	GROUP BY upstream`

// takeEndedSQL deletes the rows of calls that no longer wait, and selects those that ran out of time or lost their
// entry in retry_on. While calls are stopped, the upstream is not the reason for that.
const takeEndedSQL = `WITH ended AS (DELETE FROM call_failures WHERE ctid = ANY (ARRAY(SELECT f.ctid FROM call_failures f WHERE NOT coalesce((
		SELECT t.approved_at = f.approved_at AND t.finished_at IS NULL FROM tickets t WHERE t.id = f.ticket_id), false) FOR UPDATE SKIP LOCKED)) RETURNING *)
	SELECT w.upstream, f.ticket_id, f.last_at, w.in_doubt, w.allowed FROM ended f, LATERAL (
		SELECT c.upstream, ended_in_doubt(t.state, send_state(t.state, t.result, t.problem, t.grant_state, t.id), c.method, t.result, t.problem) AS in_doubt,
			(NOT f.outlasts)::int AS allowed
		FROM tickets t JOIN calls c ON c.ticket_id = t.id
		WHERE t.id = f.ticket_id AND t.approved_at = f.approved_at
		AND (t.problem->>'code' = 'approval_stale' OR typed_problem(t.problem)->>'cause' = 'retry_unlisted')
		AND (NOT c.plan ? 'on_repeat' OR f.last_at > t.finished_at - $1::interval) OFFSET 0) w
	WHERE NOT ` + riversql.ExecutePaused + ` AND NOT EXISTS (SELECT FROM audit_status WHERE held) ORDER BY f.ticket_id`

// CheckWaits brings the records up to date with the calls that wait, and with those that have run out of time.
func CheckWaits(ctx context.Context, pool *pgxpool.Pool) error {
	var needed bool
	const neededSQL = `SELECT EXISTS (SELECT FROM call_failures) OR EXISTS (SELECT FROM upstream_faults WHERE data ?| '{open,waiting}')`
	if err := pool.QueryRow(durable.Unconfirmed(ctx), neededSQL).Scan(&needed); err != nil || !needed {
		return pg.Classify(err)
	}
	return update(ctx, pool, nil, func(ctx context.Context, tx pgx.Tx, records Records, now time.Time) error {
		if err := applyEnded(ctx, tx, records); err != nil {
			return err
		}
		return applyWaits(ctx, tx, records, now)
	})
}

func applyEnded(ctx context.Context, tx pgx.Tx, records Records) error {
	var o incident.Observation
	rows, _ := tx.Query(ctx, takeEndedSQL, incident.StuckAfter) // ForEachRow returns the error
	_, err := pgx.ForEachRow(rows, []any{&o.Upstream, &o.Ticket, &o.At, &o.InDoubt, &o.Allowed}, func() error {
		if r, ok := records[o.Upstream]; ok {
			records[o.Upstream] = r.Lose(o)
		}
		return nil
	})
	return err
}

func applyWaits(ctx context.Context, tx pgx.Tx, records Records, now time.Time) error {
	var names []string
	var recoveries []time.Time
	for name, r := range records {
		names = append(names, name)
		recoveries = append(recoveries, r.SucceededAt)
	}
	var upstream string
	var w incident.Waits
	var stuckSince *time.Time
	waits := make(map[string]incident.Waits)
	rows, _ := tx.Query(ctx, waitsSQL, names, recoveries, incident.StuckAfter) // ForEachRow returns the error
	_, err := pgx.ForEachRow(rows, []any{&upstream, &w.Count, &w.Oldest, &stuckSince}, func() error {
		w.StuckSince = pg.UTC(stuckSince)
		waits[upstream] = w
		return nil
	})
	for name, r := range records {
		records[name] = r.With(waits[name], now)
	}
	return err
}
