package tickets

import (
	"context"
	"net/http"
	"slices"
	"time"

	"github.com/jackc/pgx/v5"

	"countersign/approvals"
	"countersign/db/internal/encryption"
	"countersign/internal/call/repeat"
)

const (
	// pathScan is how many of the latest calls to a method and path are searched.
	pathScan = 10_000
	// historyScan is how many of the latest unfinished tickets, and of a caller's latest denials, are searched beyond those.
	historyScan = 2000
	// historyTickets bounds the tickets that a history has of one call in one state, and the writes of one method.
	historyTickets = 200
)

// target is the state of the search for the tickets that have one upstream, method and path.
type target struct {
	// call is that of the first ticket, and paths are the spellings of its path.
	call   approvals.Call
	paths  []string
	preset string
	// tickets are searched for, and digests has the digests of each.
	tickets []approvals.Ticket
	digests []repeat.Digests
	// candidates are the tickets to compare, and matches those that may have the same call as another of the tickets.
	candidates []string
	matches    map[string]repeat.Digests
	// writes are the tickets that set the state of the path. writeDigests has their digests, if calls are compared.
	writes       []string
	writeDigests map[string]repeat.Digests
}

// newTargets groups tickets by their target. presetOf returns the preset of an upstream.
func newTargets(tickets []approvals.Ticket, presetOf func(upstream string) string) (all []*target) {
	known := make(map[[3]string]*target)
	for _, t := range tickets {
		key := [3]string{t.Call.Upstream, t.Call.Method, t.Call.Path}
		g := known[key]
		if g == nil {
			g = &target{call: t.Call, paths: repeat.PathSpellings(t.Call.Path), preset: presetOf(t.Call.Upstream), matches: make(map[string]repeat.Digests)}
			known[key] = g
			all = append(all, g)
		}
		g.tickets = append(g.tickets, t)
	}
	return all
}

// compare records a candidate if it is a write, or may have the same call as another of the tickets.
func (tg *target) compare(id string, digests repeat.Digests) {
	if _, isWrite := tg.writeDigests[id]; isWrite {
		tg.writeDigests[id] = digests
	}
	if _, matches := tg.groupOf(id, digests); matches {
		tg.matches[id] = digests
	}
}

// The groups of othersSQL. Each ticket has two more: its exact and its loose matches.
const writesGroup, uncomparedGroup = -1, -2

// groupOf returns the group of a candidate, if it matches another of the tickets or cannot be compared with one.
func (tg *target) groupOf(id string, digests repeat.Digests) (group int, found bool) {
	for i := range tg.digests {
		switch own := &tg.digests[i]; {
		case tg.tickets[i].ID == id:
		case own.Exact == digests.Exact:
			return 2*i + 1, true
		case own.Same(digests):
			return 2 * i, true
		case own.Uncompared(digests):
			found = true
		}
	}
	return uncomparedGroup, found
}

// firstSubmit returns when the oldest of the tickets was submitted.
func (tg *target) firstSubmit() time.Time {
	return slices.MinFunc(tg.tickets, func(a, b approvals.Ticket) int { return a.CreatedAt.Compare(b.CreatedAt) }).CreatedAt
}

// addWrites makes the writes candidates, because only their encrypted headers have their accounts.
func (tg *target) addWrites() {
	tg.writeDigests = make(map[string]repeat.Digests)
	for _, id := range tg.writes {
		tg.writeDigests[id] = repeat.Digests{}
	}
	tg.candidates = append(slices.DeleteFunc(tg.candidates, func(id string) bool { _, isWrite := tg.writeDigests[id]; return isWrite }), tg.writes...)
}

// latestCalls selects the calls to a target, newest first. The range keeps the hash in the sort order, which only the
// index calls_by_target has. With an equality, the planner may walk the primary key through the whole table.
const latestCalls = `FROM calls WHERE ` + targetOfCall + ` BETWEEN target AND target ORDER BY ` + targetOfCall + ` DESC, ticket_id DESC`

// targetOfCall is the expression of the index calls_by_target.
const targetOfCall = `hashtextextended(upstream || ' ' || method || ' ' || path, 0)`

// eachTarget selects the target of upstream $1 with each of the methods $2 and the paths $3.
const eachTarget = `unnest($2::text[]) AS m (verb), unnest($3::text[]) AS p (spelling),
	LATERAL (SELECT hashtextextended($1::text || ' ' || m.verb || ' ' || p.spelling, 0) AS target) x`

