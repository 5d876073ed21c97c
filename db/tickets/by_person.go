package tickets

import (
	"cmp"
	"context"
	"slices"
	"strings"

	"countersign/approvals"
	"countersign/db/pg"
)

// DecidedUnder lists the tickets on which a person has decided under any of their stored names, latest decision first. It
// loads the same fields as [Store.Outlines].
func (s *Store) DecidedUnder(ctx context.Context, names []string, limit int) ([]approvals.Ticket, error) {
	return s.queryOutlines(ctx, "list tickets decided by a person", From+`
		JOIN (SELECT ticket_id, max(at) AS decided_at FROM unnest($1::text[]) AS who (name),
			LATERAL (SELECT ticket_id, at FROM decisions WHERE person = who.name ORDER BY at DESC LIMIT $2 * 4) latest
			GROUP BY ticket_id ORDER BY decided_at DESC LIMIT $2) mine ON mine.ticket_id = t.id
		ORDER BY mine.decided_at DESC, t.id DESC`, names, limit)
}

// fromOpenTickets selects the open tickets. Its condition matches a partial index.
const fromOpenTickets = From + `WHERE t.state IN ('pending', 'needs_info') `

func (s *Store) queryOutlines(ctx context.Context, op, sql string, args ...any) ([]approvals.Ticket, error) {
	return pg.All(ctx, s.pool, op, s.scanListed, `SELECT`+outlineColumns+sql, args...)
}

// OpenFor lists the open tickets whose roster has one of names, or that ask one of some Slack user groups, given by their
// ids. It adds those that predate rosters. The list begins behind the ticket after, which may be zero, and has the earliest
// expiry first. It loads the same fields as [Store.Outlines].
func (s *Store) OpenFor(ctx context.Context, names, userGroups []string, after approvals.Ticket, limit int) ([]approvals.Ticket, error) {
	return s.queryOutlines(ctx, "list tickets that ask a person", fromOpenTickets+`
		AND (t.expires_at, t.id) > ($3, $4)
		AND (jsonb_path_query_array(coalesce(t.amended_plan, c.plan), '$.roster.*[*]') ?| $1
			OR jsonb_path_query_array(coalesce(t.amended_plan, c.plan), '$.live.*') ?| $2
			OR NOT coalesce(t.amended_plan, c.plan) ?| '{roster, live}')
		ORDER BY t.expires_at, t.id LIMIT $5`, names, userGroups, after.ExpiresAt, after.ID, limit)
}

// OpenAskedUnder lists the open tickets with an unanswered question from a person under any of their stored names, oldest
// first. It loads the same fields as [Store.Outlines].
func (s *Store) OpenAskedUnder(ctx context.Context, names []string, limit int) ([]approvals.Ticket, error) {
	return s.queryOutlines(ctx, "list tickets with a question from a person", fromOpenTickets+`
		AND t.state = 'needs_info' AND t.question ->> 'person' = ANY($1) ORDER BY t.id LIMIT $2`, names, limit)
}

// RequestsOf lists the newest tickets that one of callers submitted, or that were submitted on behalf of one of names,
// ignoring case. The list begins behind the id before, unless that is "". If unfinished lists states, it has only the tickets
// that have not ended and are in one of them. It loads the same fields as [Store.Outlines].
func (s *Store) RequestsOf(ctx context.Context, names, callers []string, unfinished []approvals.State, before string, limit int) ([]approvals.Ticket, error) {
	if unfinished != nil {
		return s.requests(ctx, unfinishedRequests, names, callers, before, limit, unfinished)
	}
	return s.requests(ctx, newestRequests, names, callers, before, limit)
}

// These select the ids of up to $4 tickets below the id $3, for each of the callers $1 and the names $2.
const (
	newestRequests = `SELECT id FROM unnest($1::text[]) AS by (caller), LATERAL (
			SELECT id FROM tickets WHERE tickets.caller = by.caller AND id < $3 ORDER BY created_at DESC, id DESC LIMIT $4) newest
		UNION
		SELECT ticket_id FROM unnest($2::text[]) AS who (name), LATERAL (
			SELECT ticket_id FROM calls WHERE on_behalf_of <> '' AND lower(on_behalf_of) = lower(who.name) AND ticket_id < $3
			ORDER BY ticket_id DESC LIMIT $4) newest`
	// $5 has the states. OFFSET keeps Postgres from walking the whole history in the order of its ids.
	unfinishedRequests = `(SELECT u.id FROM (SELECT id, caller FROM tickets WHERE finished_at IS NULL AND state = ANY($5) OFFSET 0) u
		WHERE u.id < $3 AND (u.caller = ANY($1)
			OR (SELECT lower(on_behalf_of) FROM calls WHERE ticket_id = u.id) IN (SELECT lower(unnest($2::text[]))))
		ORDER BY u.id DESC LIMIT $4)`
)

// behindEveryID sorts after the id of every ticket.
const behindEveryID = "u"

// requests reads the newest tickets whose ids a query selects.
func (s *Store) requests(ctx context.Context, ids string, names, callers []string, before string, limit int, more ...any) ([]approvals.Ticket, error) {
	// The database's locale decides what lower() does, so it is applied to both sides. In the C locale, it changes only ASCII.
	spellings := make([]string, 0, 2*len(names))
	for _, n := range names {
		if n != "" {
			spellings = append(spellings, n, strings.ToLower(n))
		}
	}
	args := append([]any{callers, slices.Compact(spellings), cmp.Or(before, behindEveryID), limit}, more...)
	return s.queryOutlines(ctx, "list the requests of a person", From+`WHERE t.id IN (`+ids+`) ORDER BY t.id DESC LIMIT $4`, args...)
}
