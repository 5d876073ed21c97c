package auditlog

import (
	"context"
	"errors"
	"fmt"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgconn"

	"countersign/audit"
	"countersign/db/pg"
)

// EventError means that an event failed verification. Neither it nor any later event is added to the log.
type EventError struct {
	Stream string
	Seq    int64
	Why    string
}

// Error names the event and the reason.
func (e *EventError) Error() string {
	return fmt.Sprintf("event %d of %s cannot be added to the audit log: %s", e.Seq, e.Stream, e.Why)
}

// ErrTurnTaken means that another process is appending to the log or signing it.
var ErrTurnTaken = errors.New("another process is writing the audit log")

// pendingEvent is an event that is not in the log yet.
type pendingEvent struct {
	id         int64
	stream     string
	seq        int64
	hash       []byte // from the event's row; nil if the row is missing
	prevLeaf   []byte // the leaf of the previous event in the stream; nil if there is none
	canon      []byte // read only if the signature must be verified
	keyID      *string
	signature  []byte
	reinserted bool // retention deleted its ticket after it was written, so it was reinserted
}

func (e pendingEvent) reject(format string, args ...any) error {
	return &EventError{Stream: e.stream, Seq: e.seq, Why: fmt.Sprintf(format, args...)}
}

// Integrate appends up to limit of the oldest pending events to the log, in one transaction. It gives them consecutive
// indexes and extends the Merkle tree. Each event must be signed by one of the keys and must follow the previous event
// of its stream. It returns how many it appended.
//
// Errors: ErrTurnTaken while another process holds the lock; an *EventError for the first rejected event, after
// appending those before it; [audit.ErrTree] if the tree does not match the log; ErrUnavailable.
func (l *Log) Integrate(ctx context.Context, keys audit.Keyring, limit int) (done int, err error) {
	var refused error
	err = pgx.BeginFunc(ctx, l.pool, func(tx pgx.Tx) error {
		size, batch, err := l.lockPending(ctx, tx, limit)
		if err != nil || len(batch) == 0 {
			return err
		}
		hashes, err := l.verifyBatch(ctx, tx, keys, size, batch)
		if refused = err; len(hashes) == 0 && !isEventError(err) {
			return err
		}
		done = len(hashes)
		if done == 0 {
			return nil
		}
		return appendLeaves(ctx, tx, size, batch[:done], hashes)
	})
	if err != nil {
		done = 0
		if pgErr, ok := errors.AsType[*pgconn.PgError](err); ok && pgErr.Code == pg.UniqueViolation {
			return 0, fmt.Errorf("%w: a pending event is already in the log: %s", audit.ErrTree, pgErr.Detail)
		}
		if errors.Is(err, audit.ErrTree) || errors.Is(err, ErrTurnTaken) {
			return 0, err
		}
		return 0, pg.Classify(fmt.Errorf("integrate events: %w", err))
	}
	return done, refused
}

func isEventError(err error) bool {
	var e *EventError
	return errors.As(err, &e)
}

// lockPending takes the integrator's lock and reads the next pending events. It does not read their canonical bytes,
// which most events do not need.
func (l *Log) lockPending(ctx context.Context, tx pgx.Tx, limit int) (size int64, batch []pendingEvent, err error) {
	var locked bool
	err = tx.QueryRow(ctx, `SELECT pg_try_advisory_xact_lock(hashtextextended('countersign/log', 0))`).Scan(&locked)
	switch {
	case err != nil:
		return 0, nil, err
	case !locked:
		return 0, nil, ErrTurnTaken
	}
	b := &pgx.Batch{}
	b.Queue(`SELECT coalesce(max(leaf_index) + 1, 0) FROM audit_leaves`).QueryRow(func(row pgx.Row) error { return row.Scan(&size) })
	b.Queue(`SELECT p.id, p.stream, p.seq, coalesce(e.hash, s.hash, a.hash), l.hash, EXISTS (SELECT FROM retentions r WHERE r.before > e.ticket_id AND r.at > e.at)
		FROM (SELECT id, stream, seq FROM audit_pending ORDER BY id LIMIT $1) p
		LEFT JOIN audit_events e ON p.stream LIKE 'tkt\_%' AND e.ticket_id = p.stream AND e.seq = p.seq
		LEFT JOIN service_events s ON p.stream NOT LIKE 'tkt\_%' AND s.stream = p.stream COLLATE "default" AND s.seq = p.seq
		LEFT JOIN access_events a ON p.stream LIKE 'acc\_%' AND a.stream = p.stream AND a.seq = p.seq
		LEFT JOIN audit_leaves l ON p.seq > 1 AND l.stream = p.stream AND l.seq = p.seq - 1
		ORDER BY p.id`, limit).Query(func(rows pgx.Rows) error {
		var e pendingEvent
		_, err := pgx.ForEachRow(rows, []any{&e.id, &e.stream, &e.seq, &e.hash, &e.prevLeaf, &e.reinserted}, func() error {
			batch = append(batch, e)
			e.hash, e.prevLeaf = nil, nil
			return nil
		})
		return err
	})
	return size, batch, tx.SendBatch(ctx, b).Close()
}

