package db_test

import (
	"context"
	"errors"
	"log/slog"
	"strings"
	"testing"
	"time"

	"github.com/jackc/pgx/v5"
	"github.com/stretchr/testify/require"

	"countersign/approvals"
	"countersign/db/dbtest"
	"countersign/db/durable"
	"countersign/db/pg"
	"countersign/db/tickets"
)

// ownCluster starts a migrated server whose settings a test may change.
func ownCluster(t *testing.T) (cluster *dbtest.Cluster, url string) {
	t.Helper()
	cluster, err := dbtest.StartCluster(t.Context(), slog.New(slog.DiscardHandler))
	require.NoError(t, err)
	t.Cleanup(func() { _ = cluster.Stop(context.Background()) })
	url = cluster.URL().Reveal()
	_, _, err = pg.Migrate(t.Context(), url)
	require.NoError(t, err)
	return cluster, url
}

func alterSystem(t *testing.T, conn *pgx.Conn, name, value string) {
	t.Helper()
	exec(t, conn, `ALTER SYSTEM SET `+name+` = '`+strings.ReplaceAll(value, "'", "''")+`'`)
	exec(t, conn, `SELECT pg_reload_conf()`)
}

func awaitTrue(t *testing.T, conn *pgx.Conn, query string) {
	t.Helper()
	dbtest.Eventually(t, query, func() (done bool) {
		require.NoError(t, conn.QueryRow(t.Context(), query).Scan(&done))
		return done
	})
}

// interrupted runs f, and interrupts every wait for the standby meanwhile.
func interrupted(t *testing.T, admin *pgx.Conn, how string, f func() error) (err error) {
	t.Helper()
	done := make(chan error, 1)
	go func() { done <- f() }()
	dbtest.Eventually(t, "it returns", func() bool {
		exec(t, admin, `SELECT `+how+`(pid) FROM pg_stat_activity WHERE wait_event = 'SyncRep'`)
		select {
		case err = <-done:
			return true
		default:
			return false
		}
	})
	return err
}

func TestE2EStoreReturnsOnlyWhatTheStandbyHas(t *testing.T) {
	t.Parallel()
	ctx := t.Context()
	primary, url := ownCluster(t)
	copied, err := primary.Standby(ctx)
	require.NoError(t, err)
	t.Cleanup(func() { _ = copied.Stop(context.Background()) })
	admin, standby := superuser(t, url), superuser(t, copied.URL().Reveal())
	const replicating = `SELECT EXISTS (SELECT FROM pg_stat_replication WHERE sync_state = 'sync')`
	alterSystem(t, admin, "client_min_messages", "error") // hides the warning about a cancelled wait
	alterSystem(t, admin, "synchronous_standby_names", "*")
	awaitTrue(t, admin, replicating)

	pool := dbtest.PoolOf(t, url)
	f := fixture{store: dbtest.Store(t, pool, &dbtest.Outbox{})}
	id := f.submit(t, plan(stage(1))).ID
	var long string
	const longQuery = `SELECT repeat('x', $1)`
	require.NoError(t, pool.QueryRow(ctx, longQuery, pgx.QueryExecModeDescribeExec, 1<<20).Scan(&long))
	require.Len(t, long, 1<<20)

	var conninfo string
	require.NoError(t, standby.QueryRow(ctx, `SHOW primary_conninfo`).Scan(&conninfo))
	alterSystem(t, standby, "primary_conninfo", "")
	awaitTrue(t, admin, `SELECT NOT EXISTS (SELECT FROM pg_stat_replication)`)

	// A commit whose wait is cancelled is visible, although the standby lacks it.
	err = interrupted(t, admin, "pg_cancel_backend", func() error { _, err := f.decide(t, id, "ana", approvals.Approve); return err })
	require.ErrorIs(t, err, pg.ErrUnavailable)
	awaitTrue(t, admin, `SELECT state = 'approved' FROM tickets`)

	req := request(t, plan(stage(1)))
	failing := dbtest.Store(t, pool, &dbtest.Outbox{Fail: errors.New("refused inside the transaction")})
	for name, do := range map[string]func() error{
		"a read": func() error { _, err := f.store.Ticket(ctx, tickets.Ref{ID: id}); return err },
		"a list": func() error {
			_, err := f.store.Tickets(ctx, tickets.Filter{Caller: "payroll-bot", Limit: 9})
			return err
		},
		"a refusal":  func() error { _, err := f.decide(t, id, "bo", approvals.Approve); return err },
		"a submit":   func() error { _, err := f.store.Submit(ctx, req); return err }, // and then its replay
		"a rollback": func() error { _, err := failing.Submit(ctx, request(t, plan(stage(1)))); return err },
		"a cancel": func() error {
			_, err := f.store.Advance(ctx, tickets.Ref{ID: id}, func(x approvals.Ticket, now time.Time) (approvals.Transition, error) {
				return x.Cancel(approvals.Actor{Kind: approvals.ActorCaller, Name: "payroll-bot"}, "", now)
			})
			return err
		},
	} {
		for _, how := range []string{"pg_cancel_backend", "pg_terminate_backend"} {
			require.ErrorIs(t, interrupted(t, admin, how, do), pg.ErrUnavailable, "%s, with %s", name, how)
		}
	}
	require.ErrorIs(t, pool.QueryRow(ctx, longQuery, 1<<20).Scan(&long), durable.ErrNotReplicated, "the wait ends by itself")
	short, cancel := context.WithTimeout(ctx, 2*time.Second)
	defer cancel()
	require.ErrorIs(t, f.store.Ready(short), durable.ErrNotReplicated)

	alterSystem(t, standby, "primary_conninfo", conninfo)
	awaitTrue(t, admin, replicating)
	require.NoError(t, f.store.Ready(ctx))
	replayed, err := f.store.Submit(ctx, req)
	require.NoError(t, err)
	require.Equal(t, req.Submission.ID, replayed.Ticket.ID)

	reader := dbtest.PoolOf(t, copied.URL().Reveal())
	require.NoError(t, reader.QueryRow(ctx, `SELECT count(*) FROM tickets`).Scan(new(int)), "a command can still read a standby")
	require.ErrorIs(t, durable.Probe(ctx, reader), durable.ErrReadOnly)
}

