package auditlog

import (
	"context"
	"encoding/json"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgxpool"

	"countersign/approvals"
	"countersign/approvals/register"
	"countersign/db/pg"
	"countersign/internal/call/display"
	"countersign/internal/deadline"
	"countersign/internal/text/fold"
)

// AuditFilter selects ticket events and service events. Zero fields match everything.
type AuditFilter struct {
	// Since (inclusive) and Until (exclusive) bound the event time.
	Since, Until time.Time
	// Caller owns the ticket or callback endpoint. Person is the actor, in upper or lower case.
	Caller, Person string
	// PersonAliases are further stored names of Person.
	PersonAliases []string
	// Register, if set, adds the events from before a rename, and leaves out those of a name's earlier holders.
	Register *register.View `json:"-"`
	// Upstream, Text and State match only ticket events. Text is a case-insensitive substring of the justification, and
	// State is the ticket's state after the event.
	Upstream, Text string
	State          approvals.State
	Type           string
	// Streams are stream names, such as ticket ids.
	Streams []string
	// OldestFirst reverses the order.
	OldestFirst bool
	// After is the cursor to continue from. The zero value is the start.
	After AuditPlace
	// Limit is the maximum number of events. Required.
	Limit int
}

// AuditPlace is a cursor into the events of all streams.
type AuditPlace struct {
	At     time.Time
	Stream string
	Seq    int64
}

// AuditEvent is a ticket event or a service event, with details of its subject.
type AuditEvent struct {
	AuditPlace
	Type  string
	Actor approvals.Actor
	// State is the ticket's state after the event. It is empty for service events.
	State approvals.State
	Data  json.RawMessage
	// Hash is nil for service events that predate hash chaining.
	Hash []byte
	// These fields come from the ticket. An endpoint event has only Caller. They are empty if they do not apply.
	Caller, Upstream, Method, Path, Justification string
	// Query is the query of the ticket's call, without its hidden values.
	Query string
	// TicketID, Rule, Requesters and Report are those of the ticket. Report has no value that came after the event.
	TicketID, Rule string
	Requesters     []string
	Report         map[string]any
}

// OfTicket reports whether e is a ticket event. Its Data is then an [approvals.Data].
func (e AuditEvent) OfTicket() bool { return e.State != "" }

const (
	// minScan and maxScan bound how many events one query scans. This keeps each query short when a filter matches few
	// events.
	minScan, maxScan = 256, 8192
	// searchTimeLimit is when a search stops starting queries and returns what it has found.
	searchTimeLimit = 4 * time.Second
)

// AuditEvents searches the events of all streams in time order, newest first by default. next is the cursor to continue
// from, or nil at the end. Matches may be far apart, so a page before the end can be short or empty. A standby may
// serve the query.
func (s *Store) AuditEvents(ctx context.Context, f AuditFilter) (out []AuditEvent, next *AuditPlace, err error) {
	err = s.standby.MayLag(ctx, func(pool *pgxpool.Pool) (err error) {
		out, next, err = auditEvents(ctx, pool, f.withDefaults())
		return err
	})
	return out, next, err
}

func auditEvents(ctx context.Context, pool *pgxpool.Pool, f AuditFilter) (out []AuditEvent, next *AuditPlace, err error) {
	deadline, cancel := context.WithTimeout(ctx, deadline.Of(searchTimeLimit))
	defer cancel()
	for size := max(minScan, f.Limit+1); ; size = min(2*size, maxScan) {
		found, last, more, err := scanEvents(ctx, pool, f, f.Limit-len(out), size, nil, nil)
		if err != nil {
			return nil, nil, pg.Classify(fmt.Errorf("read the audit events: %w", err))
		}
		out, f.After = append(out, found...), last
		switch {
		case !more:
			return out, nil, nil
		case len(out) == f.Limit, deadline.Err() != nil:
			return out, &last, nil
		}
	}
}

// withDefaults sets the time bounds and the cursor if they are zero.
func (f AuditFilter) withDefaults() AuditFilter {
	if f.Since.IsZero() {
		f.Since = time.Unix(0, 0)
	}
	if f.Until.IsZero() {
		f.Until = time.Date(9999, 1, 1, 0, 0, 0, 0, time.UTC)
	}
	if f.After.At.IsZero() { // the empty stream name sorts before all events of the same time
		f.After.At = f.Until
		if f.OldestFirst {
			f.After.At = f.Since
		}
	}
	return f
}

