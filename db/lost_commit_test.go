package db_test

import (
	"context"
	"encoding/binary"
	"fmt"
	"io"
	"maps"
	"net"
	"os"
	"regexp"
	"slices"
	"strings"
	"sync/atomic"
	"testing"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgxpool"
	"github.com/stretchr/testify/require"

	"countersign/approvals"
	"countersign/db"
	"countersign/db/dbtest"
	"countersign/db/pg"
)

// wire is a connection to Postgres that can be cut: before a statement gets there, or after it was
// carried out and before anybody hears of it.
type wire struct {
	net.Conn
	deaf atomic.Bool // the answer to the next statement is lost
	sent atomic.Bool // that statement is on its way
	tail [6]byte     // the end of what was read
}

func (w *wire) Write(b []byte) (int, error) {
	if w.deaf.Load() && executes(b) {
		w.sent.Store(true)
	}
	return w.Conn.Write(b)
}

// executes reports whether whole messages to Postgres carry something out, besides preparing it.
func executes(b []byte) bool {
	for len(b) >= 5 {
		if b[0] == 'E' || b[0] == 'Q' {
			return true
		}
		b = b[min(len(b), 1+int(binary.BigEndian.Uint32(b[1:5]))):]
	}
	return false
}

func (w *wire) Read(b []byte) (int, error) {
	for {
		n, err := w.Conn.Read(b)
		if err != nil || !w.sent.Load() {
			return n, err
		}
		all := append(w.tail[:], b[:n]...)
		copy(w.tail[:], all[len(all)-6:])
		if string(w.tail[:5]) == "Z\x00\x00\x00\x05" { // Postgres is ready for the next statement
			_ = w.Close()
			return 0, io.EOF
		}
	}
}

// cut says which statement of a call loses its connection, and notes which of them leave no
// transaction open: what they wrote is there.
type cut struct {
	at      int64 // 0: none
	late    bool  // after it was carried out
	calls   int64
	fired   bool
	commits []int64
}

type cutKey struct{}

// saw cuts what its context says. A call is one goroutine's.
type saw struct{}

func (saw) start(ctx context.Context, conn *pgx.Conn) context.Context {
	c, _ := ctx.Value(cutKey{}).(*cut)
	if c == nil {
		return ctx // the store's own business
	}
	if c.calls++; c.calls == c.at {
		c.fired = true
		if w := conn.PgConn().Conn().(*wire); c.late { //nolint:forcetypeassert // made so below
			w.deaf.Store(true)
		} else {
			_ = w.Close()
		}
	}
	return ctx
}

func (saw) end(ctx context.Context, conn *pgx.Conn) {
	if c, _ := ctx.Value(cutKey{}).(*cut); c != nil && c.at == 0 && conn.PgConn().TxStatus() == 'I' {
		c.commits = append(c.commits, c.calls)
	}
}

func (s saw) TraceQueryStart(ctx context.Context, conn *pgx.Conn, q pgx.TraceQueryStartData) context.Context {
	if strings.HasPrefix(q.SQL, "SET ROLE") || strings.Contains(q.SQL, "rolsuper") || strings.HasPrefix(q.SQL, "-- ping") {
		return context.WithValue(ctx, cutKey{}, nil) // the pool's own business
	}
	return s.start(ctx, conn)
}

func (s saw) TraceQueryEnd(ctx context.Context, conn *pgx.Conn, _ pgx.TraceQueryEndData) {
	s.end(ctx, conn)
}

func (s saw) TraceBatchStart(ctx context.Context, conn *pgx.Conn, _ pgx.TraceBatchStartData) context.Context {
	return s.start(ctx, conn)
}

func (saw) TraceBatchQuery(context.Context, *pgx.Conn, pgx.TraceBatchQueryData) {}

func (s saw) TraceBatchEnd(ctx context.Context, conn *pgx.Conn, _ pgx.TraceBatchEndData) {
	s.end(ctx, conn)
}

// sawedPool is a pool whose connections can be cut.
func sawedPool(t *testing.T, url string) *pgxpool.Pool {
	t.Helper()
	plain, err := pg.Open(t.Context(), pg.PoolConfig{URL: url, MaxConns: 4, Tracer: saw{}})
	require.NoError(t, err)
	config := plain.Config()
	plain.Close()
	dial := config.ConnConfig.DialFunc
	config.ConnConfig.DialFunc = func(ctx context.Context, network, address string) (net.Conn, error) {
		conn, err := dial(ctx, network, address)
		return &wire{Conn: conn}, err
	}
	pool, err := pgxpool.NewWithConfig(t.Context(), config)
	require.NoError(t, err)
	t.Cleanup(pool.Close)
	return pool
}

// effects keeps what is to be done in a table, so that a rollback takes it back.
type effects struct{}

func (effects) Enqueue(ctx context.Context, tx pgx.Tx, all []approvals.Effect) error {
	for _, e := range all {
		if _, err := tx.Exec(ctx, `INSERT INTO effects VALUES ($1)`, fmt.Sprintf("%T", e)); err != nil {
			return err
		}
	}
	return nil
}

// random is what is never the same twice: times, ids, hashes, numbers of rows and of streams.
var random = regexp.MustCompile(`\d{4}-\d\d-\d\d[T ]\d\d:\d\d:\d\d[.\d]*( ?\+\d\d:?\d\d( UTC)?|Z)?|[a-z]{1,4}_[0-9a-z]{20,}|` +
	`[0-9a-f]{8}-[0-9a-f-]{27}|\\\\x[0-9a-f]+|[0-9a-zA-Z+/=_-]{40,}|n\d{4}n|bj[0-9a-zA-Z]{6}|h_[0-9a-f]+|"(paused|duration)_us": \d+|"(id|tx|xid)": \d+|: \d{4,}|"(health|failures)": (\{.*?\}, "origin"|\d+)`)

