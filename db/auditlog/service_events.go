package auditlog

import (
	"context"
	"fmt"
	"time"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgxpool"

	"countersign/approvals"
	"countersign/audit"
	"countersign/db/pg"
)

// NoteServiceEvent appends a signed, chained event that belongs to no ticket to a stream. data is encoded as JSON; nil
// becomes an empty object.
func (s *Store) NoteServiceEvent(ctx context.Context, stream, typ string, actor approvals.Actor, data any) error {
	return pg.Classify(pg.Retry(ctx, func() error {
		return pgx.BeginFunc(ctx, s.pool, func(tx pgx.Tx) error { return AppendEvent(ctx, s, tx, stream, typ, actor, data) })
	}))
}

// NoteServiceEvent is [Store.NoteServiceEvent] for commands, which have no store.
func NoteServiceEvent(ctx context.Context, pool *pgxpool.Pool, signer *audit.Signer, stream, typ string, actor approvals.Actor, data any) error {
	return NewRecorder(pool, signer).NoteServiceEvent(ctx, stream, typ, actor, data)
}

// NewRecorder returns a Store that can only write service events.
func NewRecorder(pool *pgxpool.Pool, signer *audit.Signer) *Store {
	return &Store{pool: pool, signer: signer, signatures: NewOwn(0)}
}

// AppendEvent appends an event to a stream in tx. The stream stays locked until tx ends, and must be the last lock that
// tx takes.
func AppendEvent(ctx context.Context, s *Store, tx pgx.Tx, stream, typ string, actor approvals.Actor, data any) error {
	r, err := LockStream(ctx, tx, stream)
	if err != nil {
		return fmt.Errorf("record %s: %w", typ, err)
	}
	r.Type, r.Actor = typ, actor
	e, err := audit.SealRecord(r, data, s.signer)
	if err != nil {
		return fmt.Errorf("record %s: %w", typ, err)
	}
	RememberSignature(s.signatures, e.Hash, e.Prev, e.Signature)
	b := &pgx.Batch{}
	b.Queue(`INSERT INTO service_events
		(stream, seq, type, at, actor_kind, actor_name, actor_via, actor_ref, data, canon, prev_hash, hash, key_id, signature)
		VALUES ($1, $2, $3, $4, $5, $6, $7, $8, $9, $10, $11, $12, $13, $14)`,
		e.Stream, e.Seq, e.Type, e.At, e.Actor.Kind, e.Actor.Name, e.Actor.Via, e.Actor.Ref, string(e.Data),
		e.Bytes, e.Prev[:], e.Hash[:], e.KeyID, e.Signature)
	b.Queue(`UPDATE audit_streams SET seq = $2, hash = $3 WHERE stream = $1`, e.Stream, e.Seq, e.Hash[:]).Exec(pg.Affects("audit_streams", 1))
	if err := tx.SendBatch(ctx, b).Close(); err != nil {
		return fmt.Errorf("record %s: %w", typ, err)
	}
	return nil
}

// LockStream locks a stream, and returns the sequence number, previous hash and time for its next event.
func LockStream(ctx context.Context, tx pgx.Tx, stream string) (audit.Record, error) {
	genesis := audit.Genesis(stream)
	b := &pgx.Batch{}
	b.Queue(`INSERT INTO audit_streams (stream, seq, hash) VALUES ($1, 0, $2) ON CONFLICT DO NOTHING`, stream, genesis[:])
	r := audit.Record{Stream: stream}
	var head []byte
	var now time.Time
	b.Queue(`SELECT seq + 1, hash, clock_timestamp() FROM audit_streams WHERE stream = $1 FOR NO KEY UPDATE`, stream).QueryRow(func(row pgx.Row) error {
		return row.Scan(&r.Seq, &head, &now)
	})
	if err := tx.SendBatch(ctx, b).Close(); err != nil {
		return r, fmt.Errorf("lock stream %s: %w", stream, err)
	}
	copy(r.Prev[:], head)
	r.At = now.UTC()
	return r, nil
}

// LogStream is the stream of events about the log itself.
const LogStream = "audit"

// BeatLog writes a heartbeat event if the log has been idle for ten minutes, so that a new checkpoint shows that it is
// alive. Only one process writes it.
func (s *Store) BeatLog(ctx context.Context) error {
	return pg.Exclusively(ctx, s.pool, "audit.heartbeat", func(ctx context.Context) error {
		var idle bool
		err := s.pool.QueryRow(ctx, `SELECT NOT EXISTS (SELECT FROM audit_pending) AND coalesce(clock_timestamp() - interval '10 minutes' > greatest(
			(SELECT at FROM audit_checkpoints ORDER BY size DESC LIMIT 1),
			(SELECT at FROM service_events WHERE stream = $1 ORDER BY seq DESC LIMIT 1)), true)`, LogStream).Scan(&idle)
		if err != nil || !idle {
			return pg.Classify(err)
		}
		return s.NoteServiceEvent(ctx, LogStream, "audit.heartbeat", approvals.Actor{Kind: approvals.ActorWorker, Via: "job"}, nil)
	})
}
