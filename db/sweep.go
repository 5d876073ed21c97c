package db

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"strconv"
	"time"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgxpool"

	"countersign/approvals"
	"countersign/envelope"
)

// What a sweeper looks for: each takes how long it has been so, and how many there are to be at most.
const (
	overdue = `SELECT id FROM tickets WHERE wake_at < statement_timestamp() - $1::interval ORDER BY wake_at LIMIT $2`
	// Sets are taken from each other: with a job looked up for each ticket, a line of calls that are halted would cost its square. No job of
	// a call is put off for longer than minutes, but by a process whose clock is ahead: River goes by that.
	unstarted = `SELECT t.id FROM tickets t JOIN calls c ON c.ticket_id = t.id
		WHERE t.id = ANY (ARRAY(
			SELECT id FROM tickets WHERE state IN ('approved', 'executing') AND claimed_by IS NULL AND updated_at < clock_timestamp() - $1::interval
			EXCEPT SELECT args->>'ticket_id' FROM river_job WHERE queue = 'execute' AND state IN ('available', 'scheduled', 'retryable', 'running')
				AND scheduled_at < clock_timestamp() + interval '5 minutes'
			EXCEPT SELECT ticket_id FROM lane_waiting))
		AND NOT (t.state = 'approved' AND t.released_at IS NULL AND c.not_before IS NOT NULL AND c.not_before > t.approved_at)
		ORDER BY t.updated_at LIMIT $2`
)

// Claim is a ticket held by a worker.
type Claim struct {
	TicketID string
	Epoch    int64
}

// Orphans lists claims whose worker is gone: retired, dismissed or never heard.
func (s *Store) Orphans(ctx context.Context, limit int) ([]Claim, error) {
	rows, err := s.pool.Query(ctx, `SELECT t.id, t.epoch FROM tickets t LEFT JOIN workers w ON w.id = t.claimed_by
		WHERE t.state IN ('approved', 'executing') AND t.claimed_by IS NOT NULL AND w.id IS NULL ORDER BY t.updated_at LIMIT $1`, limit)
	if err != nil {
		return nil, classify(fmt.Errorf("list orphans: %w", err))
	}
	out, err := pgx.CollectRows(rows, pgx.RowToStructByPos[Claim])
	return out, classify(err)
}

// ClaimsOf lists the claims a worker holds.
func (s *Store) ClaimsOf(ctx context.Context, worker string) ([]Claim, error) {
	rows, err := s.pool.Query(ctx, `SELECT id, epoch FROM tickets
		WHERE state IN ('approved', 'executing') AND claimed_by = $1 ORDER BY updated_at`, worker)
	if err != nil {
		return nil, classify(fmt.Errorf("list claims: %w", err))
	}
	out, err := pgx.CollectRows(rows, pgx.RowToStructByPos[Claim])
	return out, classify(err)
}

// putBack has a job worked again, unless that was its last attempt.
const putBack = `scheduled_at = clock_timestamp(), state = CASE WHEN attempt < max_attempts THEN 'available' ELSE 'discarded' END::river_job_state,
	finalized_at = CASE WHEN attempt >= max_attempts THEN clock_timestamp() END`

// RescueJobs puts jobs back that were running on workers that are
// gone, whatever their kind, and jobs of the kinds that have been running for longer than any
// of them may: what came of them was not written down. It returns how many. Their attempts stay counted, so that a
// job that kills its process does not come for ever: after the last it is discarded.
func (s *Store) RescueJobs(ctx context.Context, longest time.Duration, kinds []string) (int64, error) {
	tag, err := s.pool.Exec(ctx, `UPDATE river_job j SET `+putBack+`
		WHERE j.state = 'running' AND (j.kind = ANY($2) AND j.attempted_at < clock_timestamp() - $1::interval OR NOT EXISTS (
			SELECT 1 FROM workers w WHERE w.id = j.attempted_by[array_upper(j.attempted_by, 1)]))`, longest, kinds)
	return tag.RowsAffected(), classify(err)
}

// StrayJobs lists the jobs that a worker has been given longer than lease ago and not handed back.
func (s *Store) StrayJobs(ctx context.Context, worker string, lease time.Duration) ([]int64, error) {
	rows, err := s.pool.Query(ctx, `SELECT id FROM river_job
		WHERE state = 'running' AND attempted_by[array_upper(attempted_by, 1)] = $1 AND attempted_at < clock_timestamp() - $2::interval`, worker, lease)
	if err != nil {
		return nil, classify(err)
	}
	out, err := pgx.CollectRows(rows, pgx.RowTo[int64])
	return out, classify(err)
}

