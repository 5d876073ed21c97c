package tickets

import (
	"context"
	"time"

	"countersign/approvals"
	"countersign/internal/concurrency/sleep"
	"countersign/internal/lru"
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
// decrypting them. Every read but CachedTicket compares the version, the head hash and the number of findings.
//
// Readers share the cached values, so they must not modify what a ticket points to.
type ticketCache struct {
	lru.Cache[string, approvals.Ticket]
}

func newTicketCache() ticketCache {
	return ticketCache{lru.New[string, approvals.Ticket](cachedTickets)}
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
		sleep.For(ctx, purgeCacheEvery)
		c.Purge()
	}
}
