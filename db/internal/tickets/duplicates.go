package tickets

import (
	"context"
	"fmt"
	"slices"

	lru "github.com/hashicorp/golang-lru/v2"
	"github.com/jackc/pgx/v5"

	"countersign/approvals"
	"countersign/db/internal/encryption"
	"countersign/db/internal/pg"
	"countersign/internal/call/display"
	"countersign/internal/call/repeat"
	"countersign/policy"
)

const (
	// duplicateScan is how many of the latest calls to a method and path are searched.
	duplicateScan = 10_000
	// duplicateBytes bounds the calls that one search decrypts.
	duplicateBytes = 32 << 20
	// cachedDigests is the size of the digest cache.
	cachedDigests = 3 * duplicateScan
)

// digestCache has the [repeat.DuplicateDigest] of stored calls, so that a search need not decrypt a busy path again. The
// digest is zero for a ticket that can no longer be a duplicate.
type digestCache = lru.Cache[digestKey, [32]byte]

type digestKey struct{ ticketID, preset string }

func newDigestCache() *digestCache {
	cache, _ := lru.New[digestKey, [32]byte](cachedDigests) // fails only for a size below 1
	return cache
}

// sameTargetSQL lists the latest $4 tickets for an upstream, method and path, newest first. If there may be more, it adds
// those among the next $5 unfinished tickets.
const sameTargetSQL = `WITH latest AS (SELECT c.ticket_id
		FROM (SELECT hashtextextended($1::text || ' ' || $2::text || ' ' || $3::text, 0) AS target) x, LATERAL (SELECT ticket_id ` + latestCalls + ` LIMIT $4) c)
	SELECT ARRAY(SELECT ticket_id FROM latest) || CASE WHEN (SELECT count(*) FROM latest) = $4 THEN ARRAY(SELECT w.id
		FROM (SELECT id FROM (SELECT id FROM tickets WHERE finished_at IS NULL OFFSET 0) unfinished
				WHERE id < (SELECT min(ticket_id) FROM latest) ORDER BY id DESC LIMIT $5) w,
			LATERAL (SELECT * FROM calls WHERE ticket_id = w.id LIMIT 1) c
		WHERE (c.upstream, c.method, c.path) = ($1, $2, $3)) END`

// duplicateCallsSQL reads the tickets $1. It returns the encrypted calls of those that wait or were sent within $2, up
// to $4 bytes in all. Calls of about the size $3 come first, so that large ones cannot hide them.
const duplicateCallsSQL = `SELECT id, state, upstream, method, path, query, plan->'redact', plan @> '{"sensitive": true}',
		CASE WHEN counts THEN sealed END, CASE WHEN counts THEN ` + encryption.KeyOf + ` END
	FROM (SELECT t.id, t.state, t.caller, c.upstream, c.method, c.path, c.query, c.sealed, coalesce(t.amended_plan, c.plan) AS plan, d.counts,
			sum(octet_length(c.sealed)) FILTER (WHERE d.counts) OVER (ORDER BY abs(octet_length(c.sealed) - $3), t.id DESC) AS bytes
		FROM unnest($1::text[]) AS wanted (id),
			LATERAL (SELECT * FROM tickets WHERE id = wanted.id LIMIT 1) t,
			LATERAL (SELECT * FROM calls WHERE ticket_id = t.id LIMIT 1) c,
			LATERAL (SELECT t.finished_at IS NULL OR t.finished_at > now() - $2::interval AND ` + sentAt + ` IS NOT NULL AS counts) d) t
	WHERE NOT counts OR bytes <= $4`

