package auditlog

import (
	"context"
	"time"

	"countersign/db/durable"
)

// SignerState stands for everything in the database that a signer compares with its file.
type SignerState struct {
	// Summary changes when any of that changes, and when the server is restarted, promoted or restored.
	Summary string
	// ReadAt comes from the database's clock.
	ReadAt time.Time
}

// stateSQL has the last tile of each level, because those make up the root.
const stateSQL = `SELECT ROW(server_timeline(),
		(SELECT max(leaf_index) FROM audit_leaves),
		(SELECT ROW(size, root, note) FROM audit_checkpoints ORDER BY size DESC LIMIT 1),
		ARRAY(SELECT (SELECT sha256(hashes) FROM audit_tiles t WHERE t.level = l ORDER BY n DESC LIMIT 1) FROM generate_series(0, 5) l),
		(SELECT ROW(reason, held, held_since, timeline) FROM audit_status WHERE part = 'signer'),
		(SELECT size FROM audit_publications WHERE sink = 'acknowledged'),
		ARRAY(SELECT note FROM audit_continuations ORDER BY origin),
		(SELECT count(*) FROM audit_keys))::text, clock_timestamp()`

// SignerState reads the state. It does not wait for a standby, so use it only to find out whether anything has changed.
func (l *Log) SignerState(ctx context.Context) (s SignerState, err error) {
	err = l.pool.QueryRow(durable.Unconfirmed(ctx), stateSQL).Scan(&s.Summary, &s.ReadAt)
	return s, err
}

// RenewCheck records that the signer's last check still holds. It does nothing if that check failed, or was made before
// the server was restarted, promoted or restored.
func (l *Log) RenewCheck(ctx context.Context) error {
	_, err := l.pool.Exec(ctx, `UPDATE audit_status SET passed_at = clock_timestamp()
		WHERE part = 'signer' AND reason = '' AND NOT held AND timeline = server_timeline()`)
	return err
}

// EventsPending reports whether an event is not in the log yet. It does not wait for a standby.
func (l *Log) EventsPending(ctx context.Context) (pending bool, err error) {
	err = l.pool.QueryRow(durable.Unconfirmed(ctx), `SELECT min(id) IS NOT NULL FROM audit_pending`).Scan(&pending)
	return pending, err
}