func TestE2EStoreLeavesAPrimaryThatTurnsReadOnly(t *testing.T) {
	t.Parallel()
	_, url := ownCluster(t)
	admin := superuser(t, url)
	f := fixture{store: dbtest.Store(t, dbtest.PoolOf(t, url), &dbtest.Outbox{})}
	id := f.submit(t, plan(stage(1))).ID

	// A session keeps the setting of its database from when it began, like a connection to a demoted server.
	var name string
	require.NoError(t, admin.QueryRow(t.Context(), `SELECT quote_ident(current_database())`).Scan(&name))
	exec(t, admin, `ALTER DATABASE `+name+` SET default_transaction_read_only = on`)
	alterSystem(t, admin, "default_transaction_read_only", "on")
	dbtest.Eventually(t, "reads fail, because they may be stale", func() bool {
		_, err := f.store.Ticket(t.Context(), tickets.Ref{ID: id})
		return durable.Cause(err) == durable.ErrReadOnly
	})
	require.ErrorIs(t, f.store.Ready(t.Context()), durable.ErrReadOnly)

	exec(t, admin, `SET default_transaction_read_only = off`)
	alterSystem(t, admin, "default_transaction_read_only", "off")
	exec(t, admin, `ALTER DATABASE `+name+` RESET default_transaction_read_only`)
	dbtest.Eventually(t, "submits work again", func() bool {
		_, err := f.store.Submit(t.Context(), request(t, plan(stage(1))))
		return err == nil
	})
}

func TestStoreIsNotReadyAfterTheDiskWasFull(t *testing.T) {
	t.Parallel()
	pool, err := pg.Open(t.Context(), pg.PoolConfig{URL: dbtest.Database(t), MaxConns: 2})
	require.NoError(t, err)
	t.Cleanup(pool.Close)
	store := dbtest.Store(t, pool, &dbtest.Outbox{})
	require.NoError(t, store.Ready(t.Context()))
	_, err = pool.Exec(t.Context(), `DO $$ BEGIN RAISE disk_full; END $$`)
	require.Error(t, err)
	require.ErrorIs(t, store.Ready(t.Context()), durable.ErrDiskFull)
}

func TestE2ESessionsIgnoreTheDatabasesDisplaySettings(t *testing.T) {
	t.Parallel()
	url := dbtest.Empty(t)
	admin := superuser(t, url)
	for _, setting := range []string{
		"datestyle = 'German, DMY'", "intervalstyle = 'iso_8601'", "timezone = 'Asia/Kathmandu'", "bytea_output = 'escape'",
		"extra_float_digits = -10", "quote_all_identifiers = on", "standard_conforming_strings = off", "client_encoding = 'WIN1252'",
		"array_nulls = off", "default_transaction_isolation = 'serializable'",
	} {
		exec(t, admin, `ALTER DATABASE `+pgx.Identifier{admin.Config().Database}.Sanitize()+` SET `+setting)
	}
	_, _, err := pg.Migrate(t.Context(), url)
	require.NoError(t, err)
	pool := dbtest.PoolOf(t, url)
	var shown string
	require.NoError(t, pool.QueryRow(t.Context(), `SELECT concat_ws('|', timestamptz '2030-01-02 03:04:05Z', interval '90 s', 'a'::bytea,
		1 / 3::float8, 'tickets'::regclass, length('\é'), ('{NULL}'::text[])[1] IS NULL, current_setting('transaction_isolation'))`).Scan(&shown))
	require.Equal(t, `2030-01-02 03:04:05+00|00:01:30|\x61|0.3333333333333333|tickets|2|t|read committed`, shown)

	f := fixture{store: dbtest.Store(t, pool, &dbtest.Outbox{})}
	req := request(t, plan(stage(1)))
	req.Submission.OnBehalfOf = "İPEK Ýmir"
	_, err = f.store.Submit(t.Context(), req)
	require.NoError(t, err)
	found, err := f.store.RequestsOf(t.Context(), []string{"İPEK Ýmir"}, nil, nil, "", 9)
	require.NoError(t, err)
	require.Len(t, found, 1, "Go and Postgres lower the case of these letters differently")
}

