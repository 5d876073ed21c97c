package feed

import (
	"context"
	"errors"
	"fmt"

	"github.com/jackc/pgx/v5"

	"countersign/approvals"
	"countersign/db/pg"
)

// ErrNoHistory means that a [Mark] is not in this database's history: the events after it were pruned, or it comes from
// another database.
var ErrNoHistory = errors.New("the events after this position are not available")

// Mark is a cursor into the events of all tickets, ordered by the transaction that wrote them. It points just after one
// event. With only Tx set, it points before all events of that transaction. The zero Mark is the start.
//
// Transactions do not commit in id order, so an event can appear before a position that a reader has passed. A Mark
// from Here or EventsAfter is safe, because all transactions before it have ended.
type Mark struct {
	Tx       int64
	TicketID string
	Seq      int64
}

// Written is an event and the transaction that wrote it.
type Written struct {
	approvals.Event
	Tx int64
}

// Here returns a Mark for the present. Reading from it skips earlier events, except possibly a few recent ones.
func (s *Store) Here(ctx context.Context) (Mark, error) {
	var m Mark
	// Return the zero Mark if no event precedes the horizon, so that the empty history is not mistaken for a pruned
	// one.
	err := s.pool.QueryRow(ctx, `SELECT CASE WHEN EXISTS (SELECT FROM audit_events WHERE tx IS NULL OR tx < h.x) THEN h.x ELSE 0 END
		FROM (SELECT pg_snapshot_xmin(pg_current_snapshot())::text::bigint AS x) h`).Scan(&m.Tx)
	return m, pg.Classify(err)
}

// Follows checks that EventsAfter can continue from m. It returns the same errors.
func (s *Store) Follows(ctx context.Context, m Mark) error {
	_, err := s.readableRange(ctx, &m)
	return err
}

// maxConcurrentEvents exceeds the number of events in all transactions that run at one time. So the event with the
// lowest transaction id is among that many oldest events.
const maxConcurrentEvents = 10_000

const (
	// minSpan and maxSpan bound how many transaction ids one query covers. The index only finds the range, and its
	// events must then be sorted.
	minSpan, maxSpan = 1 << 16, 1 << 20
	// maxQueries limits the queries of one EventsAfter call.
	maxQueries = 8
)

// EventsAfter reads up to limit events after a Mark, in transaction order. An empty caller means all callers. The
// events of one ticket are in sequence order, with rare exceptions. An event is returned only when all earlier
// transactions have ended.
//
// It also returns the Mark to continue from, and whether there is more to read. There may be more even if it found no
// events.
//
// Errors: ErrNoHistory; ErrUnavailable.
func (s *Store) EventsAfter(ctx context.Context, caller string, after Mark, limit int) ([]Written, Mark, bool, error) {
	end, err := s.readableRange(ctx, &after)
	if err != nil {
		return nil, after, false, err
	}
	var out []Written
	size := int64(minSpan)
	for range maxQueries {
		if after.Tx >= end {
			return out, after, false, nil
		}
		to := min(after.Tx+size, end)
		found, err := s.eventsBetween(ctx, caller, after, to, limit-len(out))
		if err != nil {
			return nil, after, false, err
		}
		out = append(out, found...)
		if len(out) == limit {
			last := out[limit-1]
			return out, Mark{Tx: last.Tx, TicketID: last.TicketID, Seq: last.Seq}, true, nil
		}
		after, size = Mark{Tx: to}, min(2*size, maxSpan)
	}
	return out, after, after.Tx < end, nil
}

// readableRange validates after, and moves a zero Mark to the first event. It returns the transaction id below which
// all transactions have ended, or 0 for a zero Mark if there are no events.
func (s *Store) readableRange(ctx context.Context, after *Mark) (end int64, err error) {
	var xmax int64
	var oldest *int64
	var written bool
	err = s.pool.QueryRow(ctx, `SELECT pg_snapshot_xmin(x)::text::bigint, pg_snapshot_xmax(x)::text::bigint,
		EXISTS (SELECT FROM audit_events),
		(SELECT min(tx) FROM (SELECT tx FROM audit_events ORDER BY at LIMIT $1) first
			WHERE tx < pg_snapshot_xmax(x)::text::bigint) -- those above were restored from a dump, and have no place here
		FROM pg_current_snapshot() AS x`, maxConcurrentEvents).Scan(&end, &xmax, &written, &oldest)
	switch {
	case err != nil:
		return 0, pg.Classify(fmt.Errorf("read the horizon: %w", err))
	case after.Tx == 0 && !written:
		return 0, nil
	case after.Tx > xmax, after.Tx > 0 && oldest != nil && *oldest > after.Tx:
		return 0, ErrNoHistory
	case after.Tx == 0 && oldest != nil:
		after.Tx = *oldest
	}
	return end, nil
}

const writtenColumns = `e.tx, e.ticket_id, e.seq, e.type, e.at, e.actor_kind, e.actor_name, e.actor_via, e.actor_ref, e.state, e.data_text::json`

func (s *Store) eventsBetween(ctx context.Context, caller string, after Mark, to int64, limit int) ([]Written, error) {
	return pg.All(ctx, s.pool, "read events", scanWritten, `SELECT `+writtenColumns+` FROM ticket_events e JOIN tickets t ON t.id = e.ticket_id
		WHERE e.tx >= $1 AND e.tx < $2 AND (e.tx, e.ticket_id, e.seq) > ($1, $3, $4) AND ($5 = '' OR t.caller = $5)
		ORDER BY e.tx, e.ticket_id, e.seq LIMIT $6`, after.Tx, to, after.TicketID, after.Seq, caller, limit)
}

// EventsOf reads up to limit events of some tickets, written by transaction tx or later. A non-empty caller restricts
// it to that caller's tickets. The order is by ticket, then by sequence number.
func (s *Store) EventsOf(ctx context.Context, caller string, ids []string, tx int64, limit int) ([]Written, error) {
	return pg.All(ctx, s.pool, "read events", scanWritten, `SELECT `+writtenColumns+` FROM ticket_events e JOIN tickets t ON t.id = e.ticket_id
		WHERE e.ticket_id = ANY($1) AND e.tx >= $2 AND ($3 = '' OR t.caller = $3)
		AND e.tx < pg_snapshot_xmax(pg_current_snapshot())::text::bigint -- those above are restored ones
		ORDER BY e.ticket_id, e.seq LIMIT $4`, ids, tx, caller, limit)
}

func scanWritten(r pgx.CollectableRow) (Written, error) {
	var x Written
	e := &x.Event
	err := r.Scan(&x.Tx, &e.TicketID, &e.Seq, &e.Type, &e.At, &e.Actor.Kind, &e.Actor.Name, &e.Actor.Via, &e.Actor.Ref, &e.State, &e.Data)
	e.At = e.At.UTC()
	return x, err
}
