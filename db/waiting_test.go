package db_test

import (
	"context"
	"fmt"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"countersign/db/callbacks"
	"countersign/db/dbtest"
	"countersign/internal/health"
)

func (f fixture) woken(t *testing.T, terms func(callbacks.Delivery) callbacks.Terms) int {
	t.Helper()
	got, err := f.store.WaitingDeliveries(t.Context(), 0, 100, terms)
	require.NoError(t, err)
	return len(got)
}

func TestWakeupsRespectTheEndpointLimit(t *testing.T) {
	t.Parallel()
	f := setup(t)
	var wanted []callbacks.Wanted
	for range 5 {
		wanted = append(wanted, f.owed(t))
	}
	two, hourly := terms(2, health.Rate{}), terms(2, health.Rate{N: 1, Per: time.Hour})
	unlisted := func(d callbacks.Delivery) callbacks.Terms {
		require.Equal(t, hooks, d.URL)
		return callbacks.Terms{}
	}
	first := f.claimDelivery(t, wanted[0], "w1", hourly) // which makes the endpoint known
	require.Equal(t, callbacks.Admitted, first.Admission)
	require.Equal(t, 1, f.woken(t, two), "the other place")
	require.Zero(t, f.woken(t, terms(1, health.Rate{})))
	require.Zero(t, f.woken(t, hourly), "there is no token")
	second := f.claimDelivery(t, wanted[1], "w1", two)
	require.Zero(t, f.woken(t, two))
	for _, c := range []callbacks.DeliveryClaim{first, second} {
		require.NoError(t, f.store.ReleaseDelivery(t.Context(), c.Delivery, 0))
	}
	require.Equal(t, 2, f.woken(t, two))

	require.NoError(t, f.store.DisableEndpoint(t.Context(), first.EndpointID, caller(), "for the test"))
	require.Zero(t, f.woken(t, two))
	require.Equal(t, 5, f.woken(t, unlisted), "those are to be given up")
}

func TestE2EEndpointsThatFailAreWokenAFewAtATime(t *testing.T) {
	t.Parallel()
	f := setup(t)
	const endpoints = 30
	pool := dbtest.PoolOf(t, f.url)
	for i := range endpoints {
		w := f.owed(t)
		_, err := pool.Exec(t.Context(), `INSERT INTO callback_endpoints (id, caller, origin, verification, failures, failing_since)
			VALUES ($1, 'payroll-bot', $1, 'waived', $2::integer, CASE WHEN $2 > 0 THEN now() END)`, fmt.Sprintf("end_%026d", i), i%3)
		require.NoError(t, err)
		_, err = pool.Exec(t.Context(), `UPDATE deliveries SET endpoint_id = $1 WHERE ticket_id = $2`, fmt.Sprintf("end_%026d", i), w.TicketID)
		require.NoError(t, err)
	}
	seen := make(map[string]bool)
	for tries := 0; len(seen) < endpoints; tries++ {
		require.Less(t, tries, 200, "each has its turn")
		got, err := f.store.WaitingDeliveries(t.Context(), 0, 100, terms(4, health.Rate{}))
		require.NoError(t, err)
		require.Len(t, got, endpoints/3+8, "all that are well, and eight of those that are not")
		for _, w := range got {
			seen[w.TicketID] = true
		}
	}
}

// TestE2EBacklogOfOneReceiverDelaysNoOther has a receiver that was away for days while others are sent their callbacks.
func TestE2EBacklogOfOneReceiverDelaysNoOther(t *testing.T) {
	t.Parallel()
	f := fixture{url: dbtest.Fresh(t), outbox: &dbtest.Outbox{}}
	f.store = dbtest.Store(t, dbtest.PoolOf(t, f.url), f.outbox)
	outlastsTheTest := func(d callbacks.Delivery) callbacks.Terms {
		long := terms(8, health.Rate{})(d)
		long.Lease = 24 * time.Hour
		return long
	}
	well := f.claimDelivery(t, f.owed(t), "w1", outlastsTheTest) // which makes the endpoint known
	require.Equal(t, callbacks.Admitted, well.Admission)
	back := past(t, f)
	away := callbacks.EndpointID("payroll-bot", "https://away.example.com:443")
	back(`INSERT INTO callback_endpoints SELECT (jsonb_populate_record(e, jsonb_build_object('id', $1::text, 'disabled_at', now(), 'disabled_why', 'away', 'origin', 'away'))).* FROM callback_endpoints e`, away)
	// In the select list, Postgres would call jsonb_populate_record once for each column.
	back(`INSERT INTO deliveries SELECT clone.* FROM deliveries d, generate_series(1, 60000) n,
		jsonb_populate_record(d, jsonb_build_object('ticket_id', 'tkt_' || lpad(n::text, 26, '0'), 'message_id', 'msg_' || lpad(n::text, 26, '0'),
		'endpoint_id', $1::text, 'next_attempt_at', now() - interval '1 day', 'claimed_by', NULL, 'claimed_until', NULL)) clone`, away)
	back(`ANALYZE deliveries`)

	ctx, cancel := context.WithTimeout(t.Context(), dbtest.Stretch(4*time.Second))
	defer cancel()
	for range 50 {
		_, err := f.store.WaitingDeliveries(ctx, 0, 100, terms(8, health.Rate{}))
		require.NoError(t, err)
		next, err := f.store.ClaimDelivery(ctx, callbacks.Wanted{EndpointID: well.EndpointID}, "w1", terms(8, health.Rate{}))
		require.NoError(t, err)
		require.Equal(t, callbacks.NothingDue, next.Admission)
	}
	_, err := recordOn(ctx, f.store, well, false)
	require.NoError(t, err)
}
