package db_test

import (
	"context"
	"net"
	"net/url"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/jackc/pgx/v5/pgconn"
	"github.com/jackc/pgx/v5/pgxpool"
	"github.com/stretchr/testify/require"

	"countersign/approvals"
	"countersign/db/dbtest"
	"countersign/db/durable"
	"countersign/db/pg"
	"countersign/db/tickets"
)

func TestNothingEndsUnsentBeforeTheDatabaseIsCompared(t *testing.T) {
	t.Parallel()
	f := setup(t)
	super, ctx := superuser(t, f.url), t.Context()
	ticket := f.submit(t, plan(stage(1)))
	ends := map[string]tickets.Decide{
		"deny": votes("ana", approvals.Deny, directory),
		"cancel": func(x approvals.Ticket, now time.Time) (approvals.Transition, error) {
			return x.Cancel(approvals.Actor{Kind: approvals.ActorCaller, Name: "payroll-bot"}, "", now)
		},
		"expire": func(x approvals.Ticket, _ time.Time) (approvals.Transition, error) { return x.Expire(x.ExpiresAt) },
	}
	exec(t, super, `INSERT INTO audit_status (part, timeline) VALUES ('signer', '7/00000001')`)
	for name, end := range ends {
		_, err := f.store.Advance(ctx, tickets.Ref{ID: ticket.ID}, end)
		require.ErrorIs(t, err, pg.ErrUnavailable, name)
		require.ErrorContains(t, durable.Cause(err), "nothing was changed", name)
	}
	dbtest.Eventually(t, "the open ticket warns", func() bool {
		require.NoError(t, f.store.LookAtLog(ctx))
		return ticket.MayHaveBeenMade(f.store.SetBack())
	})
	f.advance(t, f.submit(t, plan(stage(1))).ID, votes("ana", approvals.Approve, directory))

	exec(t, super, `UPDATE audit_status SET timeline = server_timeline()`) // it was only a restart
	dbtest.Eventually(t, "the warning is gone", func() bool {
		require.NoError(t, f.store.LookAtLog(ctx))
		return f.store.SetBack().IsZero()
	})
	cancelled, err := f.store.Advance(ctx, tickets.Ref{ID: ticket.ID}, ends["cancel"])
	require.NoError(t, err)
	require.False(t, cancelled.MayHaveBeenMade(time.Time{}))
}

func TestCommitsAreDurableWhateverTheDefault(t *testing.T) {
	t.Parallel()
	database := dbtest.Database(t)
	for setting, want := range map[string]string{"off": "on", "local": "on", "remote_write": "on", "remote_apply": "remote_apply"} {
		u, err := url.Parse(database)
		require.NoError(t, err)
		query := u.Query()
		query.Set("synchronous_commit", setting)
		u.RawQuery = query.Encode()
		pool, err := pg.Open(t.Context(), pg.PoolConfig{URL: u.String(), MaxConns: 1})
		require.NoError(t, err)
		var got string
		require.NoError(t, pool.QueryRow(t.Context(), `SHOW synchronous_commit`).Scan(&got))
		pool.Close()
		require.Equal(t, want, got, setting)
	}
}

func TestE2EOnlyARealStandbyMakesAFailoverSafe(t *testing.T) {
	t.Parallel()
	ctx := t.Context()
	primary, database := ownCluster(t)
	admin, pool := superuser(t, database), dbtest.PoolOf(t, database)
	requireSays := func(text string) {
		t.Helper()
		dbtest.Eventually(t, text, func() bool {
			found, err := durable.ReadFailover(ctx, pool)
			require.NoError(t, err)
			return strings.Contains(found.What, text)
		})
	}
	requireSays("fsync is off")
	standby, err := primary.Standby(ctx)
	require.NoError(t, err)
	t.Cleanup(func() { _ = standby.Stop(context.Background()) })
	requireSays("no standby is synchronous (connected: walreceiver)")
	alterSystem(t, admin, "synchronous_standby_names", "*")
	requireSays("has *")

	config, err := pgconn.ParseConfig(database)
	require.NoError(t, err)
	config.RuntimeParams["replication"], config.RuntimeParams["application_name"] = "database", "reports" // as a subscription connects
	reader, err := pgconn.ConnectConfig(ctx, config)
	require.NoError(t, err)
	defer reader.Close(ctx) //nolint:errcheck // a test's
	alterSystem(t, admin, "synchronous_standby_names", "ANY 1 (walreceiver, reports)")
	requireSays(`"reports" counts as a synchronous standby`)
}

func TestE2EPoolLeavesAFrozenFirstHost(t *testing.T) {
	t.Parallel()
	database := dbtest.Database(t)
	first, through := dig(t, database)
	both := strings.Replace(through, first.listener.Addr().String(), first.listener.Addr().String()+","+first.target, 1)
	separator := "?"
	if strings.Contains(both, "?") {
		separator = "&"
	}
	pool, err := pg.Open(t.Context(), pg.PoolConfig{URL: both + separator + "target_session_attrs=read-write", MaxConns: 1})
	require.NoError(t, err)
	t.Cleanup(pool.Close)
	t.Cleanup(first.close)
	first.shut.Store(true)

	ctx, cancel := context.WithTimeout(t.Context(), 2*time.Minute)
	defer cancel()
	_, _ = pool.Exec(ctx, `SELECT`) // it fails when the watchdog closes its connection
	require.NoError(t, pool.AcquireFunc(ctx, func(conn *pgxpool.Conn) error {
		config := conn.Conn().Config()
		require.Equal(t, first.target, net.JoinHostPort(config.Host, strconv.Itoa(int(config.Port))), "the host that responds is tried first")
		return conn.Ping(ctx)
	}))
}