// ReturnJobs puts jobs back that a worker has been given longer than lease ago and is not at, as RescueJobs does.
func (s *Store) ReturnJobs(ctx context.Context, worker string, lease time.Duration, ids []int64) error {
	_, err := s.pool.Exec(ctx, `UPDATE river_job SET `+putBack+`
		WHERE id = ANY($3) AND state = 'running' AND attempted_by[array_upper(attempted_by, 1)] = $1 AND attempted_at < clock_timestamp() - $2::interval`,
		worker, lease, ids)
	return classify(err)
}

// Promote has some of the jobs of a queue that others have been going before, for longer than after, stand at the end of the common line:
// whoever asks for much waits for others, and not for ever. The longest waiting come first.
func (s *Store) Promote(ctx context.Context, queue string, after time.Duration, most int) error {
	_, err := s.pool.Exec(ctx, `UPDATE river_job SET priority = 1, scheduled_at = clock_timestamp() WHERE id IN (
		SELECT id FROM river_job WHERE state = 'available' AND queue = $1 AND priority > 1 AND scheduled_at < clock_timestamp() - $2::interval
		ORDER BY priority, scheduled_at, id LIMIT $3 FOR UPDATE SKIP LOCKED)`, queue, after, most)
	return classify(err)
}

// Exclusively runs f unless another process is running it under the same name on this
// database; then it returns nil at once. Where ctx has a deadline, Postgres takes the turn away soon after it,
// so that a process that stands still does not keep it.
func (s *Store) Exclusively(ctx context.Context, name string, f func(context.Context) error) error {
	return exclusively(ctx, s.pool, name, f)
}

func exclusively(ctx context.Context, pool *pgxpool.Pool, name string, f func(context.Context) error) error {
	conn, err := pool.Acquire(ctx)
	if err != nil {
		return classify(fmt.Errorf("acquire connection: %w", err))
	}
	defer conn.Release()
	var mine bool
	key := "countersign/" + name
	if err := conn.QueryRow(ctx, `SELECT CASE WHEN pg_try_advisory_lock(hashtextextended($1, 0))
		THEN set_config('idle_session_timeout', $2, false) IS NOT NULL ELSE false END`, key, longestTurn(ctx)).Scan(&mine); err != nil || !mine {
		return classify(err)
	}
	// Unlocked even when ctx has ended; should that fail, the connection goes and the
	// lock with it. Bounded, because a network that swallows everything would otherwise
	// keep this process from ever taking another turn.
	defer func() {
		last, cancel := context.WithTimeout(context.WithoutCancel(ctx), unlockTimeout)
		defer cancel()
		if _, err := conn.Exec(last, `SELECT pg_advisory_unlock(hashtextextended($1, 0)), set_config('idle_session_timeout', NULL, false)`, key); err != nil {
			_ = conn.Conn().Close(last)
		}
	}()
	return f(ctx)
}

// longestTurn is in milliseconds; "0": no end.
func longestTurn(ctx context.Context) string {
	end, bounded := ctx.Deadline()
	if !bounded {
		return "0"
	}
	return strconv.FormatInt((max(time.Until(end), 0) + unlockTimeout).Milliseconds(), 10) //nolint:forbidigo // the clock of contexts
}

// unlockTimeout bounds giving back a lock.
const unlockTimeout = 2 * time.Second

// Due lists tickets whose timer has come, the longest waiting first and beginning behind one of an earlier answer, with what is needed
// to say which timer it is: no headers, bodies or decisions. The zero ticket is the start.
func (s *Store) Due(ctx context.Context, after approvals.Ticket, limit int) ([]approvals.Ticket, error) {
	rows, err := s.pool.Query(ctx, `SELECT`+ticketColumns+fromTickets+`
		WHERE t.wake_at <= statement_timestamp() AND (t.wake_at, t.id) > ($2, $3)
		ORDER BY t.wake_at, t.id LIMIT $1`, limit, after.WakeAt, after.ID) // which an index can be searched by
	if err != nil {
		return nil, classify(fmt.Errorf("list due tickets: %w", err))
	}
	out, err := pgx.CollectRows(rows, scanSummary)
	return out, classify(err)
}

