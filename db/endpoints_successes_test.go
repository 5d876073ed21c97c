package db_test

import (
	"testing"
	"time"

	"github.com/jackc/pgx/v5"
	"github.com/stretchr/testify/require"

	"countersign/approvals"
	"countersign/db/callbacks"
	"countersign/db/dbtest"
	"countersign/internal/health"
)

func TestSuccessesAtAHealthyEndpointTakeNoLockAndAreRecorded(t *testing.T) {
	t.Parallel()
	f := setup(t)
	pool := dbtest.PoolOf(t, f.url)
	many := terms(10, health.Rate{})
	var claims []callbacks.DeliveryClaim
	for range 4 {
		claims = append(claims, f.claimDelivery(t, f.owed(t), "w1", many))
	}
	endpoint := func() callbacks.Endpoint {
		e, err := f.store.EndpointByID(t.Context(), claims[0].EndpointID)
		require.NoError(t, err)
		return e
	}
	_, err := f.record(t, claims[0], true)
	require.NoError(t, err)
	require.False(t, endpoint().SucceededAt.IsZero(), "the first is written at once")

	_, err = pool.Exec(t.Context(), `UPDATE callback_endpoints SET succeeded_at = clock_timestamp() + interval '1 hour'`) // as of a moment ago, on any machine
	require.NoError(t, err)
	others := dbtest.Hold(t, pool, `SELECT 1 FROM callback_endpoints FOR UPDATE`)
	for _, c := range claims[1:3] {
		_, err = f.record(t, c, true)
		require.NoError(t, err, "while somebody else holds the endpoint")
	}
	require.NoError(t, others.Rollback(t.Context()))

	_, err = f.record(t, claims[3], false)
	require.NoError(t, err)
	total, failed := 0, 0
	for _, s := range endpoint().Health.Slots {
		total, failed = total+s.Total, failed+s.Failed
	}
	require.Equal(t, 4, total, "the breaker knows of all of them")
	require.Equal(t, 1, failed)
}

// The slot is free when the last running delivery ends. Without a wake-up, the next one would wait for the sweeper.
func TestFinishedDeliveryWakesAWaitingOne(t *testing.T) {
	t.Parallel()
	f := setup(t)
	one := terms(1, health.Rate{})
	_, err := f.record(t, f.claimDelivery(t, f.owed(t), "w1", one), true)
	require.NoError(t, err)
	_, err = dbtest.PoolOf(t, f.url).Exec(t.Context(), `UPDATE callback_endpoints SET succeeded_at = clock_timestamp() + interval '1 hour'`) // so that its row rests
	require.NoError(t, err)
	sending := f.claimDelivery(t, f.owed(t), "w1", one)
	require.Equal(t, callbacks.NoRoom, f.claimDelivery(t, f.owed(t), "w2", one).Admission)
	rec := callbacks.AttemptRecord{Delivery: sending.Delivery, OK: true, Concurrency: 1, Limits: health.Limits{Breaker: health.Endpoints()}}
	got, err := f.store.RecordAttempt(t.Context(), rec, func(x approvals.Ticket, _ callbacks.Delivery, now time.Time) (approvals.Transition, error) {
		return x.Delivered("w1", approvals.DeliveryAttempt{Seq: sending.Seq, Number: 1}, now)
	})
	require.NoError(t, err)
	require.True(t, got.Waiting)
}

func TestClaimOfAFinishedDeliveryDoesNotWaitForItsEndpoint(t *testing.T) {
	t.Parallel()
	f := setup(t)
	pool := dbtest.PoolOf(t, f.url)
	w := f.owed(t)
	_, err := f.record(t, f.claimDelivery(t, w, "w1", terms(1, health.Rate{})), true)
	require.NoError(t, err)
	require.NoError(t, pgx.BeginFunc(t.Context(), pool, func(tx pgx.Tx) error {
		_, err := tx.Exec(t.Context(), `SELECT 1 FROM callback_endpoints FOR UPDATE`)
		require.NoError(t, err)
		require.Equal(t, callbacks.NothingDue, f.claimDelivery(t, w, "w2", terms(1, health.Rate{})).Admission)
		return nil
	}))
}
