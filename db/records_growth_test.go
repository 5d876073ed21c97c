package db_test

import (
	"context"
	"fmt"
	"io"
	"math"
	"os"
	"regexp"
	"strings"
	"testing"
	"time"

	"github.com/jackc/pgx/v5"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"countersign/audit"
	"countersign/db/dbtest"
	"countersign/db/pg"
	"countersign/db/reports"
	"countersign/db/tickets"
)

// monthQuery returns the query of the script that closes a month, for the month of from.
func monthQuery(tb testing.TB, from time.Time) string {
	tb.Helper()
	script, err := os.ReadFile("../examples/close-month.sql")
	require.NoError(tb, err)
	query := regexp.MustCompile(`(?s)WITH payouts .*?;`).Find(script)
	require.NotNil(tb, query)
	quoted := func(at time.Time) string { return "'" + at.Format(time.RFC3339) + "'" }
	return strings.NewReplacer(":'from'", quoted(from), ":'until'", quoted(from.AddDate(0, 1, 0)), ";", "",
		":'upstream'", "'bank'", ":'path'", "'/payouts'", ":'days'", "5", ":sign", "1").Replace(string(query))
}

// manualQueries returns the queries of the manual that read the audit views, by their page and their position on it.
func manualQueries(tb testing.TB) map[string]string {
	tb.Helper()
	all := map[string]string{"close a month": monthQuery(tb, time.Now().AddDate(0, 0, -30))} //nolint:forbidigo // the rows have the database's time
	pattern := regexp.MustCompile("(?s)```sql\n((?:SELECT|WITH|--).*?);\n```|psql \"\\$\\w+\" -\\w*c \"(SELECT.*?)\"")
	for _, page := range []string{"README.md", "docs/audit.md", "docs/reference/audit.md", "docs/personal-data.md"} {
		text, err := os.ReadFile("../" + page) //nolint:gosec // our own file
		require.NoError(tb, err)
		for i, found := range pattern.FindAllStringSubmatch(string(text), -1) {
			all[fmt.Sprint(page, " ", i+1)] = found[1] + found[2]
		}
	}
	require.Len(tb, all, 6)
	return all
}

// pastPayouts is a database with copies of one approved payout. Its log does not verify.
type pastPayouts struct {
	admin, auditor *pgx.Conn
	url, original  string
	perMonth, size int
}

func newPastPayouts(tb testing.TB, perMonth int) *pastPayouts {
	tb.Helper()
	url := dbtest.Fresh(tb)
	connect := func(setting string) *pgx.Conn {
		conn, err := pgx.Connect(tb.Context(), url)
		require.NoError(tb, err)
		tb.Cleanup(func() { _ = conn.Close(context.Background()) })
		_, err = conn.Exec(tb.Context(), setting)
		require.NoError(tb, err)
		return conn
	}
	store := dbtest.Store(tb, dbtest.PoolOf(tb, url), &dbtest.Outbox{})
	r := request(tb, payoutPlan("100"))
	r.Submission.Call.Upstream, r.Submission.Call.Method, r.Submission.Call.Path = "bank", "POST", "/payouts"
	opened, err := store.Submit(tb.Context(), r)
	require.NoError(tb, err)
	for _, step := range sendingSteps("bo", 200, "po_0") {
		_, err = store.Advance(tb.Context(), tickets.Ref{ID: opened.Ticket.ID}, step)
		require.NoError(tb, err)
	}
	return &pastPayouts{
		admin: connect(`SET session_replication_role = replica`), url: url, original: opened.Ticket.ID, perMonth: perMonth,
		auditor: connect(`SET SESSION AUTHORIZATION countersign_auditor; SET jit = off; CREATE TEMP TABLE statement (id text, amount numeric)`),
	}
}

// growTo adds older copies. Every 28 days have perMonth of them. One in a hundred has bounced, and the first five are calls
// about the customer of docs/personal-data.md.
func (p *pastPayouts) growTo(tb testing.TB, size int) {
	tb.Helper()
	run := func(conn *pgx.Conn, sql string) {
		_, err := conn.Exec(tb.Context(), sql)
		require.NoError(tb, err, sql)
	}
	copies := fmt.Sprintf(`(SELECT n, '%s' || lpad((99999999 - n)::text, 14, '0') AS id,
		now() - interval '28 days' * n / %[2]d - CASE WHEN n > %[2]d THEN interval '4 days' ELSE '0' END AS at
		FROM generate_series(%d, %d) n ORDER BY n DESC) g`, p.original[:16], p.perMonth, p.size+1, size)
	for table, changes := range map[string]string{
		"tickets":      `'id', g.id, 'created_at', g.at, 'finished_at', g.at, 'execution_started_at', g.at, 'reported', jsonb_build_object('id', 'po_' || n)`,
		"calls":        `'ticket_id', g.id, 'upstream', CASE WHEN n > 5 THEN 'bank' ELSE 'crm' END, 'path', CASE WHEN n > 5 THEN '/payouts' ELSE '/customers/42' END`,
		"decisions":    `'ticket_id', g.id, 'at', g.at`,
		"audit_events": `'ticket_id', g.id, 'at', g.at`,
	} {
		key := map[bool]string{true: "id", false: "ticket_id"}[table == "tickets"]
		run(p.admin, fmt.Sprintf(`INSERT INTO %[1]s SELECT c.* FROM %[2]s, %[1]s x, jsonb_populate_record(x, jsonb_build_object(%[3]s)) c
			WHERE x.%[4]s = '%[5]s'`, table, copies, changes, key, p.original))
	}
	run(p.admin, `ALTER TABLE service_events DROP CONSTRAINT IF EXISTS service_event_is_signed`)
	run(p.admin, `INSERT INTO service_events (at, stream, seq, type, actor_kind, actor_name, actor_via, data)
		SELECT g.at, 'ticket/' || g.id, 1, 'call.corrected', 'person', 'dora', 'api', '{"outcome": "failed", "reason": "it bounced"}'
		FROM `+copies+` WHERE n % 100 = 0`)
	run(p.admin, `VACUUM ANALYZE`)
	if p.size == 0 {
		run(p.auditor, fmt.Sprintf(`INSERT INTO statement SELECT 'po_' || n, 100 FROM generate_series(6, %d) n`, size))
	}
	p.size = size
}

