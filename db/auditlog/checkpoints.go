package auditlog

import (
	"context"
	"errors"
	"fmt"

	"github.com/jackc/pgx/v5"

	"countersign/approvals"
	"countersign/audit"
	"countersign/db/pg"
)

// Acknowledged is the sink name that records the last published checkpoint, which may be given to anyone.
const Acknowledged = "acknowledged"

// ErrNotNext means that a checkpoint was rejected because its predecessor already has a successor.
var ErrNotNext = errors.New("another checkpoint was signed first")

// StoredCheckpoint is a row of audit_checkpoints. Only Note is signed; Size and Root are unverified columns.
type StoredCheckpoint struct {
	Size int64
	Root []byte
	Note string
}

// LastCheckpoint reads the newest checkpoint. Its Size is 0 if there is none.
func (l *Log) LastCheckpoint(ctx context.Context) (c StoredCheckpoint, err error) {
	err = l.pool.QueryRow(ctx, `SELECT size, root, note FROM audit_checkpoints ORDER BY size DESC LIMIT 1`).Scan(&c.Size, &c.Root, &c.Note)
	if errors.Is(err, pgx.ErrNoRows) {
		return StoredCheckpoint{}, nil
	}
	return c, pg.Classify(err)
}

// AddCheckpoint stores a signed checkpoint as the successor of the one of size prev. Its time is never before its
// predecessor's, even if the clock was set back, because verifiers would report that as tampering for ever.
//
// It returns ErrNotNext if prev already has a successor. After ErrUnavailable the checkpoint may or may not be stored.
func (l *Log) AddCheckpoint(ctx context.Context, prev int64, c audit.Checkpoint, note string) error {
	_, err := l.pool.Exec(ctx, `INSERT INTO audit_checkpoints (size, prev_size, root, note, at)
		VALUES ($1, $2, $3, $4, greatest(clock_timestamp(), (SELECT at FROM audit_checkpoints WHERE size = $2)))`,
		c.Size, prev, c.Root[:], note)
	if pg.HasCode(err, pg.UniqueViolation) {
		return ErrNotNext
	}
	return pg.Classify(err)
}

// Published records the result of publishing a checkpoint to an external sink. An empty failure means success.
func (l *Log) Published(ctx context.Context, sink string, size int64, failure string) error {
	_, err := l.pool.Exec(ctx, `INSERT INTO audit_publications AS p (sink, size, error) VALUES ($1, CASE WHEN $3 = '' THEN $2 ELSE 0 END, $3)
		ON CONFLICT (sink) DO UPDATE SET error = $3,
			size = CASE WHEN $3 = '' THEN $2 ELSE p.size END, at = CASE WHEN $3 = '' THEN clock_timestamp() ELSE p.at END`,
		sink, size, approvals.Mend(failure, 1000))
	return pg.Classify(err)
}

// Certify stores the certificate of a key that may sign events. It does not replace an existing one.
func (l *Log) Certify(ctx context.Context, key audit.PublicKey, certificate string) error {
	_, err := l.pool.Exec(ctx, `INSERT INTO audit_keys (key_id, public, certificate) VALUES ($1, $2, $3) ON CONFLICT DO NOTHING`,
		key.ID, key.Text, certificate)
	return pg.Classify(err)
}

// Continuations returns, in order, the notes that continued the log under a new origin.
func (l *Log) Continuations(ctx context.Context) ([]string, error) {
	return pg.All(ctx, l.pool, "read continuations", pgx.RowTo[string], `SELECT note FROM audit_continuations ORDER BY length(origin), origin`)
}

// Continue continues the log under a new origin, and clears the hold on upstream calls.
func (l *Log) Continue(ctx context.Context, origin, note string) error {
	return pg.Classify(pgx.BeginFunc(ctx, l.pool, func(tx pgx.Tx) error {
		if _, err := tx.Exec(ctx, `INSERT INTO audit_continuations (origin, note) VALUES ($1, $2)`, origin, note); err != nil {
			return fmt.Errorf("continue the log as %s: %w", origin, err)
		}
		_, err := tx.Exec(ctx, `UPDATE audit_status SET red_since = NULL, reason = '', held = false WHERE part = 'signer'`)
		return err
	}))
}