// candidatesOfPathSQL lists the latest $4 tickets of each target. If there may be more, it adds those among the latest $5
// unfinished tickets, and among the latest $5 denials of each of the callers $6.
const candidatesOfPathSQL = `WITH latest AS (SELECT c.ticket_id FROM ` + eachTarget + `, LATERAL (SELECT ticket_id ` + latestCalls + ` LIMIT $4) c)
	SELECT ARRAY(SELECT ticket_id FROM latest) || CASE WHEN (SELECT count(*) FROM latest) >= $4 THEN ARRAY(SELECT w.id
		FROM ((SELECT id FROM (SELECT id FROM tickets WHERE finished_at IS NULL OFFSET 0) unfinished ORDER BY id DESC LIMIT $5)
				UNION ALL SELECT d.id FROM unnest($6::text[]) AS own (name), LATERAL (SELECT id FROM tickets
					WHERE state = 'denied' COLLATE "C" AND caller = own.name COLLATE "C" AND finished_at IS NOT NULL ORDER BY created_at DESC, id DESC LIMIT $5) d) w,
			LATERAL (SELECT * FROM calls WHERE ticket_id = w.id LIMIT 1) c
		WHERE c.upstream = $1 AND c.method = ANY ($2) AND c.path = ANY ($3)) END`

// queueCandidates queues the query for the latest scan calls to the target.
func (tg *target) queueCandidates(b *pgx.Batch, scan int) {
	var callers []string
	for _, t := range tg.tickets {
		if !slices.Contains(callers, t.Caller) {
			callers = append(callers, t.Caller)
		}
	}
	b.Queue(candidatesOfPathSQL, tg.call.Upstream, []string{tg.call.Method}, tg.paths, scan, historyScan, callers).
		QueryRow(func(row pgx.Row) error { return row.Scan(&tg.candidates) })
}

// writesSQL lists those of the latest $4 tickets of each target that are unfinished, or were approved and submitted after $5.
const writesSQL = `SELECT ARRAY(SELECT t.id FROM ` + eachTarget + `,
		LATERAL (SELECT ticket_id, upstream, path ` + latestCalls + ` LIMIT $4) c,
		LATERAL (SELECT id, created_at, approved_at, finished_at FROM tickets t WHERE t.id = c.ticket_id LIMIT 1) t
	WHERE (c.upstream, c.path) = ($1, p.spelling) AND (t.finished_at IS NULL OR t.created_at > $5 AND t.approved_at IS NOT NULL))`

// queueWrites queues the query for the calls that set the state of the target's path, if its own call does.
func (tg *target) queueWrites(b *pgx.Batch) {
	if repeat.SetsState(tg.call) {
		tg.queueNeighbours(b, http.MethodPut, http.MethodPatch, http.MethodDelete)
	}
}

func (tg *target) queueNeighbours(b *pgx.Batch, methods ...string) {
	b.Queue(writesSQL, tg.call.Upstream, methods, tg.paths, historyTickets, tg.firstSubmit()).
		QueryRow(func(row pgx.Row) error { return row.Scan(&tg.writes) })
}

// withoutSelf removes the target's only ticket from some ids. That usually leaves none, and saves the queries for them.
func (tg *target) withoutSelf(ids []string) []string {
	return slices.DeleteFunc(ids, func(id string) bool { return len(tg.tickets) == 1 && id == tg.tickets[0].ID })
}

// search finds the other tickets of each target's tickets, in at most three round trips. queue queues the queries that
// fill a target's candidates and writes.
func (s *Store) search(ctx context.Context, targets []*target, queue func(*pgx.Batch, *target)) (map[string]repeat.Found, error) {
	b := &pgx.Batch{}
	for _, g := range targets {
		queue(b, g)
	}
	if err := s.sendSearch(ctx, b); err != nil {
		return nil, err
	}
	if err := s.findMatches(ctx, targets); err != nil {
		return nil, err
	}
	found := make(map[string]repeat.Found)
	b = &pgx.Batch{}
	for _, g := range targets {
		s.queueOthers(b, g, found)
	}
	return found, s.sendSearch(ctx, b)
}

// findMatches compares the candidates of each target with its tickets.
func (s *Store) findMatches(ctx context.Context, targets []*target) error {
	b := &pgx.Batch{}
	for _, g := range targets {
		if len(g.candidates) > 0 && repeat.SetsState(g.call) {
			g.addWrites()
		}
		g.candidates = g.withoutSelf(g.candidates)
		if len(g.candidates) == 0 {
			continue
		}
		for _, t := range g.tickets {
			g.digests = append(g.digests, repeat.DigestsOf(t, g.preset))
		}
		s.queueDigests(b, g)
	}
	return s.sendSearch(ctx, b)
}

// searchSettingsSQL applies to one batch. A bitmap scan would read and sort every call to a path. Postgres would plan each
// query again for the lengths of its arrays, which takes longer than to run it.
const searchSettingsSQL = `SELECT set_config('enable_bitmapscan', 'off', true), set_config('plan_cache_mode', 'force_generic_plan', true)`

