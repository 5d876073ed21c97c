package auditlog

import (
	"context"
	"time"

	"countersign/db/pg"
)

// Position is how far the log had got when a process looked at it.
type Position struct {
	// Size counts the log's entries, and Hash is that of the last one.
	Size int64
	Hash []byte
	// StoppedAt is when the last restore stop began, or the zero time.
	StoppedAt time.Time
}

// Sighting is the log's position now, and how it relates to an earlier one.
type Sighting struct {
	Position
	// HasEarlier means that the log contains the earlier position.
	HasEarlier bool
	// Held means that a restore stop lasts. Compared means that a signer has checked this copy of the database.
	Held, Compared bool
}

// Look reads the log's position. Retention may have deleted the earlier position's entry, but never the last one.
func (l *Log) Look(ctx context.Context, earlier Position) (s Sighting, err error) {
	var stoppedAt *time.Time
	err = l.pool.QueryRow(ctx, `SELECT coalesce(n.leaf_index + 1, 0), n.hash, s.held_since,
			coalesce(n.leaf_index + 1, 0) >= $1::bigint AND NOT EXISTS (SELECT FROM audit_leaves WHERE leaf_index = $1 - 1 AND hash <> $2),
			coalesce(s.held, false), coalesce(s.timeline = server_timeline(), false)
		FROM (SELECT) one LEFT JOIN audit_status s ON s.part = 'signer'
		LEFT JOIN (SELECT leaf_index, hash FROM audit_leaves ORDER BY leaf_index DESC LIMIT 1) n ON true`,
		earlier.Size, earlier.Hash).Scan(&s.Size, &s.Hash, &stoppedAt, &s.HasEarlier, &s.Held, &s.Compared)
	if stoppedAt != nil {
		s.StoppedAt = *stoppedAt
	}
	return s, pg.Classify(err)
}
