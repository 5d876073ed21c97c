package auditlog

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgxpool"

	"countersign/approvals"
	"countersign/audit"
	"countersign/db/pg"
)

// Log is the audit log: the order of all events, the Merkle tree over them, and its signed
// checkpoints. It is safe for concurrent use.
type Log struct {
	pool       *pgxpool.Pool
	signatures *Own
	block      callBlock
}

// NewLog reads and writes the log with the privileges of the pool's role: [pg.IntegratorRole] appends
// events, [pg.SignerRole] adds checkpoints. own caches the signatures that this process made, which
// need no check. With nil, all signatures are checked.
func NewLog(pool *pgxpool.Pool, own *Own) *Log {
	if own == nil {
		own = NewOwn(0)
	}
	return &Log{pool: pool, signatures: own}
}

// Part is a component that maintains the log.
type Part string

// The components that maintain the log.
const (
	Integrator Part = "integrator"
	Signer     Part = "signer"
)

// Trouble is why a part of the log has stopped.
type Trouble struct {
	Part   Part
	Since  time.Time
	Reason string
	// Held means that no call is sent until an operator runs countersign audit continue.
	Held bool
	// Unseen means that no call is sent until the signer has recorded its comparison of the log
	// with the published checkpoints.
	Unseen bool
}

// compareGrace is how long the signer may take to check a restarted database before that is a [Trouble].
const compareGrace = `interval '15 seconds'`

// Report records the status of a part of the log. An empty reason means healthy. A hold stays
// whatever is reported later; a hold that is found again after another restore gets a new start
// time. If a hold cannot be recorded, calls stay blocked until it is, or until the log is healthy.
func (l *Log) Report(ctx context.Context, part Part, reason string, restoreStop bool) error {
	var blockErr error
	if restoreStop {
		blockErr = l.block.acquire(ctx, l.pool)
	}
	if err := l.writeStatus(ctx, part, reason, restoreStop); err != nil {
		return pg.Classify(errors.Join(fmt.Errorf("record the status of the audit log: %w", err), blockErr))
	}
	signerRecovered := part == Signer && reason == ""
	if restoreStop || signerRecovered {
		l.block.release(ctx)
	}
	return nil
}

func (l *Log) writeStatus(ctx context.Context, part Part, reason string, restoreStop bool) error {
	reason = approvals.Mend(reason, 2000)
	_, err := l.pool.Exec(ctx, `INSERT INTO audit_status AS s (part, red_since, reason, held, held_since, passed_at, timeline)
		VALUES ($1, CASE WHEN $2 <> '' THEN clock_timestamp() END, $2, $3, CASE WHEN $3 THEN clock_timestamp() END, clock_timestamp(),
			CASE WHEN $2 = '' OR $3 THEN server_timeline() ELSE '' END)
		ON CONFLICT (part) DO UPDATE SET red_since = CASE WHEN $2 <> '' THEN coalesce(s.red_since, clock_timestamp()) END,
			reason = $2, held = $3, held_since = coalesce(excluded.held_since, s.held_since),
			passed_at = CASE WHEN $2 = '' THEN clock_timestamp() ELSE s.passed_at END,
			timeline = CASE WHEN $2 = '' OR $3 THEN excluded.timeline ELSE s.timeline END
		WHERE CASE WHEN s.held THEN $3 AND s.timeline <> excluded.timeline
			ELSE s.reason <> $2 OR $3 OR $2 = '' AND s.timeline <> excluded.timeline OR s.passed_at < clock_timestamp() - interval '10 seconds' END`, part, reason, restoreStop)
	return err
}

// Compared records that this server's copy of the log matches the published checkpoints. Calls
// may then be sent, even if the log cannot be signed.
func (l *Log) Compared(ctx context.Context) error {
	_, err := l.pool.Exec(ctx, `INSERT INTO audit_status AS s (part, timeline) SELECT 'signer', server_timeline()
		WHERE NOT EXISTS (SELECT FROM audit_status WHERE part = 'signer' AND (held OR timeline = server_timeline()))
		ON CONFLICT (part) DO UPDATE SET timeline = excluded.timeline WHERE NOT s.held`)
	return pg.Classify(err)
}

// Troubles lists the parts of the log that have stopped, and why.
func (l *Log) Troubles(ctx context.Context) ([]Trouble, error) { return troubles(ctx, l.pool) }

