package db_test

import (
	"fmt"
	"os"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgxpool"
	"github.com/stretchr/testify/require"

	"countersign/approvals"
	"countersign/audit"
	"countersign/db/callbacks"
	"countersign/db/dbtest"
	"countersign/db/reports"
	"countersign/db/tickets"
	"countersign/internal/health"
)

// approveInSlack is an approval with everything that a Slack interaction adds.
func approveInSlack(name string) tickets.Decide {
	return func(x approvals.Ticket, now time.Time) (approvals.Transition, error) {
		actor := approvals.Actor{Kind: approvals.ActorPerson, Name: name, Via: "slack", Ref: "T0TEAM/" + directory.People[name].Slack}
		return x.Decide(actor, approvals.Decision{
			Person: name, Verdict: approvals.Approve, Stage: x.Stage, Digest: x.Digest, Comment: "fine <&> ü",
			Channel: "C0X", MessageTS: "1700000000.000100", Rendered: "abc",
		}, directory, now)
	}
}

// failCallback records a failed attempt the way a worker does, and returns the ticket.
func failCallback(t *testing.T, f fixture) string {
	t.Helper()
	c := f.claimDelivery(t, f.owed(t), "w1", terms(4, health.Rate{}))
	rec := callbacks.AttemptRecord{Delivery: c.Delivery, Class: "dns", Limits: health.Limits{Breaker: health.Endpoints()}}
	_, err := f.store.RecordAttempt(t.Context(), rec, func(x approvals.Ticket, _ callbacks.Delivery, now time.Time) (approvals.Transition, error) {
		return x.DeliveryFailed("w1", approvals.DeliveryAttempt{Seq: c.Seq, Number: 1, Error: "no such host", NextAt: now.Add(time.Hour)}, now)
	})
	require.NoError(t, err)
	return c.TicketID
}

// tamperWorld is a signed log with rows in every view, and a superuser who has switched the triggers off.
type tamperWorld struct {
	fixture
	conn *pgx.Conn
	pool *pgxpool.Pool
	// approved has two Slack approvals and was sent; open waits with a question; failing has a callback that failed once.
	approved, open, failing string
}

func newTamperWorld(t *testing.T) tamperWorld {
	t.Helper()
	w := tamperWorld{fixture: setup(t)}
	w.approved = w.submit(t, plan(stage(1), stage(1))).ID
	for _, do := range []tickets.Decide{approveInSlack("ana"), approveInSlack("bo"), verbs["Claim"].do, verbs["BeginExecution"].do, verbs["FinishExecution"].do} {
		w.advance(t, w.approved, do)
	}
	w.open, w.failing = prepare(t, w.store, verb{after: []string{"Ask"}}), failCallback(t, w.fixture)
	w.advance(t, w.refund(t, "chen", "12.5", 502), finds(true))
	require.NoError(t, w.store.NoteServiceEvent(t.Context(), "config", "config.refused", person("ana"), map[string]any{"error": "no rules"}))
	require.NoError(t, w.store.NamePerson(t.Context(), "slack:U0SAM", audit.PersonName{Name: "Sam Smith", ListedAs: "sam"}))
	for _, revision := range []string{"one", "two", "one"} {
		noteVersion(t, w.fixture, revision, "p")
	}
	members := audit.GroupMembers{UserGroup: "S0X", Accounts: []string{"U0SAM"}, People: []string{"sam"}}
	require.NoError(t, w.store.NoteGroupMembers(t.Context(), "support", members))
	members.SeenAt = retired
	require.NoError(t, w.store.NoteGroupMembers(t.Context(), "support", members))
	recordAccesses(t, w.fixture)
	w.conn, w.pool = superuser(t, w.url), dbtest.PoolOf(t, w.url)
	entered(t, w.conn)
	exec(t, w.conn, `SET session_replication_role = replica`)
	w.requireClean(t)
	return w
}

func (w tamperWorld) verify(t *testing.T, s reports.Selection) audit.Report {
	t.Helper()
	b, err := exportFrom(t, w.pool, s)
	require.NoError(t, err)
	return verify(t, b)
}

func (w tamperWorld) requireClean(t *testing.T) {
	t.Helper()
	r := w.verify(t, reports.Selection{})
	require.Empty(t, r.Findings)
	require.True(t, r.ViewsChecked)
}

// viewContents returns everything that an auditor can read.
func (w tamperWorld) viewContents(t *testing.T) string {
	t.Helper()
	var all []string
	for _, view := range auditViews(t, w.conn) {
		var text string
		if err := w.conn.QueryRow(t.Context(), `SELECT coalesce(string_agg(v::text, E'\n' ORDER BY v::text), '') FROM `+view+` v`).Scan(&text); err != nil {
			text = err.Error()
		}
		all = append(all, text)
	}
	return strings.Join(all, "\n\n")
}