// verifyBatch verifies events in order, and returns the hashes of those before the first failure.
func (l *Log) verifyBatch(ctx context.Context, tx pgx.Tx, keys audit.Keyring, size int64, batch []pendingEvent) ([]audit.Hash, error) {
	if err := l.readUncached(ctx, tx, batch); err != nil {
		return nil, err
	}
	heads := make(map[audit.Position]audit.Hash, len(batch))
	unsigned := size == 0
	if needed := batch[0].canon != nil && batch[0].keyID == nil; needed && size > 0 {
		var err error
		if unsigned, err = endsUnsigned(ctx, tx, size); err != nil {
			return nil, err
		}
	}
	hashes := make([]audit.Hash, 0, len(batch))
	for _, e := range batch {
		if before, known := heads[audit.Position{Stream: e.stream, Seq: e.seq - 1}]; known {
			e.prevLeaf = before[:]
		}
		if err := l.verifyEvent(keys, e, unsigned); err != nil {
			if err = l.checkAcknowledged(ctx, tx, keys, e, unsigned, err); err != nil {
				return hashes, err
			}
		}
		unsigned = unsigned && e.canon != nil && e.keyID == nil
		heads[audit.Position{Stream: e.stream, Seq: e.seq}] = audit.Hash(e.hash)
		hashes = append(hashes, audit.Hash(e.hash))
	}
	return hashes, nil
}

// verifyEvent fails if an event is not authentic, or does not follow the previous event of its stream.
func (l *Log) verifyEvent(keys audit.Keyring, e pendingEvent, unsigned bool) error {
	if e.reinserted {
		return e.reject("it was already logged, and retention has deleted its ticket")
	}
	prev, err := l.verifySignature(keys, e, unsigned)
	if err != nil {
		return err
	}
	before := audit.Genesis(e.stream)
	if e.seq > 1 {
		if len(e.prevLeaf) != len(before) {
			return e.reject("the previous event of its stream is not in the log")
		}
		before = audit.Hash(e.prevLeaf)
	}
	if prev != before {
		return e.reject("its previous hash does not match the previous event")
	}
	return nil
}

// verifySignature checks that one of the keys signed an event, and returns its previous hash. Events that predate
// signatures are accepted only if unsigned is true, which it is only at the start of the log.
func (l *Log) verifySignature(keys audit.Keyring, e pendingEvent, unsigned bool) (prev audit.Hash, err error) {
	if len(e.hash) != len(prev) {
		return prev, e.reject("there is no such event")
	}
	if prev, own := l.signatures.signed(audit.Hash(e.hash)); own && e.canon == nil {
		return prev, nil
	}
	r, err := audit.ParseRecord(e.canon)
	switch {
	case err != nil:
		return prev, e.reject("%v", err)
	case audit.Leaf(e.canon) != audit.Hash(e.hash):
		return prev, e.reject("its hash does not match its content")
	case r.Stream != e.stream || r.Seq != e.seq:
		return prev, e.reject("its content belongs to event %d of %s", r.Seq, r.Stream)
	case r.KeyID == "" && unsigned && e.signature == nil:
		return r.Prev, nil
	case r.KeyID == "":
		return prev, e.reject("it is not signed")
	}
	if err := keys.Verify(r.KeyID, e.canon, e.signature); err != nil {
		return prev, e.reject("%v", err)
	}
	return r.Prev, nil
}

