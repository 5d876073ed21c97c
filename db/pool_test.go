package db_test

import (
	"context"
	"maps"
	"net"
	"slices"
	"sync/atomic"
	"testing"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgproto3"
	"github.com/stretchr/testify/require"

	"countersign/db/dbtest"
	"countersign/db/pg"
)

// PgBouncer refuses a connection with startup parameters that it does not track.
func TestAPoolerInSessionModeWillDo(t *testing.T) {
	t.Parallel()
	pooler, err := (&net.ListenConfig{}).Listen(t.Context(), "tcp", "127.0.0.1:0")
	require.NoError(t, err)
	defer pooler.Close() //nolint:errcheck // a test's
	asked := make(chan []string, 1)
	go func() {
		defer close(asked)
		conn, err := pooler.Accept()
		if err != nil {
			return
		}
		defer conn.Close() //nolint:errcheck // likewise
		if m, ok := first(conn).(*pgproto3.StartupMessage); ok {
			asked <- slices.Sorted(maps.Keys(m.Parameters))
		}
	}()
	_, err = pg.Open(t.Context(), pg.PoolConfig{URL: "postgres://gate@" + pooler.Addr().String() + "/countersign?sslmode=disable"})
	require.ErrorContains(t, err, "connect to the database", "it has hung up")
	require.Equal(t, []string{"application_name", "database", "timezone", "user"}, <-asked)

	var timeout, role string
	pool, err := pg.Open(t.Context(), pg.PoolConfig{URL: dbtest.Database(t)})
	require.NoError(t, err)
	defer pool.Close()
	require.NoError(t, pool.QueryRow(t.Context(), `SELECT current_setting('statement_timeout'), current_user`).Scan(&timeout, &role))
	require.Equal(t, []string{"30s", pg.AppRole}, []string{timeout, role}, "what each session begins with")
}

func first(conn net.Conn) pgproto3.FrontendMessage {
	m, err := pgproto3.NewBackend(conn, conn).ReceiveStartupMessage()
	if err != nil {
		return nil
	}
	return m
}

func TestE2EYoungQueryPlansAreRenewedAfterLittleUse(t *testing.T) {
	t.Parallel()
	var said discards
	pool, err := pg.Open(t.Context(), pg.PoolConfig{URL: dbtest.Database(t), MaxConns: 1, Replan: true, Tracer: &said})
	require.NoError(t, err)
	defer pool.Close()
	for range 4 {
		_, err := pool.Exec(t.Context(), `SELECT pg_sleep(0.26)`)
		require.NoError(t, err)
		require.NoError(t, pool.Ping(t.Context())) // it has been given back by then
		require.NotZero(t, said.Swap(0))
	}
}

func TestE2EQueryPlansAreRenewedByUseNotByTime(t *testing.T) {
	t.Parallel()
	var said discards
	pool, err := pg.Open(t.Context(), pg.PoolConfig{URL: dbtest.Database(t), MaxConns: 1, Tracer: &said})
	require.NoError(t, err)
	defer pool.Close()
	after := func(seconds float64) int32 {
		_, err := pool.Exec(t.Context(), `SELECT pg_sleep($1)`, seconds)
		require.NoError(t, err)
		require.NoError(t, pool.Ping(t.Context())) // it has been given back by then
		return said.Swap(0)
	}
	require.NotZero(t, after(2.1))
	require.Zero(t, after(1.1), "the second plans last until three times that use")
	_, err = dbtest.PoolOf(t, pool.Config().ConnString()).Exec(t.Context(), `SELECT pg_sleep(4)`)
	require.NoError(t, err)
	require.Zero(t, after(0), "an idle connection keeps its plans")
	pool.Reset()
	require.NotZero(t, after(1.1), "a new connection of a pool that has done much")
}

// discards counts how often plans are thrown away.
type discards struct{ atomic.Int32 }

func (d *discards) TraceQueryStart(ctx context.Context, _ *pgx.Conn, q pgx.TraceQueryStartData) context.Context {
	if q.SQL == "DISCARD PLANS" {
		d.Add(1)
	}
	return ctx
}

func (*discards) TraceQueryEnd(context.Context, *pgx.Conn, pgx.TraceQueryEndData) {}
