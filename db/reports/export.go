package reports

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"slices"
	"time"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgtype"
	"github.com/jackc/pgx/v5/pgxpool"

	"countersign/approvals"
	"countersign/audit"
	"countersign/db/auditlog"
	"countersign/db/pg"
	"countersign/db/tickets"
	"countersign/internal/envelope"
)

// Selection selects the events to export. The zero value selects all.
type Selection struct {
	// From (inclusive) and To (exclusive) bound the time of events, by the database's clock. Zero means no bound.
	From, To time.Time
	// Ticket, if set, limits the export to that ticket's events.
	Ticket string
	// Pruned, with Ticket, exports inclusion proofs in place of every hash and checkpoint of the log. The bundle then
	// does not grow with the log, but release 5142a22 cannot read it.
	Pruned bool
}

// String describes the selection. It is "" for the zero value.
func (s Selection) String() string {
	switch {
	case s.Ticket != "":
		return "ticket " + s.Ticket
	case s.From.IsZero() && s.To.IsZero():
		return ""
	case s.To.IsZero():
		return "from " + audit.BundleTime(s.From)
	case s.From.IsZero():
		return "before " + audit.BundleTime(s.To)
	}
	return fmt.Sprintf("from %s, before %s", audit.BundleTime(s.From), audit.BundleTime(s.To))
}

const (
	// exportPage is how many rows are fetched at a time.
	exportPage = 1000
	// exportTimeout bounds one statement of an export. The first one sorts all events of the time range.
	exportTimeout = "10min"
	// maxUnbound is how many log entries without an event a bundle lists at most.
	maxUnbound = 10_000
	// recentCheckpoints is how many of the last checkpoints a verifier can compare with a pruned bundle.
	recentCheckpoints = 24
)

// The queries of an export. Events are copied as they are stored, without parsing: first those of tickets, and then the
// other streams in the order of their names.
const (
	exportedEvents = `SELECT l.leaf_index, e.ticket_id, e.seq, e.type, e.at, e.actor_kind, e.actor_name, e.actor_via, e.actor_ref, e.state,
		e.data_text, e.canon, e.prev_hash, e.hash, coalesce(e.key_id, ''), e.signature
		FROM ticket_events e LEFT JOIN audit_leaves l ON l.stream = e.ticket_id AND l.seq = e.seq
		WHERE e.ticket_id %s AND (e.ticket_id >= (SELECT coalesce(max(before), '') FROM retentions) -- a month's events go after its tickets
				OR EXISTS (SELECT FROM tickets t WHERE t.id = e.ticket_id))
		ORDER BY e.ticket_id, e.seq`
	exportedServiceEvents = `SELECT l.leaf_index, e.stream, e.seq, e.type, e.at, e.actor_kind, e.actor_name, e.actor_via, e.actor_ref, '',
		e.data::text, e.canon, e.prev_hash, e.hash, coalesce(e.key_id, ''), e.signature
		FROM service_events e LEFT JOIN audit_leaves l ON l.stream = e.stream COLLATE "C" AND l.seq = e.seq
		WHERE e.seq IS NOT NULL AND ` + selectedStream
	// The streams of access records are in a table of their own, so the service events are read in two parts around them.
	serviceEventsBeforeAccess = exportedServiceEvents + ` AND e.stream COLLATE "C" < '` + audit.AccessPrefix + `' ORDER BY e.stream COLLATE "C", e.seq`
	serviceEventsAfterAccess  = exportedServiceEvents + ` AND e.stream COLLATE "C" >= '` + audit.AccessPrefix + `' ORDER BY e.stream COLLATE "C", e.seq`
	exportedAccessEvents      = `SELECT l.leaf_index, e.stream, e.seq, e.type, e.at, e.actor_kind, e.actor_name, e.actor_via, e.actor_ref, '',
		e.data, e.canon, e.prev_hash, e.hash, e.key_id, e.signature
		FROM access_events e LEFT JOIN audit_leaves l ON l.stream = e.stream AND l.seq = e.seq
		WHERE ` + selectedStream + ` ORDER BY e.stream, e.seq`
	// selectedStream is true for the service events e of a selection; see streamArgs. The stream
	// "audit" records retentions, so every bundle made after one needs it.
	selectedStream = `($1 OR e.stream = $2 OR e.stream COLLATE "C" IN (SELECT stream FROM audit_leaves WHERE leaf_index >= $3 AND leaf_index < $4)
		OR $3 < $4 AND e.stream COLLATE "C" IN (SELECT stream FROM audit_pending)
		OR e.stream = 'audit' AND EXISTS (SELECT FROM retentions))`
	exportedTickets = ` t.id, t.version, t.state, t.head_hash, c.digest, coalesce(t.amended_plan, c.plan)::text,
		EXISTS (SELECT FROM ticket_keys k WHERE k.ticket_id = t.id)` + tickets.From + `
		WHERE t.id %s ORDER BY t.id`
	exportedCheckpoints = `SELECT size, prev_size, root, note, at FROM audit_checkpoints ORDER BY size`
	exportedUnbound     = `SELECT l.leaf_index, l.stream, l.seq FROM audit_leaves l WHERE l.leaf_index >= $1 AND l.leaf_index < $2
		AND NOT EXISTS (SELECT FROM ticket_events e WHERE e.ticket_id = l.stream AND e.seq = l.seq)
		AND NOT EXISTS (SELECT FROM service_events e WHERE e.stream = l.stream COLLATE "default" AND e.seq = l.seq)
		AND NOT EXISTS (SELECT FROM access_events e WHERE e.stream = l.stream AND e.seq = l.seq)
		ORDER BY l.leaf_index LIMIT $3`
)