// Duplicates returns the duplicates of tickets, by their ids. The tickets must include their calls' headers and bodies.
// The result tells of other callers' calls, so it must never reach a caller.
func (s *Store) Duplicates(ctx context.Context, config *policy.Config, tickets ...approvals.Ticket) (map[string][]repeat.Duplicate, error) {
	byTarget := make(map[[3]string][]approvals.Ticket)
	for _, t := range tickets {
		if mayCompare(t) {
			target := [3]string{t.Call.Upstream, t.Call.Method, t.Call.Path}
			byTarget[target] = append(byTarget[target], t)
		}
	}
	out := make(map[string][]repeat.Duplicate)
	for _, group := range byTarget {
		upstream, _ := config.Upstream(group[0].Call.Upstream)
		var digests [][32]byte
		for _, t := range group {
			digests = append(digests, repeat.DuplicateDigest(t.Call, upstream.Preset))
		}
		found, err := s.searchTarget(ctx, group[0].Call, upstream.Preset, digests)
		if err != nil {
			return nil, pg.Classify(fmt.Errorf("search for duplicates of ticket %s: %w", group[0].ID, err))
		}
		for i, t := range group {
			out[t.ID] = slices.DeleteFunc(slices.Clone(found[digests[i]]), func(d repeat.Duplicate) bool { return d.ID == t.ID })
		}
	}
	return out, nil
}

// mayCompare reports whether a ticket takes part in the search. A match with a hidden value would confirm a guess of it.
func mayCompare(t approvals.Ticket) bool {
	return t.Plan.Run == nil && !t.Plan.Sensitive && !display.Mask(t).HidesAny()
}

// searchTarget finds the tickets with the upstream, method and path of call that have one of the digests.
func (s *Store) searchTarget(ctx context.Context, call approvals.Call, preset string, digests [][32]byte) (map[[32]byte][]repeat.Duplicate, error) {
	var ids []string
	b := &pgx.Batch{}
	b.Queue(`SELECT set_config('enable_bitmapscan', 'off', true)`) // such a scan would read and sort every call to the path
	b.Queue(sameTargetSQL, call.Upstream, call.Method, call.Path, duplicateScan, historyScan).QueryRow(func(row pgx.Row) error { return row.Scan(&ids) })
	if err := s.pool.SendBatch(ctx, b).Close(); err != nil {
		return nil, err
	}
	// The cache only rules tickets out. A match is read again, because its state and its plan can change.
	matches := make(map[[32]byte]int)
	ids = slices.DeleteFunc(ids, func(id string) bool {
		digest, known := s.digests.Get(digestKey{id, preset})
		if !known || !slices.Contains(digests, digest) {
			return known
		}
		matches[digest]++
		return matches[digest] > historyLimit(call)
	})
	rows, _ := s.pool.Query(ctx, duplicateCallsSQL, ids, repeat.HistoryWindow, len(call.Body), duplicateBytes) // ForEachRow returns the error
	var (
		row    approvals.Ticket
		sealed []byte
		key    encryption.KeptKey
	)
	found := make(map[[32]byte][]repeat.Duplicate)
	columns := []any{&row.ID, &row.State, &row.Call.Upstream, &row.Call.Method, &row.Call.Path, &row.Call.Query, &row.Plan.Redact, &row.Plan.Sensitive, &sealed, &key}
	_, err := pgx.ForEachRow(rows, columns, func() error {
		if digest := s.cacheDigest(row, sealed, key, preset); slices.Contains(digests, digest) {
			found[digest] = append(found[digest], repeat.Duplicate{ID: row.ID, Open: row.State.Open()})
		}
		return nil
	})
	return found, err
}

// cacheDigest returns the digest of a row of duplicateCallsSQL, or zero. It caches nothing if the call cannot be
// decrypted, because a later keyset may have its key.
func (s *Store) cacheDigest(t approvals.Ticket, sealed []byte, key encryption.KeptKey, preset string) (digest [32]byte) {
	if key != nil {
		if encryption.OpenCall(s.box, sealed, key, t.ID, &t.Call) != nil {
			return digest
		}
		if mayCompare(t) {
			digest = repeat.DuplicateDigest(t.Call, preset)
		}
	}
	s.digests.Add(digestKey{t.ID, preset}, digest)
	return digest
}
