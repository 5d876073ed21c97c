package tickets

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgxpool"

	"countersign/approvals"
	"countersign/db/encryption"
	"countersign/db/pg"
)

// Cursor is the position after a ticket in a list. The zero Cursor is the start. If CreatedAt is zero, it is read from
// the ticket.
type Cursor struct {
	CreatedAt time.Time
	ID        string
}

// Filter selects tickets for a list, newest first. An empty field matches every ticket. Indexes serve these fields, so
// a page does not cost more as the history grows.
type Filter struct {
	Caller        string
	States        []approvals.State
	CreatedAfter  time.Time
	CreatedBefore time.Time
	// EndedSince omits tickets that ended before this time.
	EndedSince time.Time
	Limit      int
	After      Cursor
	// MayLag allows reading from the standby, which may lack the latest changes.
	MayLag bool
}

// everyCaller defines c, the callers that have tickets. It takes one index lookup for each.
const everyCaller = `WITH RECURSIVE c (caller) AS (SELECT min(caller) FROM tickets
	UNION ALL SELECT (SELECT min(t.caller) FROM tickets t WHERE t.caller > c.caller) FROM c WHERE c.caller IS NOT NULL) `

// pageSQL returns a FROM item p with the created_at and id of the tickets on a page, the ORDER BY clause of p, and the
// arguments.
func pageSQL(f Filter) (page, order string, args pgx.NamedArgs) {
	args = pgx.NamedArgs{
		"caller": f.Caller, "after": f.CreatedAfter, "before": f.CreatedBefore, "ended_since": f.EndedSince,
		"at": pg.Null(f.After.CreatedAt), "id": f.After.ID, "limit": f.Limit,
	}
	if f.Caller == "" && len(f.States) == 0 && f.CreatedAfter.IsZero() && f.CreatedBefore.IsZero() {
		// An id begins with its time, so the primary key has the order. "~" sorts after every id.
		return `(SELECT t.created_at, t.id FROM tickets t WHERE t.id < coalesce(nullif(@id, ''), '~')` + f.endedSQL() +
			` ORDER BY t.id DESC LIMIT @limit) p`, ` ORDER BY p.id DESC`, args
	}
	where := f.timesSQL()
	var parts []string
	if len(f.States) == 0 {
		parts = append(parts, `SELECT x.* FROM c, LATERAL (SELECT t.created_at, t.id FROM tickets t WHERE t.caller = c.caller`+where+newest+`) x`)
	}
	for _, state := range approvals.States() {
		is := `t.state = '` + string(state) + `'`
		switch {
		case !slices.Contains(f.States, state):
		case !state.Final():
			// Unfinished tickets are few, so they are sorted. OFFSET 0 keeps Postgres from walking the history in order instead.
			parts = append(parts, `(SELECT t.created_at, t.id FROM tickets t WHERE t.finished_at IS NULL AND `+is+
				when(f.Caller != "", ` AND t.caller = @caller`)+where+` OFFSET 0)`)
		default: // only tickets_finished has this collation, so Postgres cannot choose an index without the state
			parts = append(parts, `SELECT x.* FROM c, LATERAL (SELECT t.created_at, t.id FROM tickets t WHERE t.finished_at IS NOT NULL
				AND `+is+` COLLATE "C" AND t.caller = c.caller COLLATE "C"`+where+newest+`) x`)
		}
	}
	if len(parts) == 0 { // no such state
		parts = append(parts, `SELECT created_at, id FROM tickets WHERE false`)
	}
	callers := everyCaller
	if f.Caller != "" {
		callers = `WITH c (caller) AS (SELECT @caller::text) `
	}
	return `(` + callers + `SELECT * FROM (` + strings.Join(parts, ` UNION ALL `) + `) parts` + newest + `) p`, byCreation, args
}

const (
	newest     = ` ORDER BY created_at DESC, id DESC LIMIT @limit`
	byCreation = ` ORDER BY p.created_at DESC, p.id DESC`
)

// endedSQL returns the condition for EndedSince. No ticket stays unfinished for more than 61 days (two periods of 30 days,
// plus one), so a scan can end there.
func (f Filter) endedSQL() string {
	return when(!f.EndedSince.IsZero(), ` AND t.created_at > @ended_since::timestamptz - interval '62 days'
		AND (t.finished_at IS NULL OR t.finished_at >= @ended_since)`)
}

// timesSQL returns the conditions for the filter's times and its cursor.
func (f Filter) timesSQL() string {
	return f.endedSQL() + when(!f.CreatedAfter.IsZero(), ` AND t.created_at > @after`) + when(!f.CreatedBefore.IsZero(), ` AND t.created_at < @before`) +
		when(f.After.ID != "", ` AND (t.created_at, t.id) < (coalesce(@at, (SELECT created_at FROM tickets WHERE id = @id)), @id)`)
}

