package db_test

import (
	"os"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/google/uuid"
	"github.com/jackc/pgx/v5"
	"github.com/stretchr/testify/require"

	"countersign/approvals"
	"countersign/audit"
	"countersign/db/tickets"
)

// asRole is a session of a role and nothing else.
func asRole(t *testing.T, url, role string) *pgx.Conn {
	t.Helper()
	conn := superuser(t, url)
	exec(t, conn, `SET SESSION AUTHORIZATION `+role)
	return conn
}

// eventfulWorld has tickets of two callers to which about everything has happened.
func eventfulWorld(t *testing.T, f fixture) {
	t.Helper()
	for _, after := range [][]string{
		{"Decide", "Claim", "BeginExecution", "FinishExecution", "DeliveryFailed", "Delivered"},
		{"Decide", "Claim", "BeginExecution", "Abandon"},
		{"Decide", "Claim", "BeginExecution", "Abandon", "Resolve"},
		{"Stranger", "Ask", "Answer", "Refuse", "Cancel"},
		{"Ask"},
		{},
	} {
		prepare(t, f.store, verb{after: after})
	}
	glass := plan(stage(2))
	glass.BreakGlass = &approvals.BreakGlass{From: []string{"bo"}, Announce: "#security"}
	f.advance(t, f.submit(t, glass).ID, votes("bo", approvals.GlassBroken, directory))
	f.open(t, eventful(), func(r *tickets.SubmitRequest) { r.Submission.Caller = "ci" })
	require.NoError(t, f.store.NoteServiceEvent(t.Context(), "config", "config.loaded", approvals.Actor{Kind: approvals.ActorWorker, Name: "w1"}, nil))
	noteVersion(t, f, "one", "p")
	require.NoError(t, f.store.NoteGroupMembers(t.Context(), "support", audit.GroupMembers{UserGroup: "S0X", Accounts: []string{"U0SAM"}, People: []string{"sam"}}))
	for _, name := range []audit.PersonName{{Name: "Sam"}, {Name: "Sam Smith", ListedAs: "sam"}} {
		require.NoError(t, f.store.NamePerson(t.Context(), "slack:U0SAM", name))
	}
	recordAccesses(t, f)
}

func TestPeopleViewHasTheLatestName(t *testing.T) {
	t.Parallel()
	f := setup(t)
	eventfulWorld(t, f)
	got := rowsOf(t, asRole(t, f.url, "countersign_auditor"), `SELECT person, name, listed_as FROM audit.people`)
	require.Equal(t, []map[string]any{{"person": "slack:U0SAM", "name": "Sam Smith", "listed_as": "sam"}}, got)
}

func rowsOf(t *testing.T, conn *pgx.Conn, sql string, args ...any) []map[string]any {
	t.Helper()
	rows, err := conn.Query(t.Context(), sql, args...)
	require.NoError(t, err, sql)
	out, err := pgx.CollectRows(rows, pgx.RowToMap)
	require.NoError(t, err, sql)
	return out
}

// TestEveryQueryOfTheDocumentationFindsSomething runs them as an auditor.
func TestEveryQueryOfTheDocumentationFindsSomething(t *testing.T) {
	t.Parallel()
	guide, err := os.ReadFile("../docs/audit.md")
	require.NoError(t, err)
	reference, err := os.ReadFile("../docs/reference/audit.md")
	require.NoError(t, err)
	f := setup(t)
	eventfulWorld(t, f)
	f.refund(t, "ana", "1", 200)
	conn := asRole(t, f.url, "countersign_auditor")
	parts := strings.Split(string(guide)+string(reference), "<!-- query -->\n```sql\n")[1:]
	require.Len(t, parts, 2)
	for _, part := range parts {
		query, _, closed := strings.Cut(part, "\n```\n")
		require.True(t, closed, "a fence has no end")
		require.NotEmpty(t, rowsOf(t, conn, query), query)
	}
}

func auditViews(t *testing.T, conn *pgx.Conn) (out []string) {
	t.Helper()
	for _, row := range rowsOf(t, conn, `SELECT 'audit.' || viewname AS name FROM pg_views WHERE schemaname = 'audit' ORDER BY 1`) {
		out = append(out, row["name"].(string)) //nolint:forcetypeassert // text
	}
	require.Len(t, out, 17)
	return out
}

func TestEveryViewAndColumnForAuditorsSaysWhatItIs(t *testing.T) {
	t.Parallel()
	conn := superuser(t, setup(t).url)
	require.Empty(t, rowsOf(t, conn, `SELECT c.relname, a.attname FROM pg_class c JOIN pg_attribute a ON a.attrelid = c.oid AND a.attnum >= 0
		WHERE c.relnamespace = 'audit'::regnamespace AND c.relkind = 'v' AND col_description(c.oid, a.attnum) IS NULL`), "columns without a comment")
	require.Empty(t, rowsOf(t, conn, `SELECT relname FROM pg_class WHERE relnamespace = 'audit'::regnamespace AND relkind = 'v'
		AND (obj_description(oid, 'pg_class') IS NULL OR NOT coalesce('security_barrier=true' = ANY(reloptions), false))`), "views without a comment or a barrier")
}