func troubles(ctx context.Context, q pg.Querier) ([]Trouble, error) {
	return pg.All(ctx, q, "read the status of the audit log", pgx.RowToStructByPos[Trouble], `WITH status AS MATERIALIZED (
			SELECT part, red_since, coalesce(reason, '') AS reason, coalesce(held, false) AS held,
				greatest(passed_at, pg_postmaster_start_time()) AS heard_at,
				part = 'signer' AND held IS NOT TRUE AND `+CallsBlocked+` AS blocked,
				part = 'signer' AND held IS NOT TRUE AND `+NotCompared+` AS not_compared
			FROM (VALUES ('integrator'), ('signer')) AS parts (part) LEFT JOIN audit_status USING (part))
		SELECT part, coalesce(red_since, heard_at), CASE
			WHEN blocked THEN 'the database contradicts the published checkpoints, and the signer cannot record the hold'
			WHEN overdue THEN concat_ws(': ', 'the signer has not checked the log since the database was started, promoted or restored', nullif(reason, ''))
			ELSE reason END, held, blocked OR overdue
		FROM (SELECT *, not_compared AND heard_at < clock_timestamp() - `+compareGrace+` AS overdue FROM status) s
		WHERE red_since IS NOT NULL OR blocked OR overdue ORDER BY part`)
}

// LogTroubles is [Log.Troubles] for the service.
func (s *Store) LogTroubles(ctx context.Context) ([]Trouble, error) { return troubles(ctx, s.pool) }

// Tiles reads tiles of the tree; see [audit.ReadTiles].
func (l *Log) Tiles(ctx context.Context) audit.ReadTiles {
	return func(ids []audit.TileID) ([]audit.Tile, error) { return ReadTiles(ctx, l.pool, ids) }
}

// ReadTiles reads tiles of the Merkle tree.
func ReadTiles(ctx context.Context, q pg.Querier, ids []audit.TileID) ([]audit.Tile, error) {
	levels, numbers := make([]int, len(ids)), make([]int64, len(ids))
	for i, id := range ids {
		levels[i], numbers[i] = id.Level, id.N
	}
	hashes, err := pg.All(ctx, q, "read tiles", pgx.RowTo[[]byte], `SELECT coalesce(t.hashes, '') FROM unnest($1::int[], $2::bigint[]) WITH ORDINALITY AS u(level, n, place)
		LEFT JOIN audit_tiles t ON t.level = u.level AND t.n = u.n ORDER BY u.place`, levels, numbers)
	if err != nil {
		return nil, err
	}
	out := make([]audit.Tile, len(ids))
	for i := range ids {
		out[i] = audit.Tile{TileID: ids[i], Hashes: hashes[i]}
	}
	return out, nil
}

// Size is the number of events in the log.
func (l *Log) Size(ctx context.Context) (size int64, err error) {
	err = l.pool.QueryRow(ctx, `SELECT coalesce(max(leaf_index) + 1, 0) FROM audit_leaves`).Scan(&size)
	return size, pg.Classify(err)
}

// Keys returns the event keys that the log's key has certified.
func (l *Log) Keys(ctx context.Context, log audit.PublicKey) ([]audit.PublicKey, error) {
	certificates, err := pg.All(ctx, l.pool, "read the event keys", pgx.RowTo[string], `SELECT certificate FROM audit_keys`)
	if err != nil {
		return nil, err
	}
	var out []audit.PublicKey
	for _, text := range certificates {
		// Skip a certificate that does not verify: any role that can write the table could have added it.
		if key, err := audit.OpenCertificate(text, log); err == nil {
			out = append(out, key)
		}
	}
	return out, nil
}

// Exclusively is [pg.Exclusively] for the integrator and the signer.
func (l *Log) Exclusively(ctx context.Context, name string, f func(context.Context) error) error {
	return pg.Exclusively(ctx, l.pool, name, f)
}

// Lag is how far signing is behind.
type Lag struct {
	// Unsigned is the age of the oldest event that no checkpoint covers, or zero.
	Unsigned time.Duration
}

// Lag reads how far the log is behind.
func (l *Log) Lag(ctx context.Context) (lag Lag, err error) {
	var seconds float64
	err = l.pool.QueryRow(ctx, `SELECT coalesce(extract(epoch FROM clock_timestamp() - (`+UnsignedSince+`)), 0)`).Scan(&seconds)
	return Lag{Unsigned: time.Duration(max(0, seconds) * float64(time.Second))}, pg.Classify(err)
}

// UnsignedSince selects the time of the oldest event that no checkpoint covers, in the log or still pending.
const UnsignedSince = `SELECT min(coalesce(e.at, s.at, a.at)) FROM (
		(SELECT stream, seq FROM audit_leaves WHERE leaf_index >= coalesce((SELECT max(size) FROM audit_checkpoints), 0) ORDER BY leaf_index LIMIT 1)
		UNION ALL (SELECT stream, seq FROM audit_pending ORDER BY id LIMIT 1)) n
	LEFT JOIN audit_events e ON e.ticket_id = n.stream AND e.seq = n.seq
	LEFT JOIN service_events s ON s.stream = n.stream COLLATE "default" AND s.seq = n.seq
	LEFT JOIN access_events a ON a.stream = n.stream AND a.seq = n.seq`