// measure returns the best time of some runs of a query, and the buffers that it reads.
func (p *pastPayouts) measure(tb testing.TB, query string, runs int) (best time.Duration, buffers float64) {
	tb.Helper()
	query = strings.ReplaceAll(query, "$T", p.original)
	var plans []struct {
		Plan struct {
			Hit  float64 `json:"Shared Hit Blocks"`
			Read float64 `json:"Shared Read Blocks"`
		}
	}
	require.NoError(tb, p.auditor.QueryRow(tb.Context(), `EXPLAIN (ANALYZE, BUFFERS, TIMING OFF, FORMAT JSON) `+query).Scan(&plans), query)
	best = math.MaxInt64
	for range runs {
		began := time.Now() //nolint:forbidigo // a measurement
		_, err := p.auditor.Exec(tb.Context(), query)
		require.NoError(tb, err, query)
		best = min(best, time.Since(began)) //nolint:forbidigo // likewise
	}
	return best, plans[0].Plan.Hit + plans[0].Plan.Read
}

// A query that reads every ticket would read ten times the buffers. Each reads the bounces, of which there are up to a hundred.
func TestE2EQueriesOfTheManualDoNotGrowWithHistory(t *testing.T) {
	t.Parallel()
	p, small := newPastPayouts(t, 1_000), make(map[string]float64)
	p.growTo(t, 1_000)
	for name, query := range manualQueries(t) {
		_, small[name] = p.measure(t, query, 0)
	}
	p.growTo(t, 10_000)
	for name, query := range manualQueries(t) {
		_, large := p.measure(t, query, 0)
		t.Logf("%-28s %6.0f buffers, then %6.0f", name, small[name], large)
		assert.Less(t, large, 2*small[name]+2_000, name)
	}
}

// BenchmarkQueriesOfTheManual compares each query at 10,000 tickets of one month, and with 90,000 older ones. Run it with
// -benchtime 1x.
func BenchmarkQueriesOfTheManual(b *testing.B) {
	p, small := newPastPayouts(b, 10_000), make(map[string]time.Duration)
	p.growTo(b, 10_000)
	for name, query := range manualQueries(b) {
		small[name], _ = p.measure(b, query, 5)
	}
	p.growTo(b, 100_000)
	for name, query := range manualQueries(b) {
		large, _ := p.measure(b, query, 5)
		b.Logf("%-28s %10v, then %10v: %.2f times", name, small[name].Round(time.Microsecond), large.Round(time.Microsecond), float64(large)/float64(small[name]))
	}
	_, err := p.auditor.Exec(b.Context(), `INSERT INTO statement VALUES ('po_outside', 100)`) // only such a line is looked up in every month
	require.NoError(b, err)
	withLookup, _ := p.measure(b, manualQueries(b)["close a month"], 5)
	b.Logf("close a month with an unknown ID: %v", withLookup.Round(time.Microsecond))
}

// A nested loop over a subquery reads all decisions for each ticket.
func TestE2EExportReadsEachDecisionOnlyAFewTimes(t *testing.T) {
	t.Parallel()
	const size = 1_000
	p := newPastPayouts(t, size)
	p.growTo(t, size)
	pool, err := pg.Open(t.Context(), pg.PoolConfig{URL: p.url, MaxConns: 1})
	require.NoError(t, err)
	defer pool.Close()
	_, err = reports.Export(t.Context(), pool, nil, reports.Selection{}, audit.NewBundleWriter(io.Discard, time.Unix(0, 0)), nil)
	require.NoError(t, err)
	pool.Close() // a backend reports its statistics when it exits
	var read int
	dbtest.Eventually(t, "the export's statistics", func() bool {
		err := p.admin.QueryRow(t.Context(), `SELECT seq_tup_read + idx_tup_fetch FROM pg_stat_user_tables WHERE relname = 'decisions'`).Scan(&read)
		return err == nil && read > size
	})
	require.Less(t, read, 100*size)
}
