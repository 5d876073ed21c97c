package tickets

import (
	"context"
	"fmt"
	"slices"

	"github.com/jackc/pgx/v5"

	"countersign/approvals"
	"countersign/db/pg"
	"countersign/db/reservations"
	"countersign/internal/call/repeat"
	"countersign/policy"
)

func presetsOf(config *policy.Config) func(upstream string) string {
	return func(name string) string {
		upstream, _ := config.Upstream(name)
		return upstream.Preset
	}
}

// Histories returns the history of each ticket by its id, from one search. The tickets must include their calls' headers
// and bodies. The result tells of other callers' calls, so it must never reach a caller.
func (s *Store) Histories(ctx context.Context, config *policy.Config, tickets ...approvals.Ticket) (map[string]repeat.History, error) {
	byValues := make(map[string]*repeat.History)
	found, err := s.search(ctx, newTargets(tickets, presetsOf(config)), func(b *pgx.Batch, tg target, l *leads) {
		l.queueCandidates(b, tg, pathScan)
		l.queueWrites(b, tg)
		for _, t := range tg.tickets {
			if len(t.Plan.Unique) > 0 {
				h := &repeat.History{}
				byValues[t.ID] = h
				reservations.QueueOfTicket(b.Queue, t.ID, &h.Collision)
				reservations.QueueOriginals(b.Queue, t.ID, &h.Originals)
			}
		}
	})
	if err != nil {
		return nil, pg.Classify(fmt.Errorf("read the history of ticket %s: %w", tickets[0].ID, err))
	}
	out := make(map[string]repeat.History, len(tickets))
	for _, t := range tickets {
		h := repeat.NewHistory(t, found[t.ID])
		if v := byValues[t.ID]; v != nil {
			h.Collision, h.Originals = v.Collision.Named(false), v.Originals
		}
		if config.Reads(t.Call) {
			h = repeat.OfRead(h)
		}
		out[t.ID] = h
	}
	return out, nil
}

// CallHistory returns the history of a ticket without its duplicates, from a shorter search. t must include its call's
// headers and body. preset is that of its upstream.
func (s *Store) CallHistory(ctx context.Context, t approvals.Ticket, preset string) (repeat.History, error) {
	targets := newTargets([]approvals.Ticket{t}, func(string) string { return preset })
	found, err := s.search(ctx, targets, func(b *pgx.Batch, tg target, l *leads) {
		l.queueCandidates(b, tg, historyScan)
		if repeat.SetsState(t.Call) {
			l.queueWrites(b, tg)
		} else {
			l.queueWritesBy(b, tg, t.Call.Method)
		}
	})
	if err != nil {
		return repeat.History{}, pg.Classify(fmt.Errorf("read the history of ticket %s: %w", t.ID, err))
	}
	return repeat.NewHistory(t, found[t.ID]).WithoutDuplicates(), nil
}

// OlderWrites returns [repeat.History.Older] of all the tickets, without the rest of their histories. It decrypts no call.
func (s *Store) OlderWrites(ctx context.Context, tickets ...approvals.Ticket) (ids []string, _ error) {
	targets := newTargets(tickets, func(string) string { return "" })
	found, err := s.search(ctx, targets, func(b *pgx.Batch, tg target, l *leads) { l.queueWrites(b, tg) })
	if err != nil {
		return nil, pg.Classify(fmt.Errorf("list the writes before ticket %s: %w", tickets[0].ID, err))
	}
	for _, t := range tickets {
		ids = append(ids, repeat.NewHistory(t, found[t.ID]).Older...)
	}
	return ids, nil
}

// openCallsSQL lists those of the latest $3 open tickets that have one of the upstreams $1 and one of the paths $2.
const openCallsSQL = `SELECT t.id, c.upstream, c.method, c.path
	FROM (SELECT id FROM (SELECT id FROM tickets WHERE state IN ('pending', 'needs_info') OFFSET 0) open ORDER BY id DESC LIMIT $3) t,
		LATERAL (SELECT * FROM calls WHERE ticket_id = t.id LIMIT 1) c
	WHERE c.upstream = ANY ($1) AND c.path = ANY ($2)`

// OpenRepeats returns the ids of the open tickets that have the same call or similar values as each of the tickets. It starts
// from the open tickets, so the finished ones of a busy path cost nothing.
func (s *Store) OpenRepeats(ctx context.Context, config *policy.Config, tickets ...approvals.Ticket) (map[string][]string, error) {
	targets := newTargets(tickets, presetsOf(config))
	var upstreams, paths []string
	for _, g := range targets {
		upstreams = append(upstreams, g.call.Upstream)
		paths = append(paths, g.paths...)
	}
	rows, _ := s.pool.Query(ctx, openCallsSQL, upstreams, paths, historyScan) // ForEachRow returns the error
	listed := make([]leads, len(targets))
	var id, upstream, method, path string
	_, err := pgx.ForEachRow(rows, []any{&id, &upstream, &method, &path}, func() error {
		for i, g := range targets {
			if g.call.Upstream == upstream && g.call.Method == method && slices.Contains(g.paths, path) {
				listed[i].candidates = append(listed[i].candidates, id)
			}
		}
		return nil
	})
	var compared []comparison
	if err == nil {
		compared, err = s.compare(ctx, targets, listed)
	}
	if err != nil {
		return nil, pg.Classify(fmt.Errorf("list the open repeats of ticket %s: %w", tickets[0].ID, err))
	}
	out := make(map[string][]string)
	for _, c := range compared {
		for id, digests := range c.matches {
			for i, t := range c.tickets {
				if id != t.ID && c.own[i].Same(digests) {
					out[t.ID] = append(out[t.ID], id)
				}
			}
		}
	}
	return out, s.addOpenByValues(ctx, tickets, out)
}

// addOpenByValues adds the open tickets whose unique values are equal or similar to those of each ticket.
func (s *Store) addOpenByValues(ctx context.Context, tickets []approvals.Ticket, open map[string][]string) error {
	for _, t := range tickets {
		if len(t.Plan.Unique) == 0 {
			continue
		}
		ids, err := reservations.OpenBeside(ctx, s.pool, t.ID)
		if err != nil {
			return fmt.Errorf("list the tickets with the unique values of ticket %s: %w", t.ID, err)
		}
		open[t.ID] = slices.Compact(slices.Sorted(slices.Values(append(ids, open[t.ID]...))))
	}
	return nil
}