// Export writes a snapshot of the audit log to a bundle: the data that proves the log, and the events and view rows of
// the selection. A time range is widened by one entry on each side, so that a verifier can see that nothing is missing
// at its ends.
//
// Export reads page by page, and passes the number of events written to progress. If box is not nil, it also checks
// that the stored calls are unchanged.
func Export(ctx context.Context, pool *pgxpool.Pool, box *envelope.Box, s Selection, to *audit.BundleWriter, progress func(events int64)) (audit.Manifest, error) {
	s.Pruned = s.Pruned && s.Ticket != ""
	x := &export{box: box, to: to, progress: progress, manifest: audit.Manifest{Selection: s.String()}}
	options := pgx.TxOptions{IsoLevel: pgx.RepeatableRead, AccessMode: pgx.ReadOnly}
	err := pgx.BeginTxFunc(ctx, pool, options, func(tx pgx.Tx) error {
		x.tx = tx
		// Every cursor is read to its end, so plan for all rows and not for a fast start.
		if _, err := tx.Exec(ctx, wholeTableJoins+`; SET LOCAL cursor_tuple_fraction = 1; SET LOCAL statement_timeout = '`+exportTimeout+`'`); err != nil {
			return err
		}
		if err := x.checkAccess(ctx); err != nil {
			return err
		}
		if err := x.findRange(ctx, s); err != nil {
			return err
		}
		return x.writeAll(ctx, s)
	})
	switch {
	case pg.NotMigrated(err):
		return x.manifest, errors.New("the database has no Countersign schema, or an outdated one: run countersign migrate")
	case errors.As(err, new(*fs.PathError)): // a file error such as a full disk, which is not ErrUnavailable
		return x.manifest, err
	case err != nil:
		return x.manifest, pg.Classify(fmt.Errorf("export the log: %w", err))
	}
	return to.Close(x.manifest)
}

// export is an export in progress.
type export struct {
	box      *envelope.Box
	tx       pgx.Tx
	to       *audit.BundleWriter
	progress func(int64)
	manifest audit.Manifest
	size     int64 // of the log
	events   int64
	cursors  int
}

// findRange finds the range of log entries that the selection covers.
func (x *export) findRange(ctx context.Context, s Selection) error {
	err := x.tx.QueryRow(ctx, `SELECT now(), coalesce(max(leaf_index) + 1, 0) FROM audit_leaves`).Scan(&x.manifest.MadeAt, &x.size)
	x.manifest.MadeAt = x.manifest.MadeAt.UTC()
	if err != nil || s.Ticket != "" {
		return err
	}
	x.manifest.To = x.size
	if s.From.IsZero() && s.To.IsZero() {
		return nil
	}
	to := s.To
	if to.IsZero() {
		to = x.manifest.MadeAt.Add(time.Hour)
	}
	var first, last *int64
	err = x.tx.QueryRow(ctx, `SELECT min(leaf_index), max(leaf_index) FROM (
		SELECT l.leaf_index FROM ticket_events e JOIN audit_leaves l ON l.stream = e.ticket_id AND l.seq = e.seq WHERE e.at >= $1 AND e.at < $2
		UNION ALL
		SELECT l.leaf_index FROM service_events e JOIN audit_leaves l ON l.stream = e.stream COLLATE "C" AND l.seq = e.seq WHERE e.at >= $1 AND e.at < $2
		UNION ALL
		SELECT l.leaf_index FROM access_events e JOIN audit_leaves l ON l.stream = e.stream AND l.seq = e.seq WHERE e.at >= $1 AND e.at < $2) x`,
		s.From, to).Scan(&first, &last)
	if err != nil {
		return err
	}
	if first == nil {
		return fmt.Errorf("there are no events %s", s)
	}
	x.manifest.From, x.manifest.To = max(*first-1, 0), min(*last+2, x.size)
	return nil
}

