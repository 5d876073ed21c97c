package tickets

import (
	"context"
	"encoding/json"
	"fmt"
	"maps"
	"slices"

	"github.com/jackc/pgx/v5"

	"countersign/approvals"
	"countersign/audit"
	"countersign/db/encryption"
	"countersign/db/feed"
	"countersign/db/pg"
)

// Ticket reads a complete ticket. The error has CodeNotFound if ref matches none.
func (s *Store) Ticket(ctx context.Context, ref Ref) (approvals.Ticket, error) {
	t, err := s.loader.Get(ctx, ref.ID)
	if err == nil && ref.Caller != "" && t.Caller != ref.Caller {
		return approvals.Ticket{}, pg.NotFound()
	}
	return t, err
}

// TicketsByID reads complete tickets, in any order. The error has CodeNotFound if one is missing.
func (s *Store) TicketsByID(ctx context.Context, ids []string) ([]approvals.Ticket, error) {
	if len(ids) == 1 {
		t, err := s.Ticket(ctx, Ref{ID: ids[0]})
		return []approvals.Ticket{t}, err
	}
	found, err := s.readTickets(ctx, ids)
	if err != nil {
		return nil, pg.Classify(fmt.Errorf("read %d tickets: %w", len(ids), err))
	}
	for _, id := range ids {
		if _, ok := found[id]; !ok {
			return nil, pg.NotFound()
		}
	}
	return slices.AppendSeq(make([]approvals.Ticket, 0, len(found)), maps.Values(found)), nil
}

// Version reads only the version and the state of a ticket. The error has CodeNotFound if ref matches none.
func (s *Store) Version(ctx context.Context, ref Ref) (int64, approvals.State, error) {
	c, err := feed.Current(ctx, s.feed, ref.ID)
	if err == nil && ref.Caller != "" && c.Caller != ref.Caller {
		return 0, "", pg.NotFound()
	}
	return c.Version, c.State, err
}

// Events reads, in order, up to limit events of a ticket whose sequence number is above after. The error has
// CodeNotFound if ref matches no ticket.
func (s *Store) Events(ctx context.Context, ref Ref, after int64, limit int) ([]approvals.Event, error) {
	entries, err := s.Entries(ctx, ref, after, limit)
	if err != nil {
		return nil, err
	}
	return decodeEvents(entries)
}

// Happened reads the given events of several tickets, in any order. It omits missing events.
func (s *Store) Happened(ctx context.Context, wanted []approvals.Notify) ([]approvals.Event, error) {
	ids, seqs := make([]string, len(wanted)), make([]int64, len(wanted))
	for i, w := range wanted {
		ids[i], seqs[i] = w.TicketID, w.Seq
	}
	rows, err := s.shared.Query(ctx, `SELECT ticket_id, seq, type, at, actor_kind, actor_name, actor_via, actor_ref, state, data_text::json
		FROM unnest($1::text[], $2::bigint[]) AS w(ticket_id, seq) JOIN ticket_events USING (ticket_id, seq)`, ids, seqs)
	if err != nil {
		return nil, pg.Classify(fmt.Errorf("read %d events: %w", len(wanted), err))
	}
	events, err := pgx.CollectRows(rows, func(r pgx.CollectableRow) (e approvals.Event, err error) {
		err = r.Scan(&e.TicketID, &e.Seq, &e.Type, &e.At, &e.Actor.Kind, &e.Actor.Name, &e.Actor.Via, &e.Actor.Ref, &e.State, &e.Data)
		e.At = e.At.UTC()
		return e, err
	})
	if err != nil {
		return nil, pg.Classify(fmt.Errorf("read %d events: %w", len(wanted), err))
	}
	return events, nil
}

func decodeEvents(entries []audit.Entry) ([]approvals.Event, error) {
	out := make([]approvals.Event, 0, len(entries))
	for _, e := range entries {
		if err := json.Unmarshal(e.Data, &e.Event.Data); err != nil {
			return nil, fmt.Errorf("read the data of event %s/%d: %w", e.Event.TicketID, e.Event.Seq, err)
		}
		out = append(out, e.Event)
	}
	return out, nil
}