// Open lists tickets that approvers may still decide, whole, those that end first coming first and
// beginning after the one given; "" is the start. They hold the bodies of their calls, so
// limit bounds the memory: a megabyte each by default.
//
// last is the last that was looked at, to go on from; "" when there are no more. What cannot be read, or could not be decided, is
// left out and said in the log.
func (s *Store) Open(ctx context.Context, after string, limit int) (page []approvals.Ticket, last string, err error) {
	// Chosen before their calls are read, which are wide. When a ticket ends at the latest never changes.
	rows, err := s.pool.Query(ctx, `SELECT`+fullColumns+`, t.id FROM (
			SELECT * FROM tickets WHERE state IN ('pending', 'needs_info')
			AND (expires_at, id) > (coalesce((SELECT expires_at FROM tickets WHERE id = $1), '-infinity'), $1) ORDER BY expires_at, id LIMIT $2) t
		JOIN calls c ON c.ticket_id = t.id ORDER BY t.expires_at, t.id`, after, limit)
	if err != nil {
		return nil, "", classify(fmt.Errorf("list open tickets: %w", err))
	}
	defer rows.Close()
	for rows.Next() {
		t, _, err := s.scanFull(rows, &last)
		if err == nil && stageless(t) {
			err = ErrUnproven
		}
		if errors.Is(err, envelope.ErrSealed) || errors.Is(err, ErrUnproven) {
			s.log.ErrorContext(ctx, "an open ticket is passed over", slog.String("ticket_id", last), slog.Any("error", err))
			continue
		}
		if err != nil {
			return nil, "", classify(err)
		}
		page = append(page, t)
	}
	return page, last, classify(rows.Err())
}

// Overdue lists tickets whose timer should have fired longer than grace ago.
func (s *Store) Overdue(ctx context.Context, grace time.Duration, limit int) ([]string, error) {
	return s.ids(ctx, overdue, grace, limit)
}

// Unstarted lists tickets that have been ready to execute, and unclaimed, for longer
// than grace without a job that would start them. Those that wait for their hour are not
// ready: it is a timer, and Overdue tells of one that is late. Nor are those that stand in
// line in front of a lane.
func (s *Store) Unstarted(ctx context.Context, grace time.Duration, limit int) ([]string, error) {
	return s.ids(ctx, unstarted, grace, limit)
}

func (s *Store) ids(ctx context.Context, sql string, args ...any) ([]string, error) {
	rows, err := s.pool.Query(ctx, sql, args...)
	if err != nil {
		return nil, classify(fmt.Errorf("list tickets to sweep: %w", err))
	}
	out, err := pgx.CollectRows(rows, pgx.RowTo[string])
	return out, classify(err)
}

// KeysKept is how long an Idempotency-Key counts after the end of its ticket.
const KeysKept = 24 * time.Hour

// Forget drops what is kept only for a while: replay keys and idempotency keys of
// tickets that ended long enough ago, recoveries of a month ago, and trace
// contexts that no callback is tried with any more.
func (s *Store) Forget(ctx context.Context, replay, key time.Duration) error {
	return errors.Join(
		s.forget(ctx, "slack_inbound", `WHERE x.at < clock_timestamp() - $2::interval`, replay),
		s.forget(ctx, "idempotency_keys", `JOIN tickets t ON t.id = x.ticket_id
			WHERE x.created_at < clock_timestamp() - $2::interval AND t.finished_at < clock_timestamp() - $2::interval`, key),
		s.forget(ctx, "recoveries", `WHERE x.finished_at < clock_timestamp() - $2::interval`, 30*24*time.Hour),
		s.forget(ctx, "traces", `WHERE x.ticket_id < $2`, firstTicketID(time.Now().Add(-tracesKept))), //nolint:forbidigo // a day more or less does not matter
	)
}

// forgetBatch is how many rows one statement drops: what has piled up while no process ran would take longer than a statement may.
const forgetBatch = 10_000

// forget drops the rows x of a table that from selects, a batch at a time: what is done stays done.
func (s *Store) forget(ctx context.Context, table, from string, than any) error {
	for dropped := int64(forgetBatch); dropped == forgetBatch; {
		tag, err := s.pool.Exec(ctx, `DELETE FROM `+table+` WHERE ctid = ANY(ARRAY(SELECT x.ctid FROM `+table+` x `+from+` LIMIT $1))`, forgetBatch, than)
		if err != nil {
			return classify(fmt.Errorf("drop what is old of %s: %w", table, err))
		}
		dropped = tag.RowsAffected()
	}
	return nil
}