// writeAll writes every kind of row.
func (x *export) writeAll(ctx context.Context, s Selection) error {
	ticketIDs, which := x.ticketCondition(s)
	columns := ``
	if x.box != nil {
		columns = tickets.FullColumns + `,`
	}
	type rowKind struct {
		sql  string
		args []any
		row  func(pgx.Rows) error
	}
	kinds := []rowKind{{fmt.Sprintf(exportedEvents, ticketIDs), which, x.event}}
	if s.Pruned {
		kinds = append(kinds, rowKind{exportedCheckpoints + ` DESC LIMIT 1`, nil, x.checkpoint})
	} else {
		for _, events := range []string{serviceEventsBeforeAccess, exportedAccessEvents, serviceEventsAfterAccess} {
			kinds = append(kinds, rowKind{events, x.streamArgs(s), x.event})
		}
		kinds = append(kinds, rowKind{exportedCheckpoints, nil, x.checkpoint})
	}
	for _, kind := range append(kinds, []rowKind{
		{`SELECT` + columns + fmt.Sprintf(exportedTickets, ticketIDs), which, x.ticket},
		{`SELECT key_id, certificate FROM audit_keys ORDER BY key_id`, nil, x.key},
		{`SELECT origin, note FROM audit_continuations ORDER BY length(origin), origin`, nil, x.continuation},
		{`SELECT canon, signature FROM service_events WHERE stream = 'audit' AND type = '` + audit.TypeAcknowledged + `' ORDER BY seq`, nil, x.acknowledged},
		{exportedUnbound, []any{x.manifest.From, x.manifest.To, maxUnbound}, x.unbound},
	}...) {
		if err := x.eachRow(ctx, kind.sql, kind.args, kind.row); err != nil {
			return err
		}
	}
	if err := x.allowances(ctx, s); err != nil {
		return err
	}
	if err := x.views(ctx, s); err != nil {
		return err
	}
	if s.Pruned {
		return x.proofs(ctx, s.Ticket)
	}
	return auditlog.EachLeaf(ctx, x.tx, x.size, x.to.Leaf)
}

// proofs writes the hashes that prove a ticket's events against the first checkpoint that covers them, and the last ones.
func (x *export) proofs(ctx context.Context, ticket string) error {
	var entries, sizes []int64
	err := x.tx.QueryRow(ctx, `SELECT array(SELECT leaf_index FROM audit_leaves WHERE stream = $1),
		array(SELECT size FROM audit_checkpoints ORDER BY size DESC LIMIT $2)`, ticket, recentCheckpoints).Scan(&entries, &sizes)
	if err != nil {
		return err
	}
	if len(entries) > 0 {
		var first int64
		if err := x.tx.QueryRow(ctx, `SELECT coalesce((SELECT size FROM audit_checkpoints WHERE size > $1 ORDER BY size LIMIT 1), 0)`,
			slices.Max(entries)).Scan(&first); err != nil {
			return err
		}
		sizes = append(sizes, first)
	}
	return x.to.Pruned(x.size, entries, sizes, func(ids []audit.TileID) ([]audit.Tile, error) { return auditlog.ReadTiles(ctx, x.tx, ids) })
}

// streamArgs returns the arguments of selectedStream.
func (x *export) streamArgs(s Selection) []any {
	return []any{s == Selection{}, s.Ticket, x.manifest.From, x.manifest.To}
}

// ticketCondition returns the SQL condition on a ticket id for a selection. Each kind of selection has its own, because a
// shared one would make Postgres scan all events to export one ticket.
func (x *export) ticketCondition(s Selection) (condition string, args []any) {
	switch {
	case s == Selection{}:
		return `IS NOT NULL`, nil
	case s.Ticket != "":
		return `= $1`, []any{s.Ticket}
	}
	return `IN (SELECT stream FROM audit_leaves WHERE leaf_index >= $1 AND leaf_index < $2
		UNION SELECT stream FROM audit_pending)`, []any{x.manifest.From, x.manifest.To} // the few pending streams are included whatever their time
}