// scanSQL reads a range of events through the time index, and then filters them. It always returns the last scanned
// event, matching or not, as the next cursor. It compares only names and justifications in ASCII, and leaves the others
// to scanEvents.
const scanSQL = `WITH looked AS MATERIALIZED (
	SELECT * FROM (
		(SELECT at, ticket_id AS stream, seq, type, actor_kind, actor_name, actor_via, state, data, hash FROM ticket_events
			WHERE at >= $1 AND at <= $2 AND (at, ticket_id, seq) %[1]s ($3, $4, $5) AND at < $6%[3]s ORDER BY at %[2]s, ticket_id %[2]s, seq %[2]s LIMIT $7)
		UNION ALL
		(SELECT at, stream COLLATE "C", coalesce(seq, 0), type, actor_kind, actor_name, actor_via, '', data, hash FROM service_events
			WHERE at >= $1 AND at <= $2 AND (at, stream COLLATE "C", coalesce(seq, 0)) %[1]s ($3, $4, $5) AND at < $6%[4]s ORDER BY 1 %[2]s, 2 %[2]s, 3 %[2]s LIMIT $7)
	) both_kinds ORDER BY at %[2]s, stream %[2]s, seq %[2]s LIMIT $7
), numbered AS (
	SELECT *, row_number() OVER (ORDER BY at %[2]s, stream %[2]s, seq %[2]s) AS n, count(*) OVER () AS total,
		($11 = '' OR type = $11) AND ($12 = '' OR state = $12)
		AND (cardinality($13::text[]) = 0 OR (actor_kind = 'person' AND (lower(actor_name COLLATE "C") = ANY($13) OR actor_name ~ '[^\x01-\x7f]'))) AS likely
	FROM looked
)
SELECT l.at, l.stream, l.seq, l.total, m.found IS NOT NULL, l.type, l.actor_kind, l.actor_name, l.actor_via, l.state, l.data, l.hash,
	coalesce(m.caller, ''), coalesce(m.upstream, ''), coalesce(m.method, ''), coalesce(m.path, ''), coalesce(m.justification, ''),
	coalesce(m.query, ''), m.redact, coalesce(m.id, ''), coalesce(m.plan->>'rule', ''), m.plan->'excluded', m.plan->'report', m.plan->'response_report',
	` + reportEvents + `
FROM numbered l LEFT JOIN LATERAL (
	SELECT true AS found, t.id, t.finished_at, whose.caller, c.upstream, c.method, c.path, c.justification, c.query, c.plan,
		coalesce(t.amended_plan, c.plan)->'redact' AS redact
	FROM (SELECT CASE WHEN l.state <> '' THEN l.stream WHEN l.stream LIKE 'ticket/%%' THEN substr(l.stream, 8) END AS id OFFSET 0) about
	LEFT JOIN tickets t ON t.id = about.id LEFT JOIN calls c ON c.ticket_id = t.id,
	LATERAL (SELECT CASE WHEN l.stream LIKE 'endpoint/%%' THEN (SELECT caller FROM callback_endpoints WHERE id = substr(l.stream, 10)) END AS caller) e,
	LATERAL (SELECT coalesce(e.caller, CASE WHEN l.state = '' AND l.actor_kind = 'caller' THEN l.actor_name END, t.caller) AS caller) whose
	WHERE l.likely AND (l.state = '' OR t.id IS NOT NULL) AND ($8 = '' OR whose.caller = $8) AND ($9 = '' OR c.upstream = $9)
		AND ($10 = '' OR strpos(lower(c.justification COLLATE "C"), $10) > 0 OR c.justification ~ '[^\x01-\x7f]')
	OFFSET 0
) m ON true
WHERE m.found OR l.n = l.total ORDER BY l.n LIMIT $14`

// scanEvents scans the next size events and returns up to limit matches. last is the next cursor, and more reports
// whether events may follow it. streams and seqs, if set, name the only events to scan, in place of f.Streams.
func scanEvents(ctx context.Context, pool *pgxpool.Pool, f AuditFilter, limit, size int, streams []string, seqs []int64) (out []AuditEvent, last AuditPlace, more bool, err error) {
	after, order, from, to := "<", "DESC", f.Since, f.After.At
	if f.OldestFirst {
		after, order, from, to = ">", "ASC", f.After.At, f.Until
	}
	text, person, candidates := fold.Text(f.Text), fold.Text(f.Person), limit
	if text != "" || person != "" { // not every row will match
		candidates = size
	}
	people := []string{}
	for _, name := range slices.Concat([]string{f.Person}, f.PersonAliases, f.Register.FormerNames(f.PersonAliases)) {
		if name != "" {
			people = append(people, fold.Text(name))
		}
	}
	args := []any{from, to, f.After.At, f.After.Stream, f.After.Seq, f.Until, size, f.Caller, f.Upstream, text, f.Type, f.State, people, candidates}
	var ofTickets, ofService string
	if streams != nil {
		const named = ` IN (SELECT * FROM unnest($15::text[], $16::bigint[]))`
		ofTickets, ofService = ` AND (ticket_id, seq)`+named, ` AND (stream, seq)`+named
		args = append(args, streams, seqs)
	} else if len(f.Streams) > 0 {
		ofTickets, ofService = ` AND ticket_id = ANY($15)`, ` AND stream = ANY($15)`
		args = append(args, f.Streams)
	}
	rows, err := pool.Query(ctx, fmt.Sprintf(scanSQL, after, order, ofTickets, ofService), args...)
	if err != nil {
		return nil, last, false, err
	}
	last = f.After
	var e AuditEvent
	var total int
	var matches bool
	var redact []string
	var report reportSource
	_, err = pgx.ForEachRow(rows, []any{
		&e.At, &e.Stream, &e.Seq, &total, &matches, &e.Type, &e.Actor.Kind, &e.Actor.Name, &e.Actor.Via, &e.State, &e.Data, &e.Hash,
		&e.Caller, &e.Upstream, &e.Method, &e.Path, &e.Justification, &e.Query, &redact,
		&e.TicketID, &e.Rule, &e.Requesters, &report.plan.Report, &report.plan.ResponseReport, &report.events,
	}, func() error {
		if len(out) == limit {
			return nil
		}
		e.At = e.At.UTC()
		last = e.AuditPlace
		hasText := text == "" || strings.Contains(fold.Text(e.Justification), text)
		byPerson := person == "" || fold.Text(e.Actor.Name) == person || f.Register.Acted(f.PersonAliases, e.Actor.Name, e.At)
		if matches && hasText && byPerson {
			e.Query = display.NewRedaction(redact).Query(e.Query) // old releases recorded some hidden values
			e.Report = report.values()
			out = append(out, e)
		}
		e.Data, e.Hash, e.Requesters, report = nil, nil, nil, reportSource{} // so that the next scan does not reuse the buffers
		return nil
	})
	return out, last, total == size || len(out) == limit, err
}