// readUncached reads the canonical bytes and signatures of the events that are not in the signature cache.
func (l *Log) readUncached(ctx context.Context, tx pgx.Tx, batch []pendingEvent) error {
	var streams []string
	var seqs []int64
	var at []int
	for i, e := range batch {
		if len(e.hash) != len(audit.Hash{}) {
			continue
		}
		if _, own := l.signatures.signed(audit.Hash(e.hash)); !own {
			streams, seqs, at = append(streams, e.stream), append(seqs, e.seq), append(at, i)
		}
	}
	if len(at) == 0 {
		return nil
	}
	rows, err := tx.Query(ctx, `SELECT u.place, coalesce(e.canon, s.canon, a.canon), coalesce(e.key_id, s.key_id, a.key_id),
		coalesce(e.signature, s.signature, a.signature)
		FROM unnest($1::text[], $2::bigint[]) WITH ORDINALITY AS u(stream, seq, place)
		LEFT JOIN ticket_events e ON u.stream LIKE 'tkt\_%' AND e.ticket_id = u.stream AND e.seq = u.seq
		LEFT JOIN service_events s ON u.stream NOT LIKE 'tkt\_%' AND s.stream = u.stream AND s.seq = u.seq
		LEFT JOIN access_events a ON u.stream LIKE 'acc\_%' AND a.stream = u.stream AND a.seq = u.seq`, streams, seqs)
	if err != nil {
		return err
	}
	var place int
	var e pendingEvent
	_, err = pgx.ForEachRow(rows, []any{&place, &e.canon, &e.keyID, &e.signature}, func() error {
		into := &batch[at[place-1]]
		into.canon, into.keyID, into.signature = e.canon, e.keyID, e.signature
		e.canon, e.keyID, e.signature = nil, nil, nil
		return nil
	})
	return err
}

// endsUnsigned reports whether the last event of the log predates signatures, in which case all of them do. An
// acknowledged event does not count as such.
func endsUnsigned(ctx context.Context, tx pgx.Tx, size int64) (unsigned bool, err error) {
	err = tx.QueryRow(ctx, `SELECT EXISTS (SELECT FROM audit_leaves l JOIN audit_events e ON e.ticket_id = l.stream AND e.seq = l.seq
		WHERE l.leaf_index = $1 AND e.key_id IS NULL AND e.hash = l.hash AND NOT EXISTS (SELECT FROM service_events s
			WHERE s.stream = 'audit' AND s.type = '`+audit.TypeAcknowledged+`' AND s.data->>'stream' = l.stream AND (s.data->>'seq')::bigint = l.seq))`,
		size-1).Scan(&unsigned)
	return unsigned, err
}

// appendLeaves writes the leaves and their tiles, and removes the events from the pending queue.
func appendLeaves(ctx context.Context, tx pgx.Tx, size int64, batch []pendingEvent, hashes []audit.Hash) error {
	edge, err := audit.ReadEdge(size, func(ids []audit.TileID) ([]audit.Tile, error) { return ReadTiles(ctx, tx, ids) })
	if err != nil {
		return err
	}
	for _, h := range hashes {
		edge.Append(h)
	}
	var ids, leaves, tiles pg.Columns
	for i, e := range batch {
		ids.Add(e.id)
		leaves.Add(e.stream, e.seq, hashes[i][:])
	}
	for _, t := range edge.Grown() {
		tiles.Add(t.Level, t.N, t.Hashes)
	}
	b := &pgx.Batch{}
	b.Queue(`DELETE FROM audit_pending WHERE id = ANY($1::bigint[])`, ids.Args()...)
	b.Queue(`INSERT INTO audit_leaves (leaf_index, stream, seq, hash)
		SELECT $4::bigint + place - 1, stream, seq, hash FROM unnest($1::text[], $2::bigint[], $3::bytea[]) WITH ORDINALITY AS u(stream, seq, hash, place)`, leaves.Args(size)...)
	b.Queue(`INSERT INTO audit_tiles (level, n, hashes) SELECT * FROM unnest($1::int[], $2::bigint[], $3::bytea[])
		ON CONFLICT (level, n) DO UPDATE SET hashes = EXCLUDED.hashes`, tiles.Args()...)
	return tx.SendBatch(ctx, b).Close()
}