// when returns a piece of SQL if it is needed. A condition that is left out cannot mislead a cached plan.
func when(needed bool, sql string) string {
	if !needed {
		return ""
	}
	return sql
}

// readList runs a read on the standby if f allows that, and otherwise on the primary.
func (s *Store) readList(ctx context.Context, f Filter, read func(*pgxpool.Pool) error) error {
	run := func(pool *pgxpool.Pool) error {
		if err := read(pool); err != nil {
			return pg.Classify(fmt.Errorf("list tickets: %w", err))
		}
		return nil
	}
	if f.MayLag {
		return s.standby.MayLag(ctx, run)
	}
	return run(s.pool)
}

func collectRows[T any](ctx context.Context, pool *pgxpool.Pool, sql string, args pgx.NamedArgs, scan pgx.RowToFunc[T]) ([]T, error) {
	rows, err := pool.Query(ctx, sql, args)
	if err != nil {
		return nil, err
	}
	return pgx.CollectRows(rows, scan)
}

// Tickets lists tickets without the headers and bodies of their calls and without their decisions. The console's list,
// GET /v1/tickets and the spreadsheet use [Store.ScanTickets] instead.
func (s *Store) Tickets(ctx context.Context, f Filter) (out []approvals.Ticket, err error) {
	page, order, args := pageSQL(f)
	err = s.readList(ctx, f, func(pool *pgxpool.Pool) (err error) {
		out, err = collectRows(ctx, pool, `SELECT`+rowColumns+From+`JOIN `+page+` ON p.id = t.id`+order, args, s.scanListed)
		return err
	})
	return out, err
}

// Seen is the position and version of a listed ticket, which show whether the list has changed.
type Seen struct {
	Cursor
	Version int64
	// Findings counts its findings, which need not raise the version.
	Findings int
}

// Validators lists the positions and versions of the tickets that [Store.Tickets] would return. It is cheaper, and
// serves conditional requests.
func (s *Store) Validators(ctx context.Context, f Filter) ([]Seen, error) {
	page, order, args := pageSQL(f)
	out, err := collectRows(ctx, s.pool, `SELECT p.created_at, p.id, t.version, `+pg.Findings+` FROM `+page+` JOIN tickets t ON t.id = p.id`+order, args,
		func(r pgx.CollectableRow) (x Seen, err error) {
			err = r.Scan(&x.CreatedAt, &x.ID, &x.Version, &x.Findings)
			x.CreatedAt = x.CreatedAt.UTC()
			return x, err
		})
	if err != nil {
		return nil, pg.Classify(fmt.Errorf("list versions: %w", err))
	}
	return out, nil
}

// Narrowing drops tickets from a scan before they are read in full. It may keep too many, so the reader must check what
// it gets. An empty field drops nothing.
type Narrowing struct {
	Rule, Upstream string
	// Person keeps the tickets that this person may have decided, or may have requested.
	Person string
	// Viewer keeps the tickets that this person may be allowed to see. Owned are the callers that they own.
	Viewer string
	Owned  []string
	// PersonAliases and ViewerAliases are further stored names of Person and of Viewer.
	PersonAliases, ViewerAliases []string
	// Effects keeps the tickets whose took_effect is one of these.
	Effects []string
	// Report keeps the tickets that have this value in their report. Without a Viewer, a scan for a rare value examines only
	// those tickets, so it reaches through the whole history.
	Report string
	// Metadata keeps the tickets that have this key and value, joined by a colon. A scan for rare ones is as for Report.
	Metadata string
	// Keep gets a ticket with only its id, path, query, justification, metadata, summary and preview, and what says who
	// may see those: its caller, OnBehalfOf, and its plan's Redact and Excluded.
	Keep func(approvals.Ticket) bool
}

func (n Narrowing) sql() string {
	const plan = `coalesce(t.amended_plan, c.plan)`
	return when(n.Rule != "", ` AND `+plan+`->>'rule' = @rule`) + when(n.Upstream != "", ` AND c.upstream = @upstream`) +
		when(len(n.Effects) > 0, ` AND (SELECT e.took_effect FROM audit.effects e WHERE e.ticket = t.id) = ANY(@effects)`) +
		when(n.Report != "", ` AND (`+inCallReport+` OR `+inResponseReport+`)`) + when(n.Metadata != "", ` AND `+inMetadata) +
		when(n.Person != "", ` AND (c.on_behalf_of <> '' OR t.grant_state IS NOT NULL OR c.plan->'excluded' ?| @person
			OR (SELECT bool_or(d.person = ANY(@person) OR d.in_place_of = ANY(@person)) FROM decisions d WHERE d.ticket_id = t.id))`) +
		when(n.Viewer != "", ` AND (t.caller = ANY(@owned) OR c.on_behalf_of <> ''
			OR `+plan+` ? 'live' OR `+plan+` ? 'stages' AND NOT `+plan+` ? 'roster'
			OR jsonb_path_exists(`+plan+`, '$.roster.*[*] ? (@ == $p)', jsonb_build_object('p', @viewer::text))
			OR jsonb_path_exists(`+plan+`, '$.delegates.* ? (@ == $p)', jsonb_build_object('p', @viewer::text))
			OR (SELECT bool_or(d.person = ANY(@viewers)) FROM decisions d WHERE d.ticket_id = t.id))`)
}

