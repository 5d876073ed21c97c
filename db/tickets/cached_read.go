package tickets

import (
	"bytes"
	"context"
	"fmt"

	"github.com/jackc/pgx/v5"

	"countersign/approvals"
	"countersign/approvals/story"
	"countersign/db/pg"
)

// selectVersions is the start of the query that a cachedRead compares the cache with.
const selectVersions = `SELECT t.id, t.version, t.head_hash, ` + pg.Findings + ` FROM tickets t `

// batchSender is a pool or a transaction.
type batchSender interface {
	SendBatch(ctx context.Context, b *pgx.Batch) pgx.BatchResults
}

// cachedRead reads tickets through the cache. The first round trip has a query for their versions, and reads the
// tickets that are not cached. A second is needed only for cached tickets that another process has changed.
type cachedRead struct {
	store    *Store
	tickets  map[string]approvals.Ticket
	uncached []string
	selected []string // the rows that the query for the versions returned
	stale    []string
}

// newCachedRead starts a read of ids. It takes only those in cacheable from the cache.
func (s *Store) newCachedRead(ids, cacheable []string) *cachedRead {
	r := &cachedRead{store: s, tickets: make(map[string]approvals.Ticket, len(ids))}
	for _, id := range cacheable {
		if t, ok := s.cache.Get(id); ok {
			r.tickets[id] = t
		}
	}
	for _, id := range ids {
		if _, ok := r.tickets[id]; !ok {
			r.uncached = append(r.uncached, id)
		}
	}
	return r
}

// queue queues the first round trip. versions must have the columns of selectVersions.
func (r *cachedRead) queue(b *pgx.Batch, versions string, args ...any) {
	b.Queue(versions, args...).Query(r.compareVersions)
	if len(r.uncached) > 0 {
		r.queueRows(b, r.uncached)
	}
}

func (r *cachedRead) compareVersions(rows pgx.Rows) error {
	var id string
	var version int64
	var head []byte
	var findings int
	_, err := pgx.ForEachRow(rows, []any{&id, &version, &head, &findings}, func() error {
		r.selected = append(r.selected, id)
		if t, ok := r.tickets[id]; ok && (t.Version != version || !bytes.Equal(t.Head[:], head) || story.Findings(t) != findings) {
			delete(r.tickets, id)
			r.stale = append(r.stale, id)
		}
		return nil
	})
	return err
}

func (r *cachedRead) queueRows(b *pgx.Batch, ids []string) {
	b.Queue(`SELECT`+FullColumns+From+`WHERE t.id = ANY($1)`, ids).Query(func(rows pgx.Rows) error {
		for rows.Next() {
			t, _, err := ScanFull(r.store.box, rows)
			if err != nil {
				return fmt.Errorf("read ticket: %w", err)
			}
			r.tickets[t.ID] = t
			r.store.cache.add(t)
		}
		return rows.Err()
	})
}

// finish reads the stale tickets again, and returns the tickets that the query for the versions selected. Call it
// after the first round trip.
func (r *cachedRead) finish(ctx context.Context, from batchSender) (map[string]approvals.Ticket, error) {
	if len(r.stale) > 0 {
		b := &pgx.Batch{}
		r.queueRows(b, r.stale)
		if err := from.SendBatch(ctx, b).Close(); err != nil {
			return nil, err
		}
	}
	out := make(map[string]approvals.Ticket, len(r.selected))
	for _, id := range r.selected {
		if t, ok := r.tickets[id]; ok {
			out[id] = t
		}
	}
	return out, nil
}

// readTickets reads the tickets that exist.
func (s *Store) readTickets(ctx context.Context, ids []string) (map[string]approvals.Ticket, error) {
	b, read := &pgx.Batch{}, s.newCachedRead(ids, ids)
	read.queue(b, selectVersions+`WHERE t.id = ANY($1)`, ids)
	if err := s.shared.SendBatch(ctx, b).Close(); err != nil {
		return nil, err
	}
	return read.finish(ctx, s.shared)
}