// tablesBehindViews returns the tables whose data the audit views show, according to the catalog.
func (w tamperWorld) tablesBehindViews(t *testing.T) []string {
	t.Helper()
	return queryTexts(t, w.conn, `SELECT DISTINCT replace(table_name, 'ticket_events', 'audit_events') FROM information_schema.view_column_usage
		WHERE view_schema = 'audit' AND table_schema = 'public' AND table_name NOT IN ('auditor_limits', 'first_access_stream', 'findings', 'reversals') ORDER BY 1`)
}

func queryTexts(t *testing.T, conn *pgx.Conn, sql string, args ...any) []string {
	t.Helper()
	rows, err := conn.Query(t.Context(), sql, args...)
	require.NoError(t, err, sql)
	out, err := pgx.CollectRows(rows, pgx.RowTo[string])
	require.NoError(t, err, sql)
	return out
}

// snapshot saves the tables behind the views, drops their checks, and returns a function that restores the rows.
func (w tamperWorld) snapshot(t *testing.T) (restore func()) {
	t.Helper()
	tables := w.tablesBehindViews(t)
	for _, drop := range queryTexts(t, w.conn, `SELECT format('ALTER TABLE %s DROP CONSTRAINT %I', conrelid::regclass, conname) FROM pg_constraint
		WHERE contype = 'c' AND conrelid::regclass::text = ANY($1)`, tables) {
		exec(t, w.conn, drop)
	}
	for _, table := range tables {
		exec(t, w.conn, `CREATE TEMP TABLE clean_`+table+` AS TABLE `+table)
	}
	return func() {
		for _, table := range tables {
			exec(t, w.conn, `DELETE FROM `+table+`; INSERT INTO `+table+` OVERRIDING SYSTEM VALUE TABLE clean_`+table)
		}
	}
}

// copyRows inserts the rows x of a table that meet a condition again, with some columns replaced.
func copyRows(table, condition, replaced string) string {
	return fmt.Sprintf(`INSERT INTO %[1]s OVERRIDING SYSTEM VALUE SELECT c.* FROM (SELECT * FROM %[1]s WHERE %[2]s) x,
		jsonb_populate_record(x::%[1]s, jsonb_build_object(%[3]s)) c`,
		table, condition, replaced)
}

