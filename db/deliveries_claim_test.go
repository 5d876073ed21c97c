package db_test

import (
	"testing"

	"github.com/jackc/pgx/v5/pgxpool"
	"github.com/stretchr/testify/require"

	"countersign/db/callbacks"
	"countersign/db/dbtest"
	"countersign/internal/health"
)

// One transaction per claim would pass the endpoint's lock between processes for every callback.
func TestClaimsAtALockedEndpointShareATransaction(t *testing.T) {
	t.Parallel()
	f := setup(t)
	const many = 16
	free := terms(2*many, health.Rate{})
	first := f.claimDelivery(t, f.owed(t), "w1", free) // which makes the endpoint known
	wanted := make([]callbacks.Wanted, many)
	for i := range wanted {
		wanted[i] = f.owed(t)
	}
	tx := dbtest.Hold(t, dbtest.PoolOf(t, f.url), `SELECT FROM callback_endpoints FOR NO KEY UPDATE`)
	claims := make(chan callbacks.DeliveryClaim, many)
	claim := func(w callbacks.Wanted) {
		c, err := f.store.ClaimDelivery(t.Context(), w, "w1", free)
		if err != nil {
			c.Admission = callbacks.Admission(err.Error())
		}
		claims <- c
	}
	go claim(wanted[0])
	watch := superuser(t, f.url)
	dbtest.Eventually(t, "the first claim to wait for the endpoint", func() bool {
		return len(rowsOf(t, watch, `SELECT FROM pg_stat_activity WHERE datname = current_database() AND wait_event_type = 'Lock'`)) > 0
	})
	for _, w := range wanted[1:] {
		go claim(w)
	}
	dbtest.Eventually(t, "the other claims to be queued", func() bool { return f.store.QueuedClaims() == many-1 })
	require.Equal(t, callbacks.NothingDue, f.claimDelivery(t, callbacks.Wanted{EndpointID: "another"}, "w1", free).Admission, "other endpoints do not wait")
	require.NoError(t, tx.Rollback(t.Context()))
	for range many {
		require.Equal(t, callbacks.Admitted, (<-claims).Admission)
	}
	rows := rowsOf(t, watch, `SELECT DISTINCT xmin::text FROM deliveries WHERE claimed_by = 'w1' AND ticket_id <> $1`, first.TicketID)
	require.Len(t, rows, 2, "transactions")
}

// Postgres may still be committing after the connection broke. The claim must not be taken for lost.
func TestAClaimThatIsCommittedAfterItsConnectionBrokeIsFound(t *testing.T) {
	t.Parallel()
	f := setup(t)
	free := terms(4, health.Rate{})
	f.claimDelivery(t, f.owed(t), "w1", free) // which makes the endpoint known
	wanted := f.owed(t)
	proxy, through := proxied(t, f.url)
	pool := dbtest.PoolOf(t, through)
	// Open a second connection now, because the proxy will refuse new ones.
	require.NoError(t, pool.AcquireFunc(t.Context(), func(*pgxpool.Conn) error { return pool.Ping(t.Context()) }))
	store := dbtest.Store(t, pool, &dbtest.Outbox{})
	exec(t, superuser(t, f.url), `CREATE FUNCTION slow_commit() RETURNS trigger LANGUAGE plpgsql AS $$
			BEGIN PERFORM pg_advisory_xact_lock(7); RETURN NULL; END $$;
		CREATE CONSTRAINT TRIGGER slow_commit AFTER UPDATE ON deliveries DEFERRABLE INITIALLY DEFERRED FOR EACH ROW EXECUTE FUNCTION slow_commit()`)
	slow := dbtest.Hold(t, dbtest.PoolOf(t, f.url), `SELECT pg_advisory_xact_lock(7)`)
	defer proxy.AtCommit(func() dbtest.Fate {
		proxy.LeadTo("") // or pgx would cancel the statement
		return dbtest.Unanswered
	})()

	watch := superuser(t, f.url)
	claimed := make(chan error, 1)
	go func() {
		_, err := store.ClaimDelivery(t.Context(), wanted, "w2", free)
		claimed <- err
	}()
	dbtest.Eventually(t, "the question what became of the commit", func() bool {
		return len(claimed) > 0 || len(rowsOf(t, watch, `SELECT FROM pg_stat_activity WHERE datname = current_database() AND wait_event_type = 'Lock'`)) > 1
	})
	require.NoError(t, slow.Rollback(t.Context()))
	require.NoError(t, <-claimed)
	require.Len(t, rowsOf(t, watch, `SELECT FROM deliveries WHERE claimed_by = 'w2'`), 1)
}
