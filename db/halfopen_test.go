package db_test

import (
	"context"
	"net/url"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"countersign/db/dbtest"
	"countersign/db/pg"
)

// proxied returns a URL that leads to the same database through a proxy.
func proxied(t *testing.T, dsn string) (*dbtest.Proxy, string) {
	t.Helper()
	u, err := url.Parse(dsn)
	require.NoError(t, err)
	p, err := dbtest.NewProxy(t.Context(), u.Host)
	require.NoError(t, err)
	u.Host = p.Addr
	return p, u.String()
}

func TestE2EHalfOpenConnectionsAreReplacedAndTheirLocksFreed(t *testing.T) {
	t.Parallel()
	proxy, dsn := proxied(t, dbtest.Database(t))
	pool := dbtest.PoolOf(t, dsn)
	ctx, cancel := context.WithTimeout(t.Context(), 25*time.Second) // before Postgres ends a transaction by itself
	defer cancel()
	waits := dbtest.Hold(t, pool, `SELECT pg_advisory_xact_lock(1)`)
	dbtest.Hold(t, pool, `SELECT pg_advisory_xact_lock(2)`)
	givenUp := dbtest.Hold(t, pool, `SELECT pg_advisory_xact_lock(3)`)

	proxy.Silence()
	require.NoError(t, givenUp.Conn().Close(ctx))
	require.Error(t, waits.Commit(ctx))
	require.NoError(t, ctx.Err())
	_, err := pool.Exec(ctx, `SELECT pg_advisory_xact_lock(n) FROM generate_series(1, 3) n`)
	require.NoError(t, err)
}

func TestE2EAStatementThatTakesLongIsNotTakenForLost(t *testing.T) {
	t.Parallel()
	pool := dbtest.Pool(t)
	idle := dbtest.Hold(t, pool, `SELECT`)
	_, err := pool.Exec(t.Context(), `SELECT pg_sleep(4)`)
	require.NoError(t, err)
	require.NoError(t, idle.Commit(t.Context()))
}

// What make crash shows of commits rests on this.
func TestTheProxyRecognisesTheCommitOfATicket(t *testing.T) {
	t.Parallel()
	proxy, dsn := proxied(t, dbtest.Database(t))
	store := dbtest.Store(t, dbtest.PoolOf(t, dsn), &dbtest.Outbox{})
	req := request(t, plan(stage(2)))
	stop := proxy.AtCommit(func() dbtest.Fate { return dbtest.Lost })
	_, err := store.Submit(t.Context(), req)
	require.ErrorIs(t, err, pg.ErrUnavailable)
	stop()
	again, err := store.Submit(t.Context(), req)
	require.NoError(t, err)
	require.False(t, again.Replayed)
}

// The kernel keeps a frozen process's connections alive, so no other process could sign the log.
func TestE2ELockIsReleasedWhenItsHolderFreezes(t *testing.T) {
	t.Parallel()
	f := setup(t)
	ctx, cancel := context.WithTimeout(t.Context(), dbtest.Stretch(time.Second))
	defer cancel()
	taken := false
	require.NoError(t, f.store.Exclusively(ctx, "turn", func(context.Context) error {
		dbtest.Eventually(t, "another to have the turn", func() bool { //nolint:contextcheck // that of the first is over
			require.NoError(t, f.store.Exclusively(t.Context(), "turn", func(context.Context) error { taken = true; return nil }))
			return taken
		})
		require.Error(t, ctx.Err(), "not before its time")
		return nil
	}))
	require.True(t, taken)
}