// Entries is [Store.Events] with the hashes and signatures. It does not verify them.
func (s *Store) Entries(ctx context.Context, ref Ref, after int64, limit int) ([]audit.Entry, error) {
	if ref.Caller != "" {
		if _, _, err := s.Version(ctx, ref); err != nil {
			return nil, err
		}
	}
	out, err := ReadEntries(ctx, s.pool, ref.ID, after, limit)
	if err == nil && len(out) == 0 {
		_, _, err = s.Version(ctx, ref) // no more events, or no such ticket?
	}
	return out, pg.Classify(err)
}

// EntryColumns are the columns of ticket_events that [ScanEntry] takes.
const EntryColumns = `ticket_id, seq, type, at, actor_kind, actor_name, actor_via, actor_ref, state,
	data_text, canon, prev_hash, hash, coalesce(key_id, ''), signature`

// EntriesSQL selects up to $3 events of ticket $1 whose sequence number is above $2.
const EntriesSQL = `SELECT ` + EntryColumns + ` FROM ticket_events WHERE ticket_id = $1 AND seq > $2 ORDER BY seq LIMIT $3`

// ReadEntries runs [EntriesSQL] on a pool or a transaction.
func ReadEntries(ctx context.Context, q interface {
	Query(ctx context.Context, sql string, args ...any) (pgx.Rows, error)
}, id string, after int64, limit int,
) ([]audit.Entry, error) {
	rows, err := q.Query(ctx, EntriesSQL, id, after, limit)
	if err != nil {
		return nil, fmt.Errorf("read events: %w", err)
	}
	return pgx.CollectRows(rows, ScanEntry)
}

// ScanEntry scans a row of [EntriesSQL]. It accepts malformed hashes and data, so that verification can report a
// tampered row.
func ScanEntry(r pgx.CollectableRow) (audit.Entry, error) { return ScanEntryAnd(r) }

// ScanEntryAnd is [ScanEntry] for a row with more columns.
func ScanEntryAnd(r pgx.Row, more ...any) (audit.Entry, error) {
	var x audit.Entry
	var prev, hash []byte
	e := &x.Event
	targets := []any{
		&e.TicketID, &e.Seq, &e.Type, &e.At, &e.Actor.Kind, &e.Actor.Name, &e.Actor.Via, &e.Actor.Ref,
		&e.State, (*[]byte)(&x.Data), &x.Canon, &prev, &hash, &x.KeyID, &x.Signature,
	}
	if err := r.Scan(append(targets, more...)...); err != nil {
		return x, err
	}
	e.At = e.At.UTC()
	copy(x.Prev[:], prev)
	copy(x.Hash[:], hash)
	if json.Unmarshal(x.Data, &e.Data) != nil {
		e.Data = approvals.Data{}
	}
	return x, nil
}

// Result reads the response with which a ticket ended. The error has CodeNotFound if there is none.
func (s *Store) Result(ctx context.Context, ref Ref) (approvals.Result, error) {
	return s.latestResponse(ctx, s.pool, ref, `t.result IS NOT NULL`)
}

// latestResponse reads the latest response of a ticket t that meets a condition.
func (s *Store) latestResponse(ctx context.Context, from rowQuerier, ref Ref, condition string) (approvals.Result, error) {
	var r approvals.Result
	var sealed []byte
	var wrappedKey encryption.KeptKey
	var seq int64
	err := from.QueryRow(ctx, `SELECT r.status, r.headers, r.body, r.sealed, `+encryption.KeyOf+`, r.seq, r.size, r.digest, r.truncated, r.duration_ms, r.executed_at
		FROM results r JOIN tickets t ON t.id = r.ticket_id
		WHERE t.id = $1 AND ($2 = '' OR t.caller = $2) AND `+condition+` ORDER BY r.seq DESC LIMIT 1`, ref.ID, ref.Caller).
		Scan(&r.Status, &r.Headers, &r.Body, &sealed, &wrappedKey, &seq, &r.Size, &r.Digest, &r.Truncated, &r.DurationMS, &r.ExecutedAt)
	r.ExecutedAt = r.ExecutedAt.UTC()
	if err == nil && sealed != nil {
		err = encryption.OpenResult(s.box, sealed, wrappedKey, ref.ID, seq, &r)
	}
	return r, pg.Classify(err)
}