// TestE2ETamperingWithViewTables edits, inserts and deletes rows behind the views, and checks what verification says.
func TestE2ETamperingWithViewTables(t *testing.T) {
	t.Parallel()
	w := newTamperWorld(t)
	restore := w.snapshot(t)
	const forged = `'tkt_00000000000000000000000000'`
	ids := strings.NewReplacer("$approved", "'"+w.approved+"'", "$open", "'"+w.open+"'", "$failing", "'"+w.failing+"'")
	for _, c := range []struct{ sql, want string }{
		{`UPDATE decisions SET person = 'eve' WHERE person = 'ana'`, `audit.decisions: person is "eve", but the signed events say "ana"`},
		{`UPDATE decisions SET ref = 'T0TEAM/U0EVE' WHERE person = 'ana'`, `audit.decisions: slack_user is "U0EVE"`},
		{`UPDATE decisions SET ticket_id = $open WHERE person = 'ana'`, `audit.decisions: it has a row that no signed event records`},
		{`DELETE FROM decisions WHERE person = 'bo'`, `audit.decisions: a row is missing`},
		{copyRows("decisions", `person = 'bo'`, `'person', 'chen', 'seq', 99`), `audit.decisions: it has a row that no signed event records`},
		{`UPDATE calls SET path = '/harmless' WHERE ticket_id = $approved`, `audit.tickets: path is "/harmless"`},
		{`UPDATE calls SET query = 'hard=false' WHERE ticket_id = $approved`, `audit.calls: query is "hard=false"`},
		{`UPDATE calls SET plan = jsonb_set(plan, '{report,amount}', '"1"') WHERE plan ? 'report'`, `audit.calls: report is`},
		{`UPDATE tickets SET result = jsonb_set(result, '{status}', '402'), problem = problem || '{"detail": "x"}' WHERE result->>'status' = '502'`, `may_have_been_made is false`},
		{`UPDATE service_events SET data = data || '{"outcome": "failed"}' WHERE type = 'call.checked'`, `the column data does not match`},
		{`DELETE FROM calls WHERE ticket_id = $approved`, `audit.tickets: a row is missing`},
		{`UPDATE tickets SET caller = 'ci' WHERE id = $open`, `audit.tickets: caller is "ci"`},
		{`UPDATE tickets SET execution_started_at = NULL WHERE id = $approved`, `audit.executions: a row is missing`},
		{`UPDATE tickets SET finished_at = now() WHERE id = $open`, `audit.approver_load, person "ana": open is 0`},
		{`DELETE FROM tickets WHERE id = $approved`, `audit.timeline: a row is missing`},
		{copyRows("tickets", `id = $open`, `'id', `+forged) + `;` + copyRows("calls", `ticket_id = $open`, `'ticket_id', `+forged), `audit.tickets: it has a row`},
		{`UPDATE deliveries SET state = 'delivered' WHERE ticket_id = $failing`, `audit.deliveries: delivered_after is`},
		{`UPDATE deliveries SET message_id = 'msg_other' WHERE ticket_id = $failing`, `audit.deliveries: message is "msg_other"`},
		{`DELETE FROM deliveries WHERE ticket_id = $failing`, `audit.deliveries: a row is missing`},
		{copyRows("deliveries", `ticket_id = $failing`, `'seq', 1, 'message_id', 'msg_other'`), `audit.deliveries: it has a row`},
		{`UPDATE delivery_attempts SET class = 'tls'`, `audit.deliveries: last_error is "tls"`},
		{`DELETE FROM delivery_attempts`, `audit.deliveries: last_attempt_at is null`},
		{copyRows("delivery_attempts", `true`, `'number', 2, 'status', 200`), `audit.deliveries: last_status is 200`},
		{`UPDATE audit_events SET data = '{"stage": "x"}' WHERE ticket_id = $open AND seq = 2`, `audit.timeline: the export could not read the view`},
		{`UPDATE config_versions SET settings = jsonb_set(settings, '{rules,0,action}', '"allow"')`, `its settings were changed`},
		{`DELETE FROM config_versions WHERE settings->>'revision' = 'two'`, `it is missing, and no config.retained event records its deletion`},
		{copyRows("service_events", `stream = 'config' AND seq = 1`, `'id', 9999, 'seq', 5`), `the bytes belong to event 1`},
		{`DELETE FROM service_events WHERE stream = 'config'`, `its event is missing`},
	} {
		exec(t, w.conn, ids.Replace(c.sql))
		requireFinding(t, w.verify(t, reports.Selection{}), c.want, c.sql)
		restore()
	}
	w.requireClean(t)

	before := w.viewContents(t)
	exec(t, w.conn, copyRows("service_events", `stream = 'config' AND seq = 1`, `'id', 9999, 'seq', NULL`))
	require.Equal(t, before, w.viewContents(t), "an event outside the log is in no view")

	exec(t, w.conn, `UPDATE decisions SET person = 'eve' WHERE person = 'ana'`)
	for _, s := range []reports.Selection{{Ticket: w.approved}, {From: retired}} {
		r := w.verify(t, s)
		require.Equal(t, map[audit.Class]int64{audit.ClassView: 4}, r.Counts, "in audit.decisions, audit.approvals, audit.calls and audit.records: %v", s)
		require.Equal(t, w.approved, r.Findings[0].Stream)
	}
}

func requireFinding(t *testing.T, r audit.Report, want, what string) {
	t.Helper()
	var details []string
	for _, f := range r.Findings {
		details = append(details, f.Detail)
	}
	require.Contains(t, strings.Join(details, "\n"), want, what)
}

// TestE2ETamperingWithViewDefinitions redefines each view, as a superuser can. It finds the views and columns in the catalog,
// so it fails for one that verification does not cover. With TAMPER set it exports once for each column, and otherwise once for each view.
func TestE2ETamperingWithViewDefinitions(t *testing.T) {
	t.Parallel()
	w := newTamperWorld(t)
	for _, view := range auditViews(t, w.conn) {
		definition := strings.TrimSuffix(queryTexts(t, w.conn, `SELECT pg_get_viewdef($1::regclass)`, view)[0], ";")
		redefine := func(columns, condition string) audit.Report {
			exec(t, w.conn, `CREATE OR REPLACE VIEW `+view+` WITH (security_barrier) AS SELECT `+columns+` FROM (`+definition+`) v WHERE `+condition)
			return w.verify(t, reports.Selection{})
		}
		columns := columnsOf(t, w.conn, view)
		exported := strings.Replace(view, "attempted_", "", 1) // a bundle has those rows under their released name
		for i, column := range columns {
			displayed := view == "audit.records" && slices.Contains([]string{"requesters", "approvers", "found_by"}, column.name)
			if displayed || os.Getenv("TAMPER") == "" && i != len(columns)-1 {
				continue
			}
			var list []string
			for _, c := range columns {
				if list = append(list, c.name); c == column {
					list[i] = c.edited(t) + ` AS ` + c.name
				}
			}
			requireFinding(t, redefine(strings.Join(list, ", "), `true`), exported, view+"."+column.name)
		}
		requireFinding(t, redefine(`*`, `false`), ` is missing`, view)
		require.Empty(t, redefine(`*`, `true`).Findings, view)
	}
	definition := strings.TrimSuffix(queryTexts(t, w.conn, `SELECT pg_get_viewdef('audit.tickets')`)[0], ";")
	exec(t, w.conn, `CREATE OR REPLACE VIEW audit.tickets AS SELECT *, NULL::text AS added FROM (`+definition+`) v`)
	require.Empty(t, w.verify(t, reports.Selection{}).Findings, "an export leaves out the columns of a newer schema")
}