// eachRow reads the rows of a query through a cursor, which bounds the memory on both sides.
func (x *export) eachRow(ctx context.Context, sql string, args []any, row func(pgx.Rows) error) error {
	x.cursors++
	name := fmt.Sprintf("exported_%d", x.cursors)
	if _, err := x.tx.Exec(ctx, `DECLARE `+name+` NO SCROLL CURSOR FOR `+sql, args...); err != nil {
		return err
	}
	for n := exportPage; n == exportPage; {
		// Not cached: in the next export, a cursor of this name may have other columns.
		rows, err := x.tx.Query(ctx, fmt.Sprintf(`FETCH %d FROM %s`, exportPage, name), pgx.QueryExecModeDescribeExec)
		if err != nil {
			return err
		}
		for n = 0; rows.Next(); n++ {
			if err := row(rows); err != nil {
				rows.Close()
				return err
			}
		}
		if err := rows.Err(); err != nil {
			return err
		}
	}
	_, err := x.tx.Exec(ctx, `CLOSE `+name)
	return err
}

func (x *export) event(rows pgx.Rows) error {
	var e audit.BundleEvent
	var at pgtype.Timestamptz
	var data string
	var kind string
	err := rows.Scan(&e.Index, &e.Stream, &e.Seq, &e.Type, &at, &kind, &e.Actor.Name, &e.Actor.Via, &e.Actor.Ref, &e.State,
		&data, &e.Canon, &e.Prev, &e.Hash, &e.KeyID, &e.Signature)
	if err != nil {
		return err
	}
	e.Actor.Kind, e.Data, e.At = approvals.ActorKind(kind), audit.SpellAlike([]byte(data), e.Canon), formatTime(at)
	if x.events++; x.progress != nil && x.events%exportPage == 0 {
		x.progress(x.events)
	}
	return x.to.Event(e)
}

// formatTime formats a stored time, which is infinite only in a tampered row.
func formatTime(at pgtype.Timestamptz) string {
	if at.InfinityModifier != pgtype.Finite {
		return at.InfinityModifier.String()
	}
	return audit.BundleTime(at.Time)
}

func (x *export) ticket(rows pgx.Rows) error {
	var t audit.BundleTicket
	var plan string
	columns := []any{&t.ID, &t.Version, &t.State, &t.Head, &t.Digest, &plan, &t.Key}
	var err error
	if x.box == nil {
		err = rows.Scan(columns...)
	} else {
		var call approvals.Ticket
		call, _, err = tickets.ScanFull(x.box, rows, columns...)
		switch {
		case t.ID == "" || !t.Key: // the scan failed, or the ticket has no key
		case err != nil: // a call that cannot be decrypted counts as replaced
			t.Contents, err = audit.ContentsReplaced, nil
		default:
			t.Contents = audit.ContentsOf(call)
		}
	}
	if err != nil {
		return err
	}
	if t.Plan, err = audit.PlanHash(json.RawMessage(plan)); err != nil {
		return err
	}
	return x.to.Ticket(t)
}

func (x *export) checkpoint(rows pgx.Rows) error {
	var c audit.BundleCheckpoint
	var at pgtype.Timestamptz
	if err := rows.Scan(&c.Size, &c.PrevSize, &c.Root, &c.Note, &at); err != nil {
		return err
	}
	c.At = formatTime(at)
	return x.to.Checkpoint(c)
}

func (x *export) key(rows pgx.Rows) error {
	var k audit.BundleKey
	if err := rows.Scan(&k.KeyID, &k.Certificate); err != nil {
		return err
	}
	return x.to.Key(k)
}

func (x *export) continuation(rows pgx.Rows) error {
	var c audit.BundleContinuation
	if err := rows.Scan(&c.Origin, &c.Note); err != nil {
		return err
	}
	return x.to.Continuation(c)
}

func (x *export) acknowledged(rows pgx.Rows) error {
	var a audit.BundleAcknowledged
	if err := rows.Scan(&a.Canon, &a.Signature); err != nil {
		return err
	}
	return x.to.Acknowledged(a)
}

func (x *export) unbound(rows pgx.Rows) error {
	var u audit.BundleUnbound
	if err := rows.Scan(&u.Index, &u.Stream, &u.Seq); err != nil {
		return err
	}
	return x.to.Unbound(u)
}
