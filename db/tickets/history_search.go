package tickets

import (
	"context"
	"slices"
	"time"

	"github.com/jackc/pgx/v5"

	"countersign/approvals"
	"countersign/internal/call/repeat"
)

// A search finds the other tickets that a ticket's history needs. It takes at most three round trips. Each has its own file,
// and its own result:
//
//  1. history_leads.go lists the IDs of the tickets on the same path.
//  2. history_digests.go compares their calls.
//  3. history_others.go reads the tickets that matter.

const (
	// pathScan is how many of the latest calls to a method and path are searched.
	pathScan = 10_000
	// historyScan is how many of the latest unfinished tickets, and of a caller's latest denials, are searched beyond those.
	historyScan = 2000
	// historyTickets bounds the tickets that a history has of one call in one state, and the writes of one method.
	historyTickets = 200
)

// target is the tickets of a search that have one upstream, method and path.
type target struct {
	// call is that of the first ticket, and paths are the spellings of its path.
	call    approvals.Call
	paths   []string
	preset  string
	tickets []approvals.Ticket
}

// newTargets groups tickets by their target. presetOf returns the preset of an upstream.
func newTargets(tickets []approvals.Ticket, presetOf func(upstream string) string) (all []target) {
	places := make(map[[3]string]int)
	for _, t := range tickets {
		key := [3]string{t.Call.Upstream, t.Call.Method, t.Call.Path}
		at, known := places[key]
		if !known {
			at, places[key] = len(all), len(all)
			all = append(all, target{call: t.Call, paths: repeat.PathSpellings(t.Call.Path), preset: presetOf(t.Call.Upstream)})
		}
		all[at].tickets = append(all[at].tickets, t)
	}
	return all
}

// firstSubmit returns when the oldest of the tickets was submitted.
func (tg target) firstSubmit() time.Time {
	return slices.MinFunc(tg.tickets, func(a, b approvals.Ticket) int { return a.CreatedAt.Compare(b.CreatedAt) }).CreatedAt
}

// withoutSelf removes the target's only ticket from some IDs. That usually leaves none, and saves the queries for them.
func (tg target) withoutSelf(ids []string) []string {
	return slices.DeleteFunc(slices.Clone(ids), func(id string) bool { return len(tg.tickets) == 1 && id == tg.tickets[0].ID })
}

// search returns what it has found for each ticket, by its ID. queueLeads queues the queries of the first round trip.
func (s *Store) search(ctx context.Context, targets []target, queueLeads func(*pgx.Batch, target, *leads)) (map[string]repeat.Found, error) {
	b, listed := &pgx.Batch{}, make([]leads, len(targets))
	for i, tg := range targets {
		queueLeads(b, tg, &listed[i])
	}
	if err := s.sendSearch(ctx, b); err != nil {
		return nil, err
	}
	compared, err := s.compare(ctx, targets, listed)
	if err != nil {
		return nil, err
	}
	return s.readOthers(ctx, compared)
}

// searchSettingsSQL applies to one batch. A bitmap scan would read and sort every call to a path. Postgres would plan each
// query again for the lengths of its arrays, which takes longer than to run it.
const searchSettingsSQL = `SELECT set_config('enable_bitmapscan', 'off', true), set_config('plan_cache_mode', 'force_generic_plan', true)`

// sendSearch sends the queries of a round trip, if there are any.
func (s *Store) sendSearch(ctx context.Context, b *pgx.Batch) error {
	if b.Len() == 0 {
		return nil
	}
	b.QueuedQueries = slices.Insert(b.QueuedQueries, 0, &pgx.QueuedQuery{SQL: searchSettingsSQL})
	return s.pool.SendBatch(ctx, b).Close()
}
