package tickets

import (
	"net/http"
	"slices"

	"github.com/jackc/pgx/v5"

	"countersign/internal/call/repeat"
)

// leads are the IDs of the other tickets on a target's path.
type leads struct {
	// candidates may have the same call. writes set the state of the path.
	candidates, writes []string
}

// pathCallsSQL lists the latest $4 tickets of upstream $1 with the method $2 and each of the paths $3. If there may be more,
// it adds those among the latest $5 unfinished tickets, and among the latest $5 denials of each of the callers $6.
//
// The hash is the expression of the index calls_by_target. The range keeps it in the sort order, which only that index has.
// With an equality, the planner may walk the primary key through the whole table.
const pathCallsSQL = `WITH latest AS (SELECT c.ticket_id FROM unnest($3::text[]) AS p (spelling),
		LATERAL (SELECT hashtextextended($1::text || ' ' || $2::text || ' ' || p.spelling, 0) AS target) x,
		LATERAL (SELECT ticket_id FROM calls WHERE hashtextextended(upstream || ' ' || method || ' ' || path, 0) BETWEEN target AND target
			ORDER BY hashtextextended(upstream || ' ' || method || ' ' || path, 0) DESC, ticket_id DESC LIMIT $4) c)
	SELECT ARRAY(SELECT ticket_id FROM latest) || CASE WHEN (SELECT count(*) FROM latest) >= $4 THEN ARRAY(SELECT w.id
		FROM ((SELECT id FROM (SELECT id FROM tickets WHERE finished_at IS NULL OFFSET 0) unfinished ORDER BY id DESC LIMIT $5)
				UNION ALL SELECT d.id FROM unnest($6::text[]) AS own (name), LATERAL (SELECT id FROM tickets
					WHERE state = 'denied' COLLATE "C" AND caller = own.name COLLATE "C" AND finished_at IS NOT NULL ORDER BY created_at DESC, id DESC LIMIT $5) d) w,
			LATERAL (SELECT * FROM calls WHERE ticket_id = w.id LIMIT 1) c
		WHERE c.upstream = $1 AND c.method = $2 AND c.path = ANY ($3)) END`

// queueCandidates queues the query for the latest scan calls to a target.
func (l *leads) queueCandidates(b *pgx.Batch, tg target, scan int) {
	var callers []string
	for _, t := range tg.tickets {
		if !slices.Contains(callers, t.Caller) {
			callers = append(callers, t.Caller)
		}
	}
	b.Queue(pathCallsSQL, tg.call.Upstream, tg.call.Method, tg.paths, scan, historyScan, callers).
		QueryRow(func(row pgx.Row) error { return row.Scan(&l.candidates) })
}

// writesSQL looks at the latest $4 tickets of upstream $1 with each of the methods $2 and the paths $3, as pathCallsSQL does.
// It lists those that are unfinished, or were approved and submitted after $5.
const writesSQL = `SELECT ARRAY(SELECT t.id FROM unnest($2::text[]) AS m (verb), unnest($3::text[]) AS p (spelling),
		LATERAL (SELECT hashtextextended($1::text || ' ' || m.verb || ' ' || p.spelling, 0) AS target) x,
		LATERAL (SELECT ticket_id, upstream, path FROM calls WHERE hashtextextended(upstream || ' ' || method || ' ' || path, 0) BETWEEN target AND target
			ORDER BY hashtextextended(upstream || ' ' || method || ' ' || path, 0) DESC, ticket_id DESC LIMIT $4) c,
		LATERAL (SELECT id, created_at, approved_at, finished_at FROM tickets t WHERE t.id = c.ticket_id LIMIT 1) t
	WHERE (c.upstream, c.path) = ($1, p.spelling) AND (t.finished_at IS NULL OR t.created_at > $5 AND t.approved_at IS NOT NULL))`

// queueWrites queues the query for the calls that set the state of a target's path, if its own call does.
func (l *leads) queueWrites(b *pgx.Batch, tg target) {
	if repeat.SetsState(tg.call) {
		l.queueWritesBy(b, tg, http.MethodPut, http.MethodPatch, http.MethodDelete)
	}
}

func (l *leads) queueWritesBy(b *pgx.Batch, tg target, methods ...string) {
	b.Queue(writesSQL, tg.call.Upstream, methods, tg.paths, historyTickets, tg.firstSubmit()).
		QueryRow(func(row pgx.Row) error { return row.Scan(&l.writes) })
}
