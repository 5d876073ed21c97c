package retention

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/jackc/pgx/v5"

	"countersign/approvals"
	"countersign/db/pg"
	"countersign/db/tickets"
)

// Tombstone is what is still reported about a ticket that is too old to be read.
type Tombstone struct {
	// State is the ticket's final state, and FinishedAt its time. For a ticket deleted by a retention, State is empty
	// and FinishedAt is the start of the first month that is kept.
	State      approvals.State
	FinishedAt time.Time
	// TookEffect is yes, no or unknown. It is empty if State is.
	TookEffect string
}

// Tombstone returns the tombstone of a ticket that ended before a time, or of an id in the range that a retention
// deleted. The caller of a deleted ticket is unknown, so every caller gets that tombstone. gone is false for any other
// ticket, including one that ref does not match; the usual lookup reports that.
func (s *Store) Tombstone(ctx context.Context, ref tickets.Ref, before time.Time) (t Tombstone, gone bool, err error) {
	err = s.pool.QueryRow(ctx, `SELECT state, finished_at, coalesce((SELECT took_effect FROM audit.effects WHERE ticket = $1), '')
		FROM tickets WHERE id = $1 AND ($2 = '' OR caller = $2) AND finished_at < $3`,
		ref.ID, ref.Caller, before).Scan(&t.State, &t.FinishedAt, &t.TookEffect)
	switch {
	case errors.Is(err, pgx.ErrNoRows):
		return s.deletedTombstone(ctx, ref.ID)
	case err != nil:
		return Tombstone{}, false, pg.Classify(fmt.Errorf("look for a tombstone: %w", err))
	}
	t.FinishedAt = t.FinishedAt.UTC()
	return t, true, nil
}

// deletedTombstone returns a tombstone if id is in the range that a retention deleted.
func (s *Store) deletedTombstone(ctx context.Context, id string) (t Tombstone, gone bool, err error) {
	err = s.pool.QueryRow(ctx, `SELECT until FROM retentions WHERE before > $1 AND NOT EXISTS (SELECT FROM tickets WHERE id = $1)
		ORDER BY before DESC LIMIT 1`, id).Scan(&t.FinishedAt)
	if errors.Is(err, pgx.ErrNoRows) {
		return Tombstone{}, false, nil
	}
	t.FinishedAt = t.FinishedAt.UTC()
	return t, err == nil, pg.Classify(err)
}