func masked(s string) string { return random.ReplaceAllString(s, "*") }

// everything is what all tables hold, row by row.
func everything(t *testing.T, conn *pgx.Conn, tables []string) map[string]int {
	t.Helper()
	b, out := &pgx.Batch{}, make(map[string]int)
	for _, table := range tables {
		b.Queue(`SELECT to_jsonb(x)::text FROM ` + pgx.Identifier{table}.Sanitize() + ` x`).Query(func(rows pgx.Rows) error {
			var row string
			_, err := pgx.ForEachRow(rows, []any{&row}, func() error {
				out[table+" "+row]++
				return nil
			})
			return err
		})
	}
	require.NoError(t, conn.SendBatch(t.Context(), b).Close())
	return out
}

// change says what has become of the tables, a line a row, without what never is the same.
func change(before, after map[string]int) map[string]int {
	out := make(map[string]int)
	add := func(sign, row string, n int) {
		if n <= 0 {
			return
		}
		row = masked(row)
		if !strings.HasPrefix(row, "tickets ") && !strings.HasPrefix(row, "audit_events ") {
			row = streamSeq.ReplaceAllString(row, "")
		}
		out[sign+row] += n
	}
	for row, n := range after {
		add("+", row, n-before[row])
	}
	for row, n := range before {
		add("-", row, n-after[row])
	}
	return out
}

var streamSeq = regexp.MustCompile(`"seq": \d+`)

// unlike is in which lines two changes differ.
func unlike(want, got map[string]int) (out []string) {
	for line, n := range got {
		if n != want[line] {
			out = append(out, fmt.Sprintf("%d instead of %d: %s", n, want[line], line))
		}
	}
	for line, n := range want {
		if got[line] == 0 {
			out = append(out, fmt.Sprintf("0 instead of %d: %s", n, line))
		}
	}
	slices.Sort(out)
	return out
}

// stand is a database on which every write is tried.
type stand struct {
	fixture // without faults, to prepare
	names   int
}

// name is another one each time.
func (s *stand) name() string {
	s.names++
	return fmt.Sprintf("n%04dn", s.names)
}

// write is a call of a method that writes, made ready by what comes before it.
type write func(t *testing.T, s *stand) func(ctx context.Context, lossy *db.Store) (any, error)

// This test cuts the connection at each commit of the store's writing methods, both before and after the commit takes
// effect, and then retries. The tables must equal those after one undisturbed call. It runs a tenth of the cases unless
// FAULTS is set.
func TestE2EEveryWriteMayFailDoneOrNotDone(t *testing.T) { //nolint:tparallel // all tables are looked at before and after each
	t.Parallel()
	f := setup(t)
	super := superuser(t, f.url)
	exec(t, super, `CREATE TABLE effects (effect text); GRANT INSERT ON effects TO countersign_app`)
	rows, err := super.Query(t.Context(), `SELECT tablename::text FROM pg_tables WHERE schemaname = 'public' AND tablename <> 'schema_migrations' ORDER BY 1`)
	require.NoError(t, err)
	tables, err := pgx.CollectRows(rows, pgx.RowTo[string])
	require.NoError(t, err)
	s := &stand{fixture: f}
	lossy := dbtest.Store(t, sawedPool(t, f.url), effects{})
	tried := func(t *testing.T, w write, c *cut) (result string, changed map[string]int) {
		t.Helper()
		call := w(t, s)
		before := everything(t, super, tables)
		got, err := call(context.WithValue(t.Context(), cutKey{}, c), lossy)
		require.Equal(t, c.at > 0, c.fired, "statement %d", c.at)
		if c.at > 0 && err != nil {
			require.ErrorIs(t, err, pg.ErrUnavailable, "statement %d, done: %t", c.at, c.late)
			got, err = call(t.Context(), lossy)
		}
		return masked(fmt.Sprintf("%+v %v", got, err)), change(before, everything(t, super, tables))
	}
	methods, tested, points := writes(t), 0, 0
	for i, name := range slices.Sorted(maps.Keys(methods)) { //nolint:paralleltest // likewise
		if os.Getenv("FAULTS") == "" && i%10 != 0 {
			continue // make faults has time for all
		}
		t.Run(name, func(t *testing.T) {
			tested++
			tried(t, methods[name], &cut{}) // the first of all may have more to do
			whole := &cut{}
			want, changed := tried(t, methods[name], whole)
			require.Regexp(t, `<nil>$`, want)
			require.NotEmpty(t, whole.commits)
			require.NotEmpty(t, changed)
			for _, late := range []bool{false, true} {
				for _, at := range whole.commits {
					points++
					got, now := tried(t, methods[name], &cut{at: at, late: late})
					// What it says the second time, unless the first had only found that it needs another transaction.
					if again := repeats[name]; !late || again == "" || !strings.Contains(got, again) {
						require.Contains(t, got, want, "statement %d, done: %t", at, late)
					}
					require.Empty(t, unlike(changed, now), "statement %d, done: %t", at, late)
				}
			}
		})
	}
	fmt.Printf("methods=%d of %d cut=%d\n", tested, len(methods), points)
}
