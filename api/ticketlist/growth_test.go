package ticketlist_test

import (
	"context"
	"fmt"
	"math"
	"sync"
	"testing"
	"time"

	"github.com/jackc/pgx/v5"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"countersign/api/ticketlist"
	"countersign/db/dbtest"
)

// indexed are filters whose cost must not grow, with or without a match.
var indexed = []string{
	"", "state=succeeded", "state=expired", "state=failed", "state=pending", "state=executing", "state=failed,cancelled",
	"state=failed&caller=payroll", "state=expired&caller=support", "state=succeeded&caller=nobody", "created_before=2026-01-01",
	"report=po_3999", "report=none", "report=eur", "report=po_3999&caller=payroll",
}

// fill copies a ticket into the positions $1 to $2 of the history, one a second, back from 1 January 2026. Every
// twentieth has expired and the others have succeeded. They have no events and no summaries.
const fill = `WITH g AS (SELECT 'tkt_' || lpad((99999999 - n)::text, 26, '0') AS id, timestamptz '2026-01-01Z' - n * interval '1 s' AS at, n
		FROM generate_series($1::int, $2) n),
	t AS (INSERT INTO tickets (id, version, state, caller, created_at, updated_at, expires_at, stage, stage_since, paused_us, tiers, reminders,
			approved_at, execute_by, epoch, execution_started_at, finished_at, callback_state, callback_seq, refusals, head_hash)
		SELECT id, 1, CASE WHEN n % 20 = 0 THEN 'expired' ELSE 'succeeded' END, (ARRAY['payroll', 'support', 'agent'])[n % 3 + 1], at, at, at + interval '1 h',
			0, at, 0, '{}', 0, at, at, 1, at, at, 'none', 0, 0, sha256('') FROM g)
	INSERT INTO calls (ticket_id, upstream, method, path, query, headers, body, sealed, digest, on_behalf_of, justification, metadata, callback_events, plan)
	SELECT id, 'crm', 'POST', '/notes/' || n, '', '[]', '', '', repeat('0', 64), '', '', '{}', '{}', 
		jsonb_build_object('rule', 'notes', 'action', 'allow', 'report', jsonb_build_object('id', 'po_' || n, 'currency', 'eur')) FROM g`

// grown is a database whose history can be extended.
type grown struct {
	fixture
	admin *pgx.Conn
	url   string
	size  int
}

func newGrown(tb testing.TB) *grown {
	tb.Helper()
	url := dbtest.Fresh(tb)
	admin, err := pgx.Connect(tb.Context(), url)
	require.NoError(tb, err)
	tb.Cleanup(func() { _ = admin.Close(context.Background()) })
	_, err = admin.Exec(tb.Context(), `SET session_replication_role = replica`)
	require.NoError(tb, err)
	return &grown{fixture: setup(tb, url), admin: admin, url: url}
}

func (g *grown) growTo(tb testing.TB, size int) {
	tb.Helper()
	_, err := g.admin.Exec(tb.Context(), fill, g.size+1, size)
	require.NoError(tb, err)
	_, err = g.admin.Exec(tb.Context(), `VACUUM ANALYZE tickets, calls`)
	require.NoError(tb, err)
	g.size = size
}

// cost is what one page takes: the best time of several reads, and the mean number of buffers.
type cost struct {
	took    time.Duration
	buffers float64
}

// measure reads a page at least eight times, so that Postgres also tries its generic plan. A benchmark goes on for a
// second, so that a short disturbance does not set the best time.
func (g *grown) measure(tb testing.TB, viewer, query string) cost {
	tb.Helper()
	pool := dbtest.PoolOf(tb, g.url)
	defer pool.Close()
	store := dbtest.Store(tb, pool, &dbtest.Outbox{})
	defer store.Close()
	buffers := func() (n float64) {
		for range pool.Config().MaxConns { // each connection counts for itself until it flushes
			conn, err := pool.Acquire(tb.Context())
			require.NoError(tb, err)
			defer conn.Release()
			_, err = conn.Exec(tb.Context(), `SELECT pg_stat_force_next_flush()`)
			require.NoError(tb, err)
		}
		require.NoError(tb, g.admin.QueryRow(tb.Context(), `SELECT sum(heap_blks_hit + heap_blks_read + idx_blks_hit + idx_blks_read)::float8
			FROM pg_statio_user_tables WHERE relname IN ('tickets', 'calls', 'decisions', 'ticket_keys')`).Scan(&n))
		return n
	}
	_, err := g.admin.Exec(tb.Context(), `SELECT pg_stat_force_next_flush()`)
	require.NoError(tb, err)
	before, out := buffers(), cost{took: math.MaxInt64}
	_, benchmark := tb.(*testing.B)
	var times float64
	for spent := time.Duration(0); times < 8 || benchmark && spent < time.Second; times++ {
		began := time.Now() //nolint:forbidigo // a measurement
		_, err := ticketlist.Read(tb.Context(), store, ticketlist.Request{Query: parse(tb, query), Config: g.config, Viewer: viewer, Size: 50})
		require.NoError(tb, err, query)
		took := time.Since(began) //nolint:forbidigo // likewise
		out.took, spent = min(out.took, took), spent+took
	}
	out.buffers = (buffers() - before) / times
	return out
}