// TestAnAuditorReadsTheViewsAndNothingElse tries every table there is.
func TestAnAuditorReadsTheViewsAndNothingElse(t *testing.T) {
	t.Parallel()
	f := setup(t)
	eventfulWorld(t, f)
	super, conn := superuser(t, f.url), asRole(t, f.url, "countersign_auditor")
	for _, view := range auditViews(t, super) {
		require.NotEmpty(t, rowsOf(t, conn, `SELECT * FROM `+view), view)
		require.Equal(t, false, rowsOf(t, conn, `SELECT has_table_privilege($1, 'INSERT, UPDATE, DELETE, TRUNCATE, REFERENCES, TRIGGER') AS may`, view)[0]["may"], view)
	}
	tables := rowsOf(t, super, `SELECT format('%I.%I', schemaname, tablename) AS name FROM pg_tables WHERE schemaname IN ('public', 'audit')`)
	require.Greater(t, len(tables), 30)
	for _, table := range tables {
		refused(t, conn, insufficientPrivilege, `SELECT 1 FROM `+table["name"].(string)) //nolint:forcetypeassert // text
	}
	for _, sql := range []string{
		`SET ROLE countersign_views`, `SET ROLE countersign_app`, `CREATE TABLE audit.x (id int)`, `CREATE VIEW audit.x AS SELECT 1`,
		`INSERT INTO auditor_limits VALUES ('x', 'y')`, `ALTER VIEW audit.tickets SET (security_barrier = false)`,
	} {
		refused(t, conn, insufficientPrivilege, sql)
	}
}

// TestAuditViewsHoldNoSecrets looks for what was put into the parts of a call
// and its answer that are not shown.
func TestAuditViewsHoldNoSecrets(t *testing.T) {
	t.Parallel()
	f := setup(t)
	const canary = "c4n4ry"
	f.open(t, eventful(), func(r *tickets.SubmitRequest) {
		r.Plan.Redact = []string{"query.token"}
		c := &r.Submission.Call
		c.Query, c.Body, c.Headers = "token="+canary, []byte(canary), []approvals.Header{{Name: "X-Api-Key", Value: canary}}
		r.Submission.Callback.URL = "https://user:" + canary + "@hooks.example.com/" + canary + "?key=" + canary
	})
	eventfulWorld(t, f)
	conn := asRole(t, f.url, "countersign_auditor")
	for _, view := range auditViews(t, superuser(t, f.url)) {
		require.Empty(t, rowsOf(t, conn, `SELECT v::text FROM `+view+` v WHERE strpos(v::text, $1) > 0`, canary), view)
	}
}

func TestE2EALimitedAuditorSeesOneCallersTicketsOnly(t *testing.T) {
	t.Parallel()
	f := setup(t)
	eventfulWorld(t, f)
	super := superuser(t, f.url)
	login := "auditor_" + strings.ReplaceAll(uuid.NewString(), "-", "")
	exec(t, super, `CREATE ROLE `+login+` LOGIN IN ROLE countersign_auditor`)
	t.Cleanup(func() { dropRole(t, f.url, login) })
	conn := asRole(t, f.url, login)
	all := rowsOf(t, conn, `SELECT DISTINCT caller FROM audit.tickets ORDER BY 1`)
	require.Equal(t, []map[string]any{{"caller": "ci"}, {"caller": "payroll-bot"}}, all, "without a limit")
	exec(t, super, `INSERT INTO auditor_limits VALUES ($1, 'ci')`, login)
	exec(t, conn, `SET ROLE countersign_auditor`) // the limit is the login's, whatever it acts as
	for _, view := range auditViews(t, super) {
		columns := rowsOf(t, super, `SELECT 1 FROM information_schema.columns WHERE table_schema || '.' || table_name = $1 AND column_name = 'caller'`, view)
		if view == "audit.outcomes" || view == "audit.effects" {
			require.Equal(t, rowsOf(t, conn, `SELECT ticket FROM audit.tickets`), rowsOf(t, conn, `SELECT ticket FROM `+view))
			continue
		}
		if slices.Contains([]string{"audit.people", "audit.config_history", "audit.config_versions", "audit.group_history"}, view) {
			require.Empty(t, rowsOf(t, conn, `SELECT * FROM `+view), "its rows are service events")
			continue
		}
		if len(columns) == 0 {
			require.Equal(t, "audit.approver_load", view, "the one without a caller")
			require.Empty(t, rowsOf(t, conn, `SELECT * FROM `+view+` WHERE decisions > 0`), "nobody has decided on a ticket of that caller")
			continue
		}
		require.Empty(t, rowsOf(t, conn, `SELECT * FROM `+view+` WHERE caller IS DISTINCT FROM 'ci'`), view)
	}
	require.Len(t, rowsOf(t, conn, `SELECT * FROM audit.tickets`), 1)
	exec(t, super, `UPDATE auditor_limits SET caller = '' WHERE login = $1`, login)
	require.Empty(t, rowsOf(t, conn, `SELECT * FROM audit.tickets`), "limited to none")
}

