package tickets

import (
	"context"
	"slices"
	"time"

	"github.com/jackc/pgx/v5"

	"countersign/approvals"
	"countersign/db/encryption"
	"countersign/internal/call/repeat"
	"countersign/internal/lru"
)

const (
	// digestBytes bounds the calls to one method and path that a search decrypts.
	digestBytes = 32 << 20
	// cachedDigests is the size of the digest cache.
	cachedDigests = 3 * pathScan
)

// comparison is the result of comparing a target's tickets with its leads.
type comparison struct {
	target
	writes []string
	// own has the digests of each of the target's tickets. It is nil if there was nothing to compare.
	own []repeat.Digests
	// matches has the digests of the leads that are in a group. ofWrites has those of the writes, for their accounts.
	matches, ofWrites map[string]repeat.Digests
}

// compare compares each target with its leads, in at most one round trip.
func (s *Store) compare(ctx context.Context, targets []target, listed []leads) ([]comparison, error) {
	b, all := &pgx.Batch{}, make([]comparison, len(targets))
	for i, tg := range targets {
		c := comparison{target: tg, writes: listed[i].writes, matches: map[string]repeat.Digests{}, ofWrites: map[string]repeat.Digests{}}
		ids := listed[i].candidates
		if len(ids) > 0 && repeat.SetsState(tg.call) { // only the encrypted headers of the writes have their accounts
			for _, id := range c.writes {
				c.ofWrites[id] = repeat.Digests{}
			}
			ids = append(slices.DeleteFunc(ids, c.isWrite), c.writes...)
		}
		ids = tg.withoutSelf(ids)
		if len(ids) > 0 {
			for _, t := range tg.tickets {
				c.own = append(c.own, repeat.DigestsOf(t, tg.preset))
			}
			s.queueDigests(b, tg, ids, c.add)
		}
		all[i] = c
	}
	return all, s.sendSearch(ctx, b)
}

func (c comparison) isWrite(id string) bool {
	_, found := c.ofWrites[id]
	return found
}

// add keeps the digests of a lead that is a write, or is in a group.
func (c comparison) add(id string, digests repeat.Digests) {
	if c.isWrite(id) {
		c.ofWrites[id] = digests
	}
	if c.groupOf(id, digests) != "" {
		c.matches[id] = digests
	}
}

// groupOf says how a lead relates to another of the target's tickets. It returns "" if they are different calls.
func (c comparison) groupOf(id string, digests repeat.Digests) (group string) {
	for i := range c.own {
		switch own, ticket := &c.own[i], c.tickets[i].ID; {
		case ticket == id:
		case own.Exact == digests.Exact:
			return "equal to " + ticket
		case own.Same(digests):
			return "same as " + ticket
		case own.Uncompared(digests):
			group = "not compared"
		}
	}
	return group
}

// digestCache has the digests of stored calls, so that a search need not decrypt a busy path again.
type digestCache = lru.Cache[digestKey, cachedCall]

// cachedCall has zero digests for a call that was not decrypted. If that was only because of its age, skipped is when it
// ended: the search for an older ticket may still need it.
type cachedCall struct {
	digests repeat.Digests
	skipped time.Time
}

type digestKey struct{ ticketID, preset string }

// digestsSQL reads the tickets $1. It returns the encrypted calls of those that wait, that were denied, stopped, failed or
// sent after $2, or that can have been in doubt, up to $4 bytes in all. Recent calls of about the size $3 come first, so that
// others cannot hide them.
const digestsSQL = `SELECT id, caller, upstream, method, path, query, redact, hidden, CASE WHEN NOT counts AND NOT recent THEN finished_at END,
		CASE WHEN counts THEN sealed END, CASE WHEN counts THEN ` + encryption.KeyOf + ` END
	FROM (SELECT t.id, t.caller, c.upstream, c.method, c.path, c.query, c.sealed, t.finished_at, r.recent, d.counts,
			p.plan->'redact' AS redact, p.plan @> '{"sensitive": true}' OR p.plan ? 'run' AS hidden,
			sum(octet_length(c.sealed)) FILTER (WHERE d.counts) OVER (ORDER BY NOT r.recent, abs(octet_length(c.sealed) - $3), t.id DESC) AS bytes
		FROM unnest($1::text[]) AS wanted (id),
			LATERAL (SELECT * FROM tickets WHERE id = wanted.id LIMIT 1) t,
			LATERAL (SELECT * FROM calls WHERE ticket_id = t.id LIMIT 1) c,
			LATERAL (SELECT coalesce(t.amended_plan, c.plan) AS plan) p,
			LATERAL (SELECT t.finished_at IS NULL OR t.state = 'outcome_unknown' OR t.finished_at > $2 AS recent) r,
			LATERAL (SELECT CASE WHEN t.state = 'succeeded' THEN r.recent OR t.result IS NULL
				WHEN t.state = 'cancelled' AND r.recent AND EXISTS (SELECT FROM stops WHERE ticket = t.id OFFSET 0) THEN true
				ELSE r.recent AND t.state NOT IN ('expired', 'cancelled') OR ` + sentAt + ` IS NOT NULL END AS counts) d) t
	WHERE NOT counts OR bytes <= $4`

// queueDigests passes the digests of some tickets to add. It queues a query for those that the cache lacks.
func (s *Store) queueDigests(b *pgx.Batch, tg target, ids []string, add func(id string, digests repeat.Digests)) {
	var missing []string
	since := tg.firstSubmit().Add(-repeat.HistoryWindow)
	for _, id := range ids {
		if c, known := s.digests.Get(digestKey{id, tg.preset}); known && (c.skipped.IsZero() || !c.skipped.After(since)) {
			add(id, c.digests)
		} else {
			missing = append(missing, id)
		}
	}
	if missing == nil {
		return
	}
	b.Queue(digestsSQL, missing, since, len(tg.call.Body), digestBytes).Query(func(rows pgx.Rows) error {
		var (
			t       approvals.Ticket
			skipped *time.Time
			sealed  []byte
			key     encryption.KeptKey
		)
		columns := []any{&t.ID, &t.Caller, &t.Call.Upstream, &t.Call.Method, &t.Call.Path, &t.Call.Query, &t.Plan.Redact, &t.Plan.Sensitive, &skipped, &sealed, &key}
		_, err := pgx.ForEachRow(rows, columns, func() error {
			if skipped != nil {
				s.digests.Add(digestKey{t.ID, tg.preset}, cachedCall{skipped: *skipped})
			} else {
				add(t.ID, s.cacheDigests(t, sealed, key, tg.preset))
			}
			return nil
		})
		return err
	})
}

// cacheDigests returns the digests of a stored call, or zero. It caches nothing if the call cannot be decrypted, because a
// later keyset may have its key.
func (s *Store) cacheDigests(t approvals.Ticket, sealed []byte, key encryption.KeptKey, preset string) (digests repeat.Digests) {
	if key != nil {
		if encryption.OpenCall(s.box, sealed, key, t.ID, &t.Call) != nil {
			return digests
		}
		digests = repeat.DigestsOf(t, preset)
	}
	s.digests.Add(digestKey{t.ID, preset}, cachedCall{digests: digests})
	return digests
}
