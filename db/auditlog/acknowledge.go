package auditlog

import (
	"context"
	"encoding/hex"
	"errors"
	"fmt"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgxpool"

	"countersign/approvals"
	"countersign/audit"
	"countersign/db/pg"
)

// checkAcknowledged decides whether a refused event may enter the log anyway. It may if an operator acknowledged it. If
// an operator acknowledged its missing predecessor, the event is checked again with that hash. Otherwise the result is
// refused, or a database error.
func (l *Log) checkAcknowledged(ctx context.Context, tx pgx.Tx, keys audit.Keyring, e pendingEvent, unsigned bool, refused error) error {
	known, err := Acknowledgements(ctx, tx, keys, e.stream)
	if err != nil {
		return err
	}
	if ack, ok := known[audit.Position{Stream: e.stream, Seq: e.seq}]; ok && ack.Hash == hex.EncodeToString(e.hash) {
		return nil
	}
	if ack, ok := known[audit.Position{Stream: e.stream, Seq: e.seq - 1}]; ok && e.prevLeaf == nil {
		e.prevLeaf, _ = hex.DecodeString(ack.Hash) // validated when the acknowledgement was read
		return l.verifyEvent(keys, e, unsigned)
	}
	return refused
}

// Acknowledgements reads the acknowledgements for one stream, or for all if stream is "". It ignores those that none of
// the keys signed.
func Acknowledgements(ctx context.Context, tx pgx.Tx, keys audit.Keyring, stream string) (audit.Acknowledgements, error) {
	rows, err := tx.Query(ctx, `SELECT canon, signature FROM service_events WHERE stream = 'audit' AND type = $1
		AND ($2 = '' OR data->>'stream' = $2) ORDER BY seq`, audit.TypeAcknowledged, stream)
	if err != nil {
		return nil, err
	}
	known := make(audit.Acknowledgements)
	var canon, signature []byte
	_, err = pgx.ForEachRow(rows, []any{&canon, &signature}, func() error {
		known.Add(keys, canon, signature)
		return nil
	})
	return known, err
}

// Acknowledge records that an operator takes responsibility for an invalid event, so that the log can continue after
// it. The event must be refused, the one at which the log stopped, or one that was never queued for the log.
func Acknowledge(ctx context.Context, pool *pgxpool.Pool, signer *audit.Signer, refused *EventError, event audit.Position, by approvals.Actor, reason string) error {
	ack := audit.Acknowledged{Stream: event.Stream, Seq: event.Seq, Found: "it was written without being queued for the log", Reason: reason}
	var logged, pending bool
	var hash, canon []byte
	err := pool.QueryRow(ctx, `SELECT hash, canon, EXISTS (SELECT FROM audit_leaves WHERE stream = $1 AND seq = $2),
			EXISTS (SELECT FROM audit_pending WHERE stream = $1 AND seq = $2)
		FROM (SELECT hash, canon FROM ticket_events WHERE ticket_id = $1 AND seq = $2
			UNION ALL SELECT hash, canon FROM service_events WHERE stream = $1 AND seq = $2
			UNION ALL SELECT hash, canon FROM access_events WHERE stream = $1 AND seq = $2) e`,
		event.Stream, event.Seq).Scan(&hash, &canon, &logged, &pending)
	if refused != nil && refused.Stream == event.Stream && refused.Seq == event.Seq {
		ack.Found, pending = refused.Why, false
	}
	switch {
	case errors.Is(err, pgx.ErrNoRows):
		return fmt.Errorf("there is no event %d of %s", event.Seq, event.Stream)
	case err != nil:
		return pg.Classify(fmt.Errorf("read event %d of %s: %w", event.Seq, event.Stream, err))
	case logged || pending:
		return fmt.Errorf("nothing is known to be wrong with event %d of %s: it is in the log or queued for it", event.Seq, event.Stream)
	case len(hash) != len(audit.Hash{}):
		return fmt.Errorf("event %d of %s has a malformed hash, so it cannot be added to the log", event.Seq, event.Stream)
	}
	content := audit.Leaf(canon)
	ack.Hash, ack.Bytes = hex.EncodeToString(hash), hex.EncodeToString(content[:])
	return NoteServiceEvent(ctx, pool, signer, audit.Stream, audit.TypeAcknowledged, by, ack)
}
