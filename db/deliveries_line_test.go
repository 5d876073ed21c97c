package db_test

import (
	"sync"
	"testing"

	"github.com/stretchr/testify/require"

	"countersign/db"
	"countersign/db/dbtest"
	"countersign/health"
)

// TestClaimsAtAnEndpointThatAnotherProcessHasAreServedTogether: one by one they would hand its lock around, and a receiver of several
// processes would be sent less than that of one.
func TestClaimsAtAnEndpointThatAnotherProcessHasAreServedTogether(t *testing.T) {
	t.Parallel()
	f := setup(t)
	const many = 16
	free := terms(2*many, health.Rate{})
	first := f.claimDelivery(t, f.owed(t), "w1", free) // which makes the endpoint known
	wanted := make([]db.Wanted, many)
	for i := range wanted {
		wanted[i] = f.owed(t)
	}
	tx := dbtest.Hold(t, dbtest.PoolOf(t, f.url), `SELECT FROM callback_endpoints FOR NO KEY UPDATE`)
	var seen sync.Map
	var came sync.WaitGroup
	came.Add(many)
	claims := make(chan db.DeliveryClaim, many)
	for _, w := range wanted {
		go func() {
			c, err := f.store.ClaimDelivery(t.Context(), w, "w1", func(d db.Delivery) db.Terms {
				if _, again := seen.LoadOrStore(d.TicketID, true); !again {
					came.Done()
				}
				return free(d)
			})
			if err != nil {
				c.Admission = db.Admission(err.Error())
			}
			claims <- c
		}()
	}
	came.Wait()
	watch := superuser(t, f.url)
	dbtest.Eventually(t, "somebody to wait for the endpoint", func() bool {
		return len(rowsOf(t, watch, `SELECT FROM pg_stat_activity WHERE datname = current_database() AND wait_event_type = 'Lock'`)) > 0
	})
	require.NoError(t, tx.Rollback(t.Context()))
	for range many {
		require.Equal(t, db.Admitted, (<-claims).Admission)
	}
	rows := rowsOf(t, watch, `SELECT DISTINCT xmin::text FROM deliveries WHERE claimed_by = 'w1' AND ticket_id <> $1`, first.TicketID)
	require.Less(t, len(rows), many/2, "transactions")
}

// Postgres may still be at work on a commit whose connection is gone. Taken for absent, the claim would be nobody's until it is over.
func TestAClaimThatIsCommittedAfterItsConnectionBrokeIsFound(t *testing.T) {
	t.Parallel()
	f := setup(t)
	free := terms(4, health.Rate{})
	f.claimDelivery(t, f.owed(t), "w1", free) // which makes the endpoint known
	wanted := f.owed(t)
	proxy, through := proxied(t, f.url)
	store := dbtest.Store(t, dbtest.PoolOf(t, through), &dbtest.Outbox{})
	slow := dbtest.Hold(t, dbtest.PoolOf(t, f.url), `SELECT FROM deliveries FOR UPDATE`)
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
