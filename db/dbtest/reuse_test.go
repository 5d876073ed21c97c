package dbtest_test

import (
	"testing"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgxpool"
	"github.com/stretchr/testify/require"

	"countersign/approvals"
	"countersign/db/callbacks"
	"countersign/db/dbtest"
	"countersign/db/pg"
)

// A test must not see anything that the previous one left.
func TestReusedDatabaseIsLikeNew(t *testing.T) { //nolint:paralleltest // another test could take the database
	var (
		before string
		again  bool
	)
	for _, test := range []struct { //nolint:paralleltest // the subtests must run in order
		left, sql string
		again     bool // the next test reuses it
	}{
		{left: "an undeletable event", again: true},
		{left: "a session", sql: `SET statement_timeout = 1234; SELECT pg_advisory_lock(1); LISTEN x; SET ROLE NONE`, again: true},
		{left: "a table", sql: `SET ROLE NONE; CREATE TABLE left_over ()`},
		{left: "a privilege", sql: `SET ROLE NONE; GRANT DELETE ON audit_events TO countersign_app`},
		{left: "another schema version", sql: `SET ROLE NONE; UPDATE schema_migrations SET version = 1`},
		{left: "nothing", again: true},
	} {
		t.Run(test.left, func(t *testing.T) {
			url := dbtest.Database(t)
			require.Equal(t, again, url == before, "whether it is the database of the test before")
			before, again = url, test.again
			pool := dbtest.PoolOf(t, url)
			requireAsNew(t, pool)
			store := dbtest.Store(t, pool, &dbtest.Outbox{})
			require.NoError(t, store.NoteServiceEvent(t.Context(), callbacks.EndpointStream("end_1"), callbacks.EndpointEnabled, approvals.Actor{Kind: approvals.ActorCaller, Name: "a"}, nil))
			_, err := pool.Exec(t.Context(), test.sql, pgx.QueryExecModeSimpleProtocol)
			require.NoError(t, err)
		})
	}
}

// A test may end connections without its pool noticing. The reset must not wait for the others.
func TestDatabaseWithEndedConnectionsIsNotReused(t *testing.T) { //nolint:paralleltest // another test could take the database
	var before string
	t.Run("a test ends one of three connections", func(t *testing.T) { //nolint:paralleltest // as above
		before = dbtest.Database(t)
		pool := dbtest.PoolOf(t, before)
		conns := make([]*pgxpool.Conn, 3)
		for i := range conns {
			var err error
			conns[i], err = pool.Acquire(t.Context())
			require.NoError(t, err)
			defer conns[i].Release()
		}
		_, err := conns[0].Exec(t.Context(), `SET ROLE NONE`)
		require.NoError(t, err)
		_, err = conns[0].Exec(t.Context(), `SELECT pg_terminate_backend($1, 10000)`, conns[1].Conn().PgConn().PID())
		require.NoError(t, err)
	})
	t.Run("the next test has another database", func(t *testing.T) { //nolint:paralleltest // as above
		require.NotEqual(t, before, dbtest.Database(t))
	})
}

// A goroutine of an ended test may hold a connection during the reset, which ends that connection.
func TestDatabaseWithAConnectionInUseIsNotReused(t *testing.T) { //nolint:paralleltest // another test could take the database
	var (
		before string
		pool   *pgxpool.Pool
	)
	t.Run("a test opens two connections", func(t *testing.T) {
		before = dbtest.Database(t)
		pool = dbtest.PoolOf(t, before)
		for range 2 {
			conn, err := pool.Acquire(t.Context())
			require.NoError(t, err)
			defer conn.Release()
		}
	})
	conns := pool.AcquireAllIdle(t.Context())
	for _, conn := range conns[1:] {
		conn.Release()
	}
	dbtest.Eventually(t, "the others are idle", func() bool { return pool.Stat().AcquiredConns() == 1 })
	go func() {
		defer conns[0].Release()
		_, _ = conns[0].Conn().PgConn().Conn().Read(make([]byte, 1)) // returns when the reset has ended it
	}()
	require.NotEqual(t, before, dbtest.Database(t))
}

func requireAsNew(t *testing.T, pool *pgxpool.Pool) {
	t.Helper()
	var timeout, role string
	var locks, events, number int
	require.NoError(t, pool.QueryRow(t.Context(), `SELECT current_setting('statement_timeout'), current_user,
		(SELECT count(*) FROM pg_locks WHERE locktype = 'advisory' AND database = (SELECT oid FROM pg_database WHERE datname = current_database())),
		(SELECT count(*) FROM service_events), (SELECT coalesce(last_value, 0) FROM pg_sequences WHERE sequencename = 'service_events_id_seq')`).
		Scan(&timeout, &role, &locks, &events, &number))
	require.Equal(t, "30s", timeout)
	require.Equal(t, pg.AppRole, role)
	require.Zero(t, locks, "locks")
	require.Zero(t, events, "events")
	require.Zero(t, number, "the sequence of events")
}
