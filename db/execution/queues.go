package execution

import (
	"context"
	"fmt"
	"strings"
	"time"

	"github.com/jackc/pgx/v5"

	"countersign/db/durable"
	"countersign/db/pg"
	"countersign/internal/health"
)

// TakeWaiting removes up to n tickets from the queue of a lane. Tickets of callers with the fewest claimed calls go
// first, then those that have waited longest. Enqueue or claim each returned ticket; otherwise it waits for the sweeper.
func (s *Store) TakeWaiting(ctx context.Context, lane string, n int) ([]string, error) {
	lock, take := `SELECT 1 FROM upstream_lanes WHERE name = $1 FOR UPDATE`, takeWaiting
	if strings.HasPrefix(lane, orderPrefix) {
		lock, take = `SELECT pg_advisory_xact_lock(hashtextextended($1, 0))`, takeInOrder
	}
	var out []string
	b := &pgx.Batch{} // one transaction: after the lock, every refused claim is in the queue
	b.Queue(lock, lane)
	b.Queue(take, lane, n).Query(func(rows pgx.Rows) (err error) {
		out, err = pgx.CollectRows(rows, pgx.RowTo[string])
		return err
	})
	return out, pg.Classify(s.pool.SendBatch(durable.Unconfirmed(ctx), b).Close()) // a claim checks each ticket again
}

// TakeOverdue removes up to n queued tickets whose execution deadline has passed. Enqueue a job for each: its claim
// ends the ticket.
func (s *Store) TakeOverdue(ctx context.Context, n int) ([]string, error) {
	return pg.QueryIDs(ctx, s.pool, `DELETE FROM lane_waiting WHERE ticket_id IN (
		SELECT ticket_id FROM lane_waiting WHERE until < statement_timestamp() ORDER BY until LIMIT $1) RETURNING ticket_id`, n)
}

// takeInOrder takes the earliest calls of an [OrderLane], from any caller.
const takeInOrder = `DELETE FROM lane_waiting WHERE ticket_id = ANY (ARRAY(
	SELECT ticket_id FROM lane_waiting WHERE lane = $1 ORDER BY since, ticket_id LIMIT $2)) RETURNING ticket_id`

// takeWaiting reads only the first tickets of each caller, however long the queue is.
const takeWaiting = `
	WITH RECURSIVE callers (name) AS (
		(SELECT caller FROM lane_waiting WHERE lane = $1 ORDER BY caller LIMIT 1)
		UNION ALL
		SELECT (SELECT caller FROM lane_waiting WHERE lane = $1 AND caller > name ORDER BY caller LIMIT 1) FROM callers WHERE name IS NOT NULL
	), busy AS (
		SELECT t.caller, count(*) AS n FROM tickets t JOIN calls c ON c.ticket_id = t.id
		WHERE t.claimed_by IS NOT NULL AND NOT ` + isRun + ` AND $1 IN ('upstream/' || c.upstream, 'caller/' || t.caller) GROUP BY 1
	), first AS (
		SELECT w.ticket_id, w.since, coalesce(b.n, 0) + row_number() OVER (PARTITION BY w.caller ORDER BY w.since, w.ticket_id) AS turn
		FROM callers CROSS JOIN LATERAL (
			SELECT * FROM lane_waiting WHERE lane = $1 AND caller = callers.name ORDER BY since, ticket_id LIMIT $2) w
		LEFT JOIN busy b ON b.caller = w.caller
	), taken AS (
		DELETE FROM lane_waiting WHERE ticket_id IN (SELECT ticket_id FROM first ORDER BY turn, since, ticket_id LIMIT $2) RETURNING ticket_id
	)
	SELECT ticket_id FROM taken JOIN first USING (ticket_id) ORDER BY turn, since, ticket_id`

// Line is the queue of a lane.
type Line struct {
	// Lane is its name. Waiting counts its tickets, up to 1,000, and Claimed the calls in progress.
	Lane             string
	Waiting, Claimed int
	// Health is the state of the lane's rate limit and circuit breaker.
	Health health.State
}

// Room returns how many queued calls could start now, up to limit, and how long the next one must wait. The wait is
// zero if it is not known.
func (l Line) Room(lane Lane, now time.Time, limit int) (n int, wait time.Duration) {
	limit = min(limit, l.Waiting)
	if !lane.Pausable { // retry_on may have been removed
		l.Health.PausedUntil, l.Health.ProbeEvery = time.Time{}, 0
	}
	for state := l.Health; n < limit; n++ {
		if lane.Slots > 0 && l.Claimed+n >= lane.Slots {
			return n, 0
		}
		if state, wait = state.Admit(now, lane.Limits); wait > 0 {
			return n, wait
		}
	}
	return n, 0
}

// Lines lists the lanes that have queued tickets, except for those of [OrderLane]. It also returns the database's time.
func (s *Store) Lines(ctx context.Context) (out []Line, now time.Time, err error) {
	snapshot := laneSnapshot{}
	b := &pgx.Batch{}
	b.Queue(`WITH RECURSIVE lanes (name) AS (
			(SELECT lane FROM lane_waiting ORDER BY lane LIMIT 1)
			UNION ALL SELECT (SELECT lane FROM lane_waiting WHERE lane > name ORDER BY lane LIMIT 1) FROM lanes WHERE name IS NOT NULL
		)
		SELECT w.name, (SELECT count(*) FROM (SELECT FROM lane_waiting WHERE lane = w.name LIMIT 1000) first), 0, coalesce(l.health, '{}')
		FROM lanes w LEFT JOIN upstream_lanes l ON l.name = w.name WHERE NOT starts_with(w.name, '` + orderPrefix + `') ORDER BY w.name`).Query(func(rows pgx.Rows) (err error) {
		out, err = pgx.CollectRows(rows, pgx.RowToStructByPos[Line])
		return err
	})
	b.Queue(claimedByLane + ` WHERE EXISTS (SELECT FROM lane_waiting) GROUP BY 1, 2`).Query(snapshot.readCalls)
	b.Queue(`SELECT clock_timestamp()`).QueryRow(func(row pgx.Row) error { return row.Scan(&now) })
	if err := s.pool.SendBatch(ctx, b).Close(); err != nil {
		return nil, time.Time{}, pg.Classify(fmt.Errorf("list lane queues: %w", err))
	}
	for i, l := range out {
		for _, c := range snapshot.calls {
			if l.Lane == (Lane{Upstream: c.Upstream}).Name() || l.Lane == (Lane{Caller: c.Caller}).Name() {
				out[i].Claimed += c.N
			}
		}
	}
	return out, now, nil
}

// ForgetWaiting removes tickets that no longer wait for a call from the queues.
func (s *Store) ForgetWaiting(ctx context.Context) error {
	const movedOn = `NOT EXISTS (SELECT FROM tickets t WHERE t.id = ticket_id AND t.state IN ('approved', 'executing'))`
	_, err := s.pool.Exec(ctx, `WITH places AS (DELETE FROM call_order WHERE `+movedOn+`), delays AS (DELETE FROM call_delays WHERE `+movedOn+`),
		reads AS (DELETE FROM unanswered_reads WHERE NOT EXISTS (SELECT FROM tickets t WHERE t.id = ticket_id AND t.state = 'outcome_unknown'))
		DELETE FROM lane_waiting w USING tickets t
		WHERE t.id = w.ticket_id AND (t.state NOT IN ('approved', 'executing') OR t.claimed_by IS NOT NULL)`)
	return pg.Classify(err)
}
