package tickets

import (
	lru "github.com/hashicorp/golang-lru/v2"
	"github.com/jackc/pgx/v5"

	"countersign/approvals"
	"countersign/db/internal/encryption"
	"countersign/internal/call/repeat"
)

const (
	// digestBytes bounds the calls to one method and path that a search decrypts.
	digestBytes = 32 << 20
	// cachedDigests is the size of the digest cache.
	cachedDigests = 3 * pathScan
)

// digestCache has the digests of stored calls, so that a search need not decrypt a busy path again. They are zero for a
// ticket that no history will have again.
type digestCache = lru.Cache[digestKey, repeat.Digests]

type digestKey struct{ ticketID, preset string }

func newDigestCache() *digestCache {
	cache, _ := lru.New[digestKey, repeat.Digests](cachedDigests) // fails only for a size below 1
	return cache
}

// digestsSQL reads the tickets $1. It returns the encrypted calls of those that wait, or were denied, failed or sent within
// $2, up to $4 bytes in all. Calls of about the size $3 come first, so that large ones cannot hide them.
const digestsSQL = `SELECT id, caller, upstream, method, path, query, redact, hidden,
		CASE WHEN counts THEN sealed END, CASE WHEN counts THEN ` + encryption.KeyOf + ` END
	FROM (SELECT t.id, t.caller, c.upstream, c.method, c.path, c.query, c.sealed, d.counts,
			p.plan->'redact' AS redact, p.plan @> '{"sensitive": true}' OR p.plan ? 'run' AS hidden,
			sum(octet_length(c.sealed)) FILTER (WHERE d.counts) OVER (ORDER BY abs(octet_length(c.sealed) - $3), t.id DESC) AS bytes
		FROM unnest($1::text[]) AS wanted (id),
			LATERAL (SELECT * FROM tickets WHERE id = wanted.id LIMIT 1) t,
			LATERAL (SELECT * FROM calls WHERE ticket_id = t.id LIMIT 1) c,
			LATERAL (SELECT coalesce(t.amended_plan, c.plan) AS plan) p,
			LATERAL (SELECT t.finished_at IS NULL OR t.state = 'outcome_unknown' OR t.finished_at > now() - $2::interval
				AND (t.state IN ('succeeded', 'failed', 'denied') OR ` + sentAt + ` IS NOT NULL) AS counts) d) t
	WHERE NOT counts OR bytes <= $4`

// queueDigests finds the digests of a target's candidates. It queues a query for those that the cache lacks.
func (s *Store) queueDigests(b *pgx.Batch, g *target) {
	var missing []string
	for _, id := range g.candidates {
		if digests, known := s.digests.Get(digestKey{id, g.preset}); known {
			g.compare(id, digests)
		} else {
			missing = append(missing, id)
		}
	}
	if missing == nil {
		return
	}
	b.Queue(digestsSQL, missing, repeat.HistoryWindow, len(g.call.Body), digestBytes).Query(func(rows pgx.Rows) error {
		var (
			t      approvals.Ticket
			sealed []byte
			key    encryption.KeptKey
		)
		columns := []any{&t.ID, &t.Caller, &t.Call.Upstream, &t.Call.Method, &t.Call.Path, &t.Call.Query, &t.Plan.Redact, &t.Plan.Sensitive, &sealed, &key}
		_, err := pgx.ForEachRow(rows, columns, func() error {
			g.compare(t.ID, s.cacheDigests(t, sealed, key, g.preset))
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
	s.digests.Add(digestKey{t.ID, preset}, digests)
	return digests
}
