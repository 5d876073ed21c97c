package execution

import (
	"context"
	"fmt"
	"time"

	"github.com/jackc/pgx/v5"
)

// UnfinishedBefore returns a page of the ids of the unfinished tickets that were created before one time, and changed since
// another. The page starts after the id after.
func (s *Store) UnfinishedBefore(ctx context.Context, before, changedSince time.Time, after string, limit int) ([]string, error) {
	return s.ticketIDs(ctx, "the tickets from before a restore", `finished_at IS NULL AND created_at < $3 AND updated_at >= $4`, after, limit, before, changedSince)
}

// ApprovedWaiting returns a page of the ids of the approved tickets that no worker has claimed, and that depend on a
// person: an approver, or the requester whose own request it is.
func (s *Store) ApprovedWaiting(ctx context.Context, after string, limit int) ([]string, error) {
	const personal = `(SELECT c.plan->'requester_proof'->>'issuer' = '' FROM calls c WHERE c.ticket_id = tickets.id)`
	return s.ticketIDs(ctx, "approved tickets", `state = 'approved' AND claimed_by IS NULL AND (cardinality(tiers) > 0 OR `+personal+`)`, after, limit)
}

// AwaitingAttempt returns a page of the ids of the approved calls that wait for their first attempt, or for another.
func (s *Store) AwaitingAttempt(ctx context.Context, after string, limit int) ([]string, error) {
	return s.ticketIDs(ctx, "calls that wait", `finished_at IS NULL AND state IN ('approved', 'executing') AND claimed_by IS NULL`, after, limit)
}

// ticketIDs returns a page of the tickets that meet a condition. args start with the id before the page, and its size.
// The || keeps the plan off the index of all tickets.
func (s *Store) ticketIDs(ctx context.Context, what, condition string, args ...any) ([]string, error) {
	rows, _ := s.pool.Query(ctx, `SELECT id FROM tickets WHERE `+condition+` AND id || '' > $1 ORDER BY id || '' LIMIT $2`, args...) // CollectRows returns the error
	ids, err := pgx.CollectRows(rows, pgx.RowTo[string])
	if err != nil {
		return nil, fmt.Errorf("list %s: %w", what, err)
	}
	return ids, nil
}
