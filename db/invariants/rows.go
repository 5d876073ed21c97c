package invariants

import (
	"context"
	"maps"
	"slices"

	"github.com/jackc/pgx/v5"

	"countersign/audit"
	"countersign/db/reports"
	"countersign/db/riversql"
)

// rowChecks are queries over the tickets with ids after $1, up to $2. Each returns the ids that violate its invariant.
var rowChecks = []struct {
	promise Promise
	detail  string
	sql     string
}{
	{Lost, "its events exist, but the ticket is missing", `SELECT DISTINCT e.ticket_id FROM audit_events e
		WHERE e.ticket_id > $1 AND e.ticket_id <= $2 AND e.ticket_id >= coalesce((SELECT max(before) FROM retentions), '')
		AND NOT EXISTS (SELECT FROM tickets t WHERE t.id = e.ticket_id)`},
	{Unrecorded, "it has a response, but no earlier event records the intent to send", `SELECT r.ticket_id FROM results r
		WHERE r.ticket_id > $1 AND r.ticket_id <= $2 AND NOT EXISTS (
			SELECT FROM audit_events e WHERE e.ticket_id = r.ticket_id AND e.seq < r.seq AND e.type = 'ticket.executing')`},
	{Untold, "it has ended and needs a callback, but no delivery exists", `SELECT t.id FROM tickets t
		LEFT JOIN deliveries d ON d.ticket_id = t.id AND d.seq = t.callback_seq
		WHERE t.id > $1 AND t.id <= $2 AND t.finished_at IS NOT NULL AND t.callback_state <> 'none' AND t.shredded_at IS NULL
		AND (d.state IS NULL OR (t.callback_state = 'pending' AND d.state <> 'pending'))`},
	{Duplicated, "its Idempotency-Key belongs to another caller, or it has more than one", `SELECT k.ticket_id FROM idempotency_keys k
		JOIN tickets t ON t.id = k.ticket_id WHERE k.ticket_id > $1 AND k.ticket_id <= $2
		GROUP BY k.ticket_id HAVING count(*) > 1 OR bool_or(k.caller <> t.caller)`},
	{audit.Unapproved, "its standing approval or run does not cover it", uncoveredGrantUses},
	{audit.Unapproved, "it is in a batch that it may not be in", wronglyBatched},
	{Lost, "it waits in a batch that has no Slack message", batchedWithoutMessage},
	{Forged, "the log has an entry for one of its events, but the event is missing", `SELECT DISTINCT l.stream FROM audit_leaves l
		WHERE l.stream > $1 AND l.stream <= $2 AND l.stream LIKE 'tkt\_%' AND l.stream >= coalesce((SELECT max(before) FROM retentions), '')
		AND NOT EXISTS (SELECT FROM audit_events e WHERE e.ticket_id = l.stream AND e.seq = l.seq)`},
}

// rows runs rowChecks on a page of tickets.
func (x *checker) rows(ctx context.Context, tx pgx.Tx, after, to string) error {
	for _, q := range rowChecks {
		rows, err := tx.Query(ctx, q.sql, after, to)
		if err != nil {
			return err
		}
		var id string
		if _, err := pgx.ForEachRow(rows, []any{&id}, func() error { x.found(q.promise, id, "%s", q.detail); return nil }); err != nil {
			return err
		}
	}
	return x.logPositions(ctx, tx, after, to)
}

// misplacedEvents selects the events that are neither in the log nor pending, or whose log entry has another hash.
const misplacedEvents = `SELECT e.ticket_id, e.seq, e.hash, e.canon, l.hash IS NOT NULL FROM ticket_events e
	LEFT JOIN audit_leaves l ON l.stream = e.ticket_id AND l.seq = e.seq
	WHERE e.ticket_id > $1 AND e.ticket_id <= $2 AND (l.hash <> e.hash OR (l.hash IS NULL
		AND NOT EXISTS (SELECT FROM audit_pending p WHERE p.stream = e.ticket_id AND p.seq = e.seq)))`

