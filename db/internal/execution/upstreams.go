package execution

import (
	"context"
	"fmt"
	"slices"
	"sync"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgxpool"

	"countersign/approvals"
	"countersign/db/internal/pg"
	"countersign/policy"
)

// maxUpstreamSettings bounds how many recorded settings are read, newest first.
const maxUpstreamSettings = 10000

// upstreamHistory knows which upstream digests differ only in settings that may change while tickets wait.
// The zero value is ready to use.
type upstreamHistory struct {
	mu         sync.RWMutex
	settings   map[string][]string // by upstream name, as last read from the database
	compatible map[string][]string // by the digest of an upstream that this process has loaded
}

// update recomputes the compatible digests. Nil settings keep those that were read before.
func (h *upstreamHistory) update(upstreams []policy.Upstream, settings map[string][]string) {
	h.mu.Lock()
	defer h.mu.Unlock()
	if settings != nil {
		h.settings = settings
	}
	if h.compatible == nil {
		h.compatible = make(map[string][]string)
	}
	for _, u := range upstreams {
		h.compatible[u.Digest] = u.CompatibleDigests(h.settings[u.Name])
	}
}

// RecordUpstreams stores the settings of upstreams and loads their earlier ones for [Store.CompatibleUpstream].
// Call it before a configuration takes effect. After an error, the settings loaded before are used.
func (s *Store) RecordUpstreams(ctx context.Context, upstreams []policy.Upstream) error {
	var digests, names, texts []string
	for _, u := range upstreams {
		digests, names, texts = append(digests, u.Digest), append(names, u.Name), append(texts, u.Settings())
	}
	var settings map[string][]string
	_, err := s.pool.Exec(ctx, `INSERT INTO upstream_settings (digest, upstream, settings)
		SELECT * FROM unnest($1::text[], $2::text[], $3::text[]) ORDER BY 1 ON CONFLICT DO NOTHING`, digests, names, texts)
	if err == nil {
		settings, err = readUpstreamSettings(ctx, s.pool)
	}
	s.upstreams.update(upstreams, settings)
	if err != nil {
		return pg.Classify(fmt.Errorf("record upstream settings: %w", err))
	}
	return nil
}

func readUpstreamSettings(ctx context.Context, pool *pgxpool.Pool) (map[string][]string, error) {
	rows, err := pool.Query(ctx, `SELECT upstream, settings FROM upstream_settings ORDER BY recorded_at DESC LIMIT $1`, maxUpstreamSettings)
	if err != nil {
		return nil, err
	}
	settings := make(map[string][]string)
	var name, text string
	if _, err := pgx.ForEachRow(rows, []any{&name, &text}, func() error {
		settings[name] = append(settings[name], text)
		return nil
	}); err != nil {
		return nil, err
	}
	return settings, nil
}

// CompatibleUpstream reports whether a ticket bound to one upstream digest may be sent to the upstream that has the
// current digest. It does not query the database.
func (s *Store) CompatibleUpstream(bound, current string) bool {
	s.upstreams.mu.RLock()
	defer s.upstreams.mu.RUnlock()
	return bound == current || slices.Contains(s.upstreams.compatible[current], bound)
}

// Moved reports whether an open ticket cannot be sent because its upstream has changed. upstream is the digest that the
// upstream has in this process. It is false for a ticket of a configuration that only other processes have loaded yet,
// and before the first [Store.ReportProcess]. It does not query the database and is at most a second old.
func (s *Store) Moved(t approvals.Ticket, upstream string) bool {
	return s.config.Load() != nil && t.State.Open() && !s.CompatibleUpstream(t.Plan.UpstreamDigest, upstream) &&
		!slices.Contains(s.currentStatus().newerConfigs, t.Plan.PolicyDigest)
}

// strandedTickets selects the unclaimed waiting tickets whose upstream digest and method are not in $1.
const strandedTickets = ` FROM tickets t JOIN calls c ON c.ticket_id = t.id WHERE t.wake_at IS NOT NULL AND t.claimed_by IS NULL AND NOT ` + isRun + `
	AND (c.plan ->> 'upstream_digest') || ' ' || c.method <> ALL ($1::text[])`

// sendable lists the digests and methods that upstreams accept, for strandedTickets.
func sendable(ctx context.Context, pool *pgxpool.Pool, upstreams []policy.Upstream) ([]string, error) {
	settings, err := readUpstreamSettings(ctx, pool)
	if err != nil {
		return nil, pg.Classify(fmt.Errorf("read upstream settings: %w", err))
	}
	accepted := []string{} // nil would be NULL, which selects nothing
	for _, u := range upstreams {
		for _, digest := range u.CompatibleDigests(settings[u.Name]) {
			for _, method := range u.Methods {
				accepted = append(accepted, digest+" "+method)
			}
		}
	}
	return accepted, nil
}

// Stranded lists the waiting tickets that cannot be sent to any of upstreams: their upstream was removed or changed, or
// does not allow their method. It returns up to limit ids greater than after, in order.
func (s *Store) Stranded(ctx context.Context, upstreams []policy.Upstream, after string, limit int) ([]string, error) {
	accepted, err := sendable(ctx, s.pool, upstreams)
	if err != nil {
		return nil, err
	}
	return pg.QueryIDs(ctx, s.pool, `SELECT t.id`+strandedTickets+` AND t.id > $2 ORDER BY t.id LIMIT $3`, accepted, after, limit)
}

// CountStranded counts the tickets of [Store.Stranded] by upstream name. It writes nothing.
func CountStranded(ctx context.Context, pool *pgxpool.Pool, upstreams []policy.Upstream) (map[string]int, error) {
	accepted, err := sendable(ctx, pool, upstreams)
	if err != nil {
		return nil, err
	}
	rows, err := pool.Query(ctx, `SELECT c.upstream, count(*)`+strandedTickets+` GROUP BY c.upstream`, accepted)
	if err != nil {
		return nil, pg.Classify(fmt.Errorf("count stranded tickets: %w", err))
	}
	counts := make(map[string]int)
	var name string
	var n int
	_, err = pgx.ForEachRow(rows, []any{&name, &n}, func() error {
		counts[name] = n
		return nil
	})
	return counts, pg.Classify(err)
}
