package tickets

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"time"

	"github.com/jackc/pgx/v5"

	"countersign/approvals"
	"countersign/db/pg"
	"countersign/db/riversql"
	"countersign/internal/envelope"
)

// The queries of the sweeper. $1 is the grace period and $2 the limit.
const (
	OverdueSQL = `SELECT id FROM tickets WHERE wake_at < statement_timestamp() - $1::interval ORDER BY wake_at LIMIT $2`
	// AwaitsRequestSQL is [approvals.Ticket.AwaitsRequest] for tickets t and calls c, or a run that awaits its start.
	AwaitsRequestSQL = `(t.state = 'approved' AND c.plan ?| '{on_repeat,run}' OR ` + AwaitsRetrySQL + ` AND c.plan ? 'on_repeat' AND c.plan ?| '{retry_on,retry_throttled}')`
	// AwaitsRetrySQL holds for a ticket t that is between two attempts, and unclaimed.
	AwaitsRetrySQL = `(t.state = 'executing' AND t.claimed_by IS NULL)`
	// UnstartedSQL uses EXCEPT, because a job lookup per ticket would take quadratic time while calls are halted.
	UnstartedSQL = `SELECT t.id FROM tickets t JOIN calls c ON c.ticket_id = t.id
		WHERE t.id = ANY (ARRAY(
			SELECT id FROM tickets WHERE state IN ('approved', 'executing') AND claimed_by IS NULL AND updated_at < clock_timestamp() - $1::interval
			EXCEPT ` + riversql.TicketsWithExecuteJob + `
			EXCEPT SELECT ticket_id FROM lane_waiting))
		AND NOT (t.state = 'approved' AND t.released_at IS NULL AND c.not_before IS NOT NULL AND c.not_before > t.approved_at)
		AND NOT ` + AwaitsRequestSQL + `
		ORDER BY t.updated_at LIMIT $2`
)

// Due lists tickets whose timer is due, longest waiting first, without headers, bodies or decisions. after is the last
// ticket of the previous page, or the zero ticket for the first page.
func (s *Store) Due(ctx context.Context, after approvals.Ticket, limit int) ([]approvals.Ticket, error) {
	rows, err := s.pool.Query(ctx, `SELECT`+rowColumns+From+`
		WHERE t.wake_at <= statement_timestamp() AND (t.wake_at, t.id) > ($2, $3)
		ORDER BY t.wake_at, t.id LIMIT $1`, limit, after.WakeAt, after.ID) // unlike clock_timestamp, statement_timestamp can use an index
	if err != nil {
		return nil, pg.Classify(fmt.Errorf("list due tickets: %w", err))
	}
	out, err := pgx.CollectRows(rows, s.scanListed)
	return out, pg.Classify(err)
}

// Open lists complete tickets that approvers may still decide, earliest expiry first. after is the last of the previous
// page, or "" for the first page. The tickets include their bodies (up to a megabyte each by default), so limit bounds
// the memory.
//
// last is the id of the last ticket examined, or "" if there are no more. A ticket that cannot be decrypted or decided
// is logged and skipped.
func (s *Store) Open(ctx context.Context, after string, limit int) (page []approvals.Ticket, last string, err error) {
	// The subquery picks the page before the wide calls rows are read. expires_at never changes, so it is a stable
	// cursor.
	rows, err := s.pool.Query(ctx, `SELECT`+FullColumns+`, t.id FROM (
			SELECT * FROM tickets WHERE state IN ('pending', 'needs_info')
			AND (expires_at, id) > (coalesce((SELECT expires_at FROM tickets WHERE id = $1), '-infinity'), $1) ORDER BY expires_at, id LIMIT $2) t
		JOIN calls c ON c.ticket_id = t.id ORDER BY t.expires_at, t.id`, after, limit)
	if err != nil {
		return nil, "", pg.Classify(fmt.Errorf("list open tickets: %w", err))
	}
	defer rows.Close()
	for rows.Next() {
		t, _, err := ScanFull(s.box, rows, &last)
		if err == nil && hasInvalidStage(t) {
			err = ErrUnproven
		}
		if errors.Is(err, envelope.ErrSealed) || errors.Is(err, ErrUnproven) {
			s.log.ErrorContext(ctx, "skipping an open ticket that cannot be decrypted or does not match its plan", slog.String("ticket_id", last), slog.Any("error", err))
			continue
		}
		if err != nil {
			return nil, "", pg.Classify(err)
		}
		page = append(page, t)
	}
	return page, last, pg.Classify(rows.Err())
}

// Overdue lists tickets whose timer is more than grace late.
func (s *Store) Overdue(ctx context.Context, grace time.Duration, limit int) ([]string, error) {
	return pg.QueryIDs(ctx, s.pool, OverdueSQL, grace, limit)
}

// OverdueRetries lists tickets that still wait for another attempt after their deadline. They have no timer.
func (s *Store) OverdueRetries(ctx context.Context, limit int) ([]string, error) {
	return pg.QueryIDs(ctx, s.pool, `SELECT id FROM tickets t WHERE `+AwaitsRetrySQL+` AND execute_by <= statement_timestamp() LIMIT $1`, limit)
}

// Unstarted lists tickets that have been ready and unclaimed for longer than grace, and have no execute job. It omits
// tickets that are queued for a limit, and those that wait for a request or their not_before time; Overdue reports these
// if their timer is late.
func (s *Store) Unstarted(ctx context.Context, grace time.Duration, limit int) ([]string, error) {
	return pg.QueryIDs(ctx, s.pool, UnstartedSQL, grace, limit)
}

// Abandoned lists the unfinished tickets whose requests ended with release 0.12.0, and that must not be sent.
func (s *Store) Abandoned(ctx context.Context) ([]string, error) {
	return pg.QueryIDs(ctx, s.pool, `SELECT ticket_id FROM abandoned_calls a WHERE (SELECT finished_at IS NULL FROM tickets WHERE id = a.ticket_id)`)
}