// logPositions reports each ticket with a misplaced event. An acknowledged event need not be in the log.
func (x *checker) logPositions(ctx context.Context, tx pgx.Tx, after, to string) error {
	rows, err := tx.Query(ctx, misplacedEvents, after, to)
	if err != nil {
		return err
	}
	var id string
	var seq int64
	var hash, canon []byte
	var taken bool
	found := make(map[string]bool)
	_, err = pgx.ForEachRow(rows, []any{&id, &seq, &hash, &canon, &taken}, func() error {
		if _, known := x.known.Of(id, seq, hash, canon); !found[id] && (taken || !known) {
			found[id] = true
			x.found(Forged, id, "the log has a different event, or none, at the position of one of its events")
		}
		return nil
	})
	return err
}

// stuck reports unfinished tickets that have no work scheduled.
func (x *checker) stuck(ctx context.Context) error {
	return x.inSnapshot(ctx, func(tx pgx.Tx) error {
		stuck, err := reports.Stuck(ctx, tx, x.c.Grace, x.c.MaxFindings)
		for _, id := range slices.Sorted(maps.Keys(stuck)) {
			x.found(Lost, id, "%s", stuck[id])
		}
		return err
	})
}

// jobs reports secrets in the arguments and errors of jobs.
func (x *checker) jobs(ctx context.Context) error {
	return x.inSnapshot(ctx, func(tx pgx.Tx) error {
		rows, err := tx.Query(ctx, riversql.JobTexts)
		if err != nil {
			return err
		}
		var id int64
		var text string
		_, err = pgx.ForEachRow(rows, []any{&id, &text}, func() error {
			if x.containsSecret([]byte(text)) {
				x.found(Leaked, "", "job %d contains a configured secret", id)
			}
			return nil
		})
		return err
	})
}

// missingGuards selects the protective triggers and constraints that are missing or disabled.
const missingGuards = `SELECT w.tab || ': ' || w.name FROM (VALUES
		('tickets', 'guard'), ('tickets', 'no_delete'), ('tickets', 'no_truncate'),
		('audit_events', 'no_change'), ('audit_events', 'no_truncate'), ('audit_events', 'stage'),
		('calls', 'no_change'), ('decisions', 'no_change'), ('results', 'no_change'), ('delivery_attempts', 'no_change'),
		('service_events', 'no_change'), ('service_events', 'stage'), ('audit_leaves', 'no_change'), ('audit_checkpoints', 'no_change'),
		('audit_tiles', 'guard'), ('audit_tiles', 'no_delete'), ('retentions', 'no_change'),
		('access_batches', 'no_change'), ('access_batches', 'stage'), ('ticket_keys', 'shredding')) w(tab, name)
	WHERE NOT EXISTS (SELECT FROM pg_trigger g WHERE g.tgrelid = w.tab::regclass AND g.tgname = w.name AND g.tgenabled IN ('O', 'A'))
	UNION ALL
	SELECT i.inhrelid::regclass || ': no_change' FROM pg_inherits i WHERE i.inhparent = 'audit_events'::regclass
		AND NOT EXISTS (SELECT FROM pg_trigger g WHERE g.tgrelid = i.inhrelid AND g.tgname = 'no_change' AND g.tgenabled IN ('O', 'A'))
	UNION ALL
	SELECT c.conrelid::regclass || ': ' || c.conname FROM pg_constraint c JOIN pg_trigger g ON g.tgconstraint = c.oid
	WHERE c.contype = 'f' AND g.tgenabled NOT IN ('O', 'A') GROUP BY c.oid, c.conrelid, c.conname
	UNION ALL
	SELECT 'tickets: version_has_its_event' WHERE NOT EXISTS (
		SELECT FROM pg_constraint WHERE conrelid = 'tickets'::regclass AND conname = 'version_has_its_event')
	ORDER BY 1`

// guards checks that the triggers and constraints that protect history are in place.
func (x *checker) guards(ctx context.Context) error {
	return x.inSnapshot(ctx, func(tx pgx.Tx) error {
		rows, err := tx.Query(ctx, missingGuards)
		if err != nil {
			return err
		}
		var name string
		_, err = pgx.ForEachRow(rows, []any{&name}, func() error {
			x.found(Unguarded, "", "a guard is disabled or missing: %s", name)
			return nil
		})
		return err
	})
}
