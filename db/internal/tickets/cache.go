package tickets

import (
	"context"
	"fmt"
	"time"

	lru "github.com/hashicorp/golang-lru/v2"
	"github.com/jackc/pgx/v5"

	"countersign/approvals"
	"countersign/db/internal/pg"
)

const (
	cachedTickets = 1024
	// purgeCacheEvery bounds how long a call stays in memory after another process has shredded it.
	purgeCacheEvery = time.Minute
	// A ticket is not cached if its body has more bytes, or its roster more names, than this.
	maxCachedBody  = 4 << 10
	maxCachedNames = 200
)

// ticketCache holds the tickets that this process read or wrote last. It saves decoding and
// decrypting them. Every read but CachedTicket compares the version and the head hash with the row.
//
// Readers share the cached values, so they must not modify what a ticket points to.
type ticketCache struct {
	*lru.Cache[string, approvals.Ticket]
}

func newTicketCache() ticketCache {
	c, _ := lru.New[string, approvals.Ticket](cachedTickets) // fails only for a size below 1
	return ticketCache{c}
}

// add caches a committed ticket, unless it is large or shredded.
func (c ticketCache) add(t approvals.Ticket) {
	names := 0
	for _, members := range t.Plan.Roster {
		names += len(members)
	}
	if t.ShreddedAt.IsZero() && len(t.Call.Body) <= maxCachedBody && names <= maxCachedNames {
		c.Add(t.ID, t)
	} else {
		c.Remove(t.ID)
	}
}

// CachedTicket returns a ticket as this process last read or wrote it, without asking the database. The ticket may have
// changed since, so use it only to prepare work that is checked again under the ticket's lock.
func (s *Store) CachedTicket(id string) (approvals.Ticket, bool) { return s.cache.Get(id) }

// purgeLoop empties the cache periodically until ctx ends.
func (c ticketCache) purgeLoop(ctx context.Context) {
	for ctx.Err() == nil {
		pg.Pause(ctx, purgeCacheEvery)
		c.Purge()
	}
}

// queueTicketReads queues a read of tickets. The database skips those among cacheable whose
// current version is in the cache. The result is complete once b was sent. It may include a cached
// ticket whose row was deleted, so the caller checks in the same batch which rows exist.
func (s *Store) queueTicketReads(b *pgx.Batch, ids, cacheable []string) map[string]approvals.Ticket {
	tickets := make(map[string]approvals.Ticket, len(ids))
	var cached []string
	var versions []int64
	var heads [][]byte
	for _, id := range cacheable {
		if t, ok := s.cache.Get(id); ok {
			head := t.Head
			tickets[id] = t
			cached, versions, heads = append(cached, id), append(versions, t.Version), append(heads, head[:])
		}
	}
	b.Queue(`SELECT`+FullColumns+From+`WHERE t.id = ANY($1)
		AND (t.id, t.version, t.head_hash) NOT IN (SELECT * FROM unnest($2::text[], $3::bigint[], $4::bytea[]))`,
		ids, cached, versions, heads).Query(func(rows pgx.Rows) error {
		for rows.Next() {
			t, _, err := ScanFull(s.box, rows)
			if err != nil {
				return fmt.Errorf("read ticket: %w", err)
			}
			tickets[t.ID] = t
			s.cache.add(t)
		}
		return rows.Err()
	})
	return tickets
}

// readTickets reads the tickets that exist.
func (s *Store) readTickets(ctx context.Context, ids []string) (map[string]approvals.Ticket, error) {
	b := &pgx.Batch{}
	tickets := s.queueTicketReads(b, ids, ids)
	out := make(map[string]approvals.Ticket, len(ids))
	b.Queue(`SELECT id FROM tickets WHERE id = ANY($1)`, ids).Query(pg.EachRow(pgx.RowTo[string], func(id string) {
		if t, ok := tickets[id]; ok {
			out[id] = t
		}
	}))
	return out, s.shared.SendBatch(ctx, b).Close()
}