// A scan of the history would read ten times the buffers. A deeper index adds only a few to each lookup.
func TestE2EListsDoNotGrowWithHistory(t *testing.T) {
	t.Parallel()
	g := newGrown(t)
	_, err := g.admin.Exec(t.Context(), `ALTER TABLE tickets SET (autovacuum_enabled = off); ALTER TABLE calls SET (autovacuum_enabled = off)`)
	require.NoError(t, err)
	g.growTo(t, 4_000)
	small := make(map[string]cost)
	for _, query := range indexed {
		small[query] = g.measure(t, "", query)
	}
	g.growTo(t, 40_000)
	for _, query := range indexed {
		large := g.measure(t, "", query)
		t.Logf("%-32s %4.0f buffers, then %4.0f", query, small[query].buffers, large.buffers)
		assert.Less(t, large.buffers, 2*small[query].buffers+20, query)
	}
}

// BenchmarkGrowth compares a page at 100,000 and at 1,000,000 tickets. Run it with -benchtime 1x. The newest tickets are
// submitted with summaries, so a search decrypts every ticket that it examines.
func BenchmarkGrowth(b *testing.B) {
	g := newGrown(b)
	var submits sync.WaitGroup
	for range 100 {
		submits.Go(func() {
			for n := range ticketlist.MaxScan / 100 {
				r := g.request("payroll", "", "billing/refunds", fmt.Sprintf(`{"customer":"cus_%d","charge":"ch_1"}`, n), "charged twice")
				r.Plan = g.request("payroll", "", "billing/other", "", "").Plan // denied, so it is history at once
				if _, err := g.store.Submit(b.Context(), r); err != nil {
					b.Error(err)
					return
				}
			}
		})
	}
	submits.Wait()
	cases := [][2]string{{"", "rule=none"}, {"", "person=bo"}, {"", "path=/none"}, {"", "q=cus_142"}, {"", "q=none"}, {"", "upstream=crm&state=expired"}, {"bo", ""}}
	for _, query := range indexed {
		cases = append(cases, [2]string{"", query})
	}
	g.growTo(b, 100_000-ticketlist.MaxScan)
	small := make([]cost, len(cases))
	for i, c := range cases {
		small[i] = g.measure(b, c[0], c[1])
	}
	g.growTo(b, 1_000_000-ticketlist.MaxScan)
	for i, c := range cases {
		b.Run(c[0]+"?"+c[1], func(b *testing.B) {
			large := g.measure(b, c[0], c[1])
			b.ReportMetric(float64(large.took), "ns/op")
			b.ReportMetric(float64(large.took)/float64(small[i].took), "time-ratio")
			b.ReportMetric(large.buffers, "buffers")
			b.ReportMetric(large.buffers/small[i].buffers, "buffer-ratio")
		})
	}
}

func TestE2EReportFilterReachesThroughTheWholeHistory(t *testing.T) {
	t.Parallel()
	g := newGrown(t)
	oldest := ticketlist.MaxScan + 100
	g.growTo(t, oldest)
	read := func(viewer, query string) ticketlist.Page {
		page, err := ticketlist.Read(t.Context(), g.store, ticketlist.Request{Query: parse(t, query), Config: g.config, Viewer: viewer, Size: 50})
		require.NoError(t, err, query)
		return page
	}
	for query, want := range map[string]int{"": 1, "&state=expired&caller=payroll": 1, "&state=succeeded": 0, "&caller=support": 0, "&created_after=2026-01-01": 0} {
		page := read("", fmt.Sprint("report=po_", oldest, query))
		require.Len(t, page.Tickets, want, query)
		require.Zero(t, page.Next, query)
	}
	require.Len(t, read("", "report=eur").Tickets, 50)
	require.Empty(t, read("", "report=PO_1").Tickets)
	require.Equal(t, read("chen", "report=none"), read("chen", "report=po_1"), "a hidden ticket does not move the page's end")
	require.Equal(t, read("chen", "report=none"), read("chen", "report=eur"))
}
