package execution

import (
	"context"
	"fmt"
	"maps"
	"slices"
	"sync"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgxpool"

	"countersign/approvals"
	"countersign/db/pg"
	"countersign/policy"
)

// maxUpstreamSettings bounds how many recorded settings are read, newest first.
const maxUpstreamSettings = 10000

// upstreamHistory knows which upstream digests differ only in settings that may change while tickets wait.
// The zero value is ready to use.
type upstreamHistory struct {
	mu         sync.RWMutex
	loaded     []policy.Upstream             // those that this process recorded last
	settings   map[string][]string           // by upstream name, as last read from the database
	addresses  map[string]policy.Destination // by digest, likewise
	compatible map[string][]string           // by the digest of an upstream that this process has loaded
}

// update recomputes the compatible digests. A nil argument keeps what was there before.
func (h *upstreamHistory) update(upstreams []policy.Upstream, settings map[string][]string, addresses map[string]policy.Destination) {
	h.mu.Lock()
	defer h.mu.Unlock()
	if upstreams != nil {
		h.loaded = upstreams
	}
	if settings != nil {
		h.settings = settings
	}
	if h.compatible == nil {
		h.compatible, h.addresses = make(map[string][]string), make(map[string]policy.Destination)
	}
	maps.Copy(h.addresses, addresses)
	for _, u := range h.loaded {
		h.addresses[u.Digest] = u.Destination()
		h.compatible[u.Digest] = u.CompatibleDigests(h.settings[u.Name])
	}
}

// RecordUpstreams stores the settings and addresses of upstreams, and loads the earlier ones for
// [Store.CompatibleUpstream] and [Store.Destination]. Call it before a configuration takes effect. After an error, those
// loaded before are used.
func (s *Store) RecordUpstreams(ctx context.Context, upstreams []policy.Upstream) error {
	s.upstreams.update(upstreams, nil, nil)
	var digests, names, settings, urls, headers []string
	for _, u := range upstreams {
		to := u.Destination()
		digests, names, settings = append(digests, u.Digest), append(names, u.Name), append(settings, u.Settings())
		urls, headers = append(urls, to.BaseURL), append(headers, pg.MustJSON(to.SetHeaders))
	}
	b := &pgx.Batch{}
	b.Queue(`INSERT INTO upstream_settings (digest, upstream, settings)
		SELECT * FROM unnest($1::text[], $2::text[], $3::text[]) ORDER BY 1 ON CONFLICT DO NOTHING`, digests, names, settings)
	b.Queue(`INSERT INTO upstream_addresses (digest, base_url, set_headers)
		SELECT * FROM unnest($1::text[], $2::text[], $3::jsonb[]) ORDER BY 1 ON CONFLICT DO NOTHING`, digests, urls, headers)
	if config := s.config.Load(); config != nil && len(s.currentStatus().faults.Active) > 0 {
		b.Queue(forgetRemovedUpstreams, pg.List(names), *config, ProcessSeen)
	}
	err := s.pool.SendBatch(ctx, b).Close()
	if err == nil {
		err = s.loadUpstreams(ctx)
	}
	if err != nil {
		return pg.Classify(fmt.Errorf("record upstream settings: %w", err))
	}
	return nil
}

// loadUpstreams reads what all processes have recorded of their upstreams.
func (s *Store) loadUpstreams(ctx context.Context) error {
	settings, err := readUpstreamSettings(ctx, s.pool)
	if err != nil {
		return err
	}
	rows, _ := s.pool.Query(ctx, `SELECT digest, base_url, set_headers FROM upstream_addresses ORDER BY recorded_at DESC LIMIT $1`,
		maxUpstreamSettings) // ForEachRow returns the error
	addresses := make(map[string]policy.Destination)
	var digest string
	var to policy.Destination
	_, err = pgx.ForEachRow(rows, []any{&digest, &to.BaseURL, &to.SetHeaders}, func() error {
		addresses[digest], to = to, policy.Destination{}
		return nil
	})
	s.upstreams.update(nil, settings, addresses)
	return err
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

// Destination returns where a ticket's call goes or went, for showing it. current is the ticket's upstream as this process
// has it. An open ticket gets an address only if its digest binds that of current, because an approval must not rest on a
// stored row. Destination does not query the database.
func (s *Store) Destination(t approvals.Ticket, current policy.Upstream) policy.Destination {
	switch {
	case s.CompatibleUpstream(t.Plan.UpstreamDigest, current.Digest):
		return current.Destination()
	case t.State.Open():
		return policy.Destination{Unconfirmed: true}
	}
	s.upstreams.mu.RLock()
	defer s.upstreams.mu.RUnlock()
	return s.upstreams.addresses[t.Plan.UpstreamDigest]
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