func TestFirstTicketIsTheLowestIDOfItsTime(t *testing.T) {
	t.Parallel()
	f := setup(t)
	conn := superuser(t, f.url)
	for _, at := range []time.Time{
		time.UnixMilli(0), time.UnixMilli(1), time.UnixMilli(31), time.Date(2026, 2, 1, 0, 0, 0, 0, time.UTC), time.Date(2199, 12, 31, 23, 59, 59, 999e6, time.UTC),
	} {
		var low, high [16]byte
		for i := range 6 {
			low[i] = byte(at.UnixMilli() >> (40 - 8*i)) //nolint:gosec // a byte of it
		}
		copy(high[:], low[:6])
		copy(high[6:], strings.Repeat("\xff", 10))
		got := rowsOf(t, conn, `SELECT audit.first_ticket($1) AS id, audit.first_ticket($1::timestamptz + interval '1 millisecond') AS next`, at)[0]
		require.Equal(t, approvals.TicketID(low), got["id"])
		require.Less(t, approvals.TicketID(high), got["next"])
	}
	require.Regexp(t, regexp.MustCompile(`^tkt_0`), rowsOf(t, conn, `SELECT audit.first_ticket(now()) AS id`)[0]["id"])
}

// An auditor who asks which calls were made is not told that one was not, when nobody knows.
func TestE2EAnExecutionIsSaidToBeUnsentOnlyWhereNothingLeft(t *testing.T) {
	t.Parallel()
	f := setup(t)
	conn := asRole(t, f.url, "countersign_auditor")
	ends := func(o approvals.Outcome) func(approvals.Ticket, time.Time) (approvals.Transition, error) {
		return func(x approvals.Ticket, now time.Time) (approvals.Transition, error) {
			return x.FinishExecution(x.Epoch, "w1", o, now)
		}
	}
	silence := approvals.Outcome{Kind: approvals.Unknown, Problem: &approvals.Problem{Code: "timeout", Detail: "no answer"}}
	outcomes := func(id string) []map[string]any {
		return rowsOf(t, conn, `SELECT outcome, problem, took IS NOT NULL AS over FROM audit.executions WHERE ticket = $1 ORDER BY attempt`, id)
	}
	again := plan(stage(1))
	again.Idempotent = true
	id := f.submit(t, again).ID
	for _, name := range []string{"Decide", "Claim", "BeginExecution"} {
		f.advance(t, id, verbs[name].do)
	}
	f.advance(t, id, ends(silence))
	require.Equal(t, []map[string]any{{"outcome": nil, "problem": "timeout", "over": true}}, outcomes(id), "it will be asked again")
	for _, name := range []string{"Claim", "BeginExecution", "FinishExecution"} {
		f.advance(t, id, verbs[name].do)
	}
	require.Equal(t, []map[string]any{{"outcome": "sent_again", "problem": "timeout", "over": true}, {"outcome": "succeeded", "problem": nil, "over": true}}, outcomes(id))

	require.Equal(t, rowsOf(t, conn, `SELECT max(sent_at) AS sent FROM audit.executions WHERE ticket = $1`, id),
		rowsOf(t, conn, `SELECT sent_at AS sent FROM audit.tickets WHERE ticket = $1`, id))
	late := f.submit(t, again).ID
	for _, name := range []string{"Decide", "Claim", "BeginExecution"} {
		f.advance(t, late, verbs[name].do)
	}
	f.advance(t, late, ends(silence))
	f.advance(t, late, verbs["FinishExecution"].do)
	require.Equal(t, []map[string]any{{"outcome": "succeeded", "problem": nil, "over": true}}, outcomes(late), "the answer came late")

	unsent := prepare(t, f.store, verb{after: []string{"Decide", "Claim", "BeginExecution"}})
	f.advance(t, unsent, ends(approvals.Outcome{Kind: approvals.NotSent, Problem: &approvals.Problem{Code: "dial", Detail: "refused"}}))
	require.Equal(t, []map[string]any{{"outcome": "not_sent", "problem": "dial", "over": true}}, outcomes(unsent))

	require.Equal(t, []map[string]any{{"stage": int32(1)}}, rowsOf(t, conn, `SELECT stage FROM audit.timeline WHERE ticket = $1 AND event = 'ticket.decided'`, id))
	for _, id := range []string{id, late, unsent} {
		requireViewsMatch(t, f, id)
	}
}