func TestE2EOnlyReadsCostACommitForTheStandby(t *testing.T) {
	t.Parallel()
	ctx := t.Context()
	primary, url := ownCluster(t)
	copied, err := primary.Standby(ctx)
	require.NoError(t, err)
	t.Cleanup(func() { _ = copied.Stop(context.Background()) })
	admin := superuser(t, url)
	exec(t, admin, `CREATE TABLE numbers (n int PRIMARY KEY); GRANT ALL ON numbers TO PUBLIC`)
	alterSystem(t, admin, "client_min_messages", "error")
	alterSystem(t, admin, "synchronous_standby_names", "*")
	awaitTrue(t, admin, `SELECT EXISTS (SELECT FROM pg_stat_replication WHERE sync_state = 'sync')`)
	pool := dbtest.PoolOf(t, url)
	commits := func(f func()) int {
		var before, after int
		const next = `SELECT pg_snapshot_xmax(pg_current_snapshot())::text::int`
		require.NoError(t, admin.QueryRow(ctx, next).Scan(&before))
		f()
		require.NoError(t, admin.QueryRow(ctx, next).Scan(&after))
		return after - before
	}

	unconfirmed := durable.Unconfirmed(ctx)
	for _, test := range []struct {
		unconfirmed bool
		sql         string
		want        int // the statement's own transaction id, if it takes one, and the confirmation
	}{
		{false, `INSERT INTO numbers VALUES (1)`, 1},
		{false, `BEGIN; UPDATE numbers SET n = 2; SELECT FROM numbers; COMMIT`, 1},
		{false, `SELECT FROM numbers`, 1},
		{false, `DELETE FROM numbers WHERE n = 9`, 1},
		{false, `BEGIN; INSERT INTO numbers VALUES (3); ROLLBACK`, 2},
		{false, `INSERT INTO numbers VALUES (3); INSERT INTO numbers VALUES (3)`, 2},
		{false, `BEGIN; INSERT INTO numbers VALUES (4); COMMIT; SELECT FROM numbers`, 2},
		{false, `BEGIN; SET LOCAL synchronous_commit = off; INSERT INTO numbers VALUES (5); COMMIT`, 2},
		{true, `SELECT FROM numbers`, 0},
		{true, `BEGIN; SET LOCAL synchronous_commit = off; INSERT INTO numbers VALUES (6); COMMIT`, 2},
	} {
		in := map[bool]context.Context{false: ctx, true: unconfirmed}[test.unconfirmed]
		require.Equal(t, test.want, commits(func() { _, _ = pool.Exec(in, test.sql) }), "%+v", test)
	}
	require.Equal(t, 1, commits(func() { _, _ = pool.Exec(context.WithoutCancel(unconfirmed), `SELECT`) }), "a derived context")

	var poller durable.Poller[int]
	poll := func() {
		_, err := poller.Read(ctx, func(ctx context.Context) (n int, err error) {
			err = pool.QueryRow(ctx, `SELECT count(*) FROM numbers`).Scan(&n)
			return n, err
		})
		require.NoError(t, err)
	}
	require.Equal(t, []int{1, 0}, []int{commits(poll), commits(poll)})
	exec(t, admin, `INSERT INTO numbers VALUES (7)`)
	require.Equal(t, []int{1, 0}, []int{commits(poll), commits(poll)}, "after a change")

	alterSystem(t, superuser(t, copied.URL().Reveal()), "primary_conninfo", "")
	awaitTrue(t, admin, `SELECT NOT EXISTS (SELECT FROM pg_stat_replication)`)
	for _, sql := range []string{
		`INSERT INTO numbers SELECT max(n) + 1 FROM numbers`,
		`WITH hidden AS (INSERT INTO numbers SELECT max(n) + 1 FROM numbers) SELECT`,
	} {
		for _, in := range []context.Context{ctx, unconfirmed} {
			err := interrupted(t, admin, "pg_cancel_backend", func() error { _, err := pool.Exec(in, sql); return err })
			require.Error(t, err, "a cancelled wait is no success: %s", sql)
		}
	}
}