// Scanned is the result of [Store.ScanTickets].
type Scanned struct {
	// Tickets are those that were kept, newest first. They have the same fields as those of [Store.Outlines].
	Tickets []approvals.Ticket
	// Count is how many tickets were examined, and Last is the position of the oldest. Neither depends on a Narrowing
	// that has a Viewer.
	Count int
	Last  Cursor
}

// ScanTickets examines the tickets that [Store.Tickets] would return, and reads those that n keeps. Summaries are
// decrypted in this process, so a search needs no index that would expose them or outlive a shredding.
func (s *Store) ScanTickets(ctx context.Context, f Filter, n Narrowing) (out Scanned, err error) {
	page, order, args := pageSQL(f)
	args["effects"], args["values"], args["metadata"] = n.Effects, reportValues(n.Report), metadataPairs(n.Metadata)
	args["rule"], args["upstream"], args["viewer"], args["owned"] = n.Rule, n.Upstream, n.Viewer, n.Owned
	args["person"], args["viewers"] = append([]string{n.Person}, n.PersonAliases...), append([]string{n.Viewer}, n.ViewerAliases...)
	kept := From + `JOIN unnest(@ids::text[]) WITH ORDINALITY AS p (id, n) ON t.id = p.id WHERE true` + n.sql()
	err = s.readList(ctx, f, func(pool *pgxpool.Pool) (err error) {
		out = Scanned{}
		page, order := page, order
		for _, search := range n.indexSearches() {
			rare, err := findRare(ctx, pool, f, search, args)
			if err != nil {
				return err
			}
			if rare != "" {
				page, order = rare, byCreation
				break
			}
		}
		ids, err := collectRows(ctx, pool, `SELECT p.created_at, p.id FROM `+page+order, args, func(r pgx.CollectableRow) (string, error) {
			err := r.Scan(&out.Last.CreatedAt, &out.Last.ID)
			return out.Last.ID, err
		})
		out.Count, out.Last.CreatedAt, args["ids"] = len(ids), out.Last.CreatedAt.UTC(), ids
		if err == nil && len(ids) > 0 && n.Keep != nil {
			ids, err = collectRows(ctx, pool, `SELECT`+textColumns+kept+` ORDER BY p.n`, args, s.keptID(n.Keep))
			ids = slices.DeleteFunc(ids, func(id string) bool { return id == "" })
			args["ids"] = ids
		}
		if err == nil && len(ids) > 0 {
			out.Tickets, err = collectRows(ctx, pool, `SELECT`+outlineColumns+kept+` ORDER BY p.n`, args, s.scanListed)
		}
		return err
	})
	return out, err
}

// textColumns select what a search reads.
const textColumns = ` t.id, c.path, c.query, c.justification, c.metadata, t.caller, c.on_behalf_of,
	coalesce(t.amended_plan, c.plan)->'redact', CASE WHEN t.preview IS NOT NULL THEN coalesce(t.amended_plan, c.plan)->'excluded' END,
	coalesce(t.summary_hmac, ''), t.summary, coalesce(t.preview_hmac, ''), t.preview,
	CASE WHEN t.summary IS NOT NULL OR t.preview IS NOT NULL THEN ` + encryption.KeyOf + ` END`

// keptID scans textColumns. It gives the ticket's id if keep accepts it, and otherwise "".
func (s *Store) keptID(keep func(approvals.Ticket) bool) pgx.RowToFunc[string] {
	return func(r pgx.CollectableRow) (string, error) {
		var t approvals.Ticket
		var summary, preview []byte
		var wrappedKey encryption.KeptKey
		err := r.Scan(&t.ID, &t.Call.Path, &t.Call.Query, &t.Justification, &t.Metadata, &t.Caller, &t.OnBehalfOf,
			&t.Plan.Redact, &t.Plan.Excluded, &t.SummaryDigest, &summary, &t.PreviewDigest, &preview, &wrappedKey)
		if err != nil {
			return "", err
		}
		if key, err := encryption.Unwrap(s.box, wrappedKey, t.ID); err == nil { // as in scanListed
			_ = encryption.OpenSummary(summary, key, &t)
			_ = encryption.OpenPreview(preview, key, &t)
		}
		if !keep(t) {
			return "", nil
		}
		return t.ID, nil
	}
}