// TestE2ETamperingWithEveryColumnBehindAView edits each column that a view reads, one row at a time with TAMPER set and
// otherwise all rows at once. Every edit that changes a view must be found.
func TestE2ETamperingWithEveryColumnBehindAView(t *testing.T) {
	t.Parallel()
	w := newTamperWorld(t)
	for _, id := range queryTexts(t, w.conn, `SELECT message_id FROM deliveries WHERE attempts = 0`) { // the first attempt signs the message ID
		d, err := w.store.DeliveryByID(t.Context(), id)
		require.NoError(t, err)
		_, err = w.record(t, w.claimDelivery(t, callbacks.Wanted{TicketID: d.TicketID, Seq: d.Seq}, "w1", terms(4, health.Rate{})), true)
		require.NoError(t, err)
	}
	w.requireClean(t)
	restore, clean := w.snapshot(t), w.viewContents(t)
	edits, visible := 0, 0
	for _, table := range w.tablesBehindViews(t) {
		for _, sql := range w.editsOf(t, table) {
			exec(t, w.conn, sql)
			if edits++; w.viewContents(t) != clean {
				visible++
				require.False(t, w.verify(t, reports.Selection{}).OK(), "not found: %s", sql)
			}
			restore()
		}
	}
	w.requireClean(t)
	require.Greater(t, visible, 60)
	t.Logf("edits=%d changed_a_view=%d detected=%d", edits, visible, visible)
}

// editsOf returns statements that change each column of a table that a view reads, and that delete its rows.
func (w tamperWorld) editsOf(t *testing.T, table string) (out []string) {
	t.Helper()
	conditions := []string{`true`}
	if os.Getenv("TAMPER") != "" {
		conditions = queryTexts(t, w.conn, `SELECT format('x::text = %L', x::text) FROM `+table+` x`)
	}
	read := queryTexts(t, w.conn, `SELECT column_name::text FROM information_schema.view_column_usage WHERE view_schema = 'audit'
		AND replace(table_name, 'ticket_events', 'audit_events') = $1`, table)
	if table == "audit_events" {
		read = append(read, "signed_data")
	}
	for _, condition := range conditions {
		out = append(out, `DELETE FROM `+table+` x WHERE `+condition)
		for _, c := range columnsOf(t, w.conn, table) {
			if slices.Contains(read, strings.Trim(c.name, `"`)) {
				out = append(out, `UPDATE `+table+` x SET `+c.name+` = `+c.edited(t)+` WHERE `+condition)
			}
		}
	}
	return out
}

type catalogColumn struct{ name, typ string }

func columnsOf(t *testing.T, conn *pgx.Conn, relation string) (out []catalogColumn) {
	t.Helper()
	for _, c := range queryTexts(t, conn, `SELECT format('%I:%s', attname, atttypid::regtype) FROM pg_attribute
		WHERE attrelid = $1::regclass AND attnum > 0 AND NOT attisdropped ORDER BY attnum`, relation) {
		name, typ, _ := strings.Cut(c, ":")
		out = append(out, catalogColumn{name, typ})
	}
	return out
}

// edited returns an SQL expression for another value of the column's type.
func (c catalogColumn) edited(t *testing.T) string {
	t.Helper()
	format, known := map[string]string{
		"text":                     `coalesce(%s, '') || 'x'`,
		"text[]":                   `%s || 'x'::text`,
		"integer":                  `coalesce(%s, 0) + 1000`,
		"bigint":                   `coalesce(%s, 0) + 1000`,
		"boolean":                  `NOT coalesce(%s, false)`,
		"bytea":                    `sha256(%s)`,
		"interval":                 `coalesce(%s, '0') + interval '1 microsecond'`,
		"timestamp with time zone": `coalesce(%s, now()) + interval '1 microsecond'`,
		"json":                     `regexp_replace(%s::text, '"ms":|"rule":"', '\&1')::json`,
		"jsonb":                    `coalesce(%s, '{}') || '{"rule": "x", "text": "x", "reason": "x", "code": "x"}'`,
	}[c.typ]
	require.True(t, known, "add an edit for the type %s of %s", c.typ, c.name)
	return fmt.Sprintf(format, c.name)
}