// sendSearch sends the queries of a search, if there are any.
func (s *Store) sendSearch(ctx context.Context, b *pgx.Batch) error {
	if b.Len() == 0 {
		return nil
	}
	b.QueuedQueries = slices.Insert(b.QueuedQueries, 0, &pgx.QueuedQuery{SQL: searchSettingsSQL})
	return s.pool.SendBatch(ctx, b).Close()
}

// othersSQL reads the tickets $1, which are in the groups $2. It reads at most $3 of a group with one state and status, so
// that many waiting or rejected calls cannot hide one that took effect. Those are the oldest unfinished ones, and the
// newest finished ones. It adds the encrypted call if the plan has changed.
const othersSQL = `SELECT` + Columns + `, ranked.part,
		CASE WHEN t.state = 'denied' THEN ARRAY(SELECT x.person FROM decisions x WHERE x.ticket_id = t.id AND x.verdict = 'deny' ORDER BY x.seq) END,
		` + sentAt + ` IS NOT NULL AND NOT ` + calledBack + ` AND EXISTS (SELECT FROM ticket_joins j WHERE j.ticket_id = t.id AND NOT j.by_key
			AND ` + isNotDelivered + ` AND ` + isDisconnected + ` OFFSET 0),
		CASE WHEN t.amended_plan IS NOT NULL THEN c.sealed END, CASE WHEN t.amended_plan IS NOT NULL THEN ` + encryption.KeyOf + ` END,
		now(), (SELECT held_since FROM audit_status WHERE part = 'signer')
	FROM (SELECT wanted.*, row_number() OVER (PARTITION BY wanted.part, t.state, t.result->>'status'
				ORDER BY CASE WHEN t.finished_at IS NULL THEN t.id END, t.id DESC) AS n
			FROM unnest($1::text[], $2::int[]) AS wanted (id, part), LATERAL (SELECT * FROM tickets WHERE id = wanted.id LIMIT 1) t) ranked,
		LATERAL (SELECT * FROM tickets WHERE id = ranked.id AND ranked.n <= $3 LIMIT 1) t,
		LATERAL (SELECT * FROM calls WHERE ticket_id = t.id LIMIT 1) c`

// queueOthers queues the query that adds a target's matches and writes to found.
func (s *Store) queueOthers(b *pgx.Batch, tg *target, found map[string]repeat.Found) {
	ids := tg.withoutSelf(tg.writes)
	groups := slices.Repeat([]int{writesGroup}, len(ids))
	for id, digests := range tg.matches {
		group, _ := tg.groupOf(id, digests)
		ids = append(ids, id)
		groups = append(groups, group)
	}
	if len(ids) == 0 {
		return
	}
	b.Queue(othersSQL, ids, groups, historyTickets).Query(func(rows pgx.Rows) error {
		for rows.Next() {
			if err := s.addOther(rows, tg, found); err != nil {
				return err
			}
		}
		return rows.Err()
	})
}

// addOther scans a row of othersSQL, and adds it to what was found for each of the target's tickets.
func (s *Store) addOther(row pgx.Row, tg *target, found map[string]repeat.Found) error {
	var (
		x       Row
		o       repeat.Other
		group   int
		sealed  []byte
		key     encryption.KeptKey
		now     time.Time
		setBack *time.Time
	)
	if err := row.Scan(append(x.Targets(), &group, &o.DeniedBy, &o.Uncollected, &sealed, &key, &now, &setBack)...); err != nil {
		return err
	}
	o.Ticket = x.Ticket()
	digests := tg.matches[o.Ticket.ID]
	if group != writesGroup && (key != nil || !o.Ticket.ShreddedAt.IsZero()) { // it may hide more than when it was cached
		digests = s.cacheDigests(o.Ticket, sealed, key, tg.preset)
	}
	for i, t := range tg.tickets {
		f := found[t.ID]
		f.Now, f.SetBack = now, orZero(setBack)
		switch {
		case t.ID == o.Ticket.ID:
		case group == writesGroup:
			o.OtherAccount = tg.digests != nil && tg.digests[i].OtherAccount(tg.writeDigests[o.Ticket.ID])
			f.Writes = append(f.Writes, o)
		case tg.digests[i].Same(digests):
			o.Exact = tg.digests[i].Exact == digests.Exact
			f.Same = append(f.Same, o)
		case tg.digests[i].Uncompared(digests):
			o.SameShown = tg.digests[i].Shown == digests.Shown
			f.Uncompared = append(f.Uncompared, o)
		}
		found[t.ID] = f
	}
	return nil
}
