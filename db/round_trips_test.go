package db_test

import (
	"context"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"countersign/approvals"
	"countersign/db/dbtest"
	"countersign/db/tickets"
)

// The round trips are BEGIN with the reads, and the writes with COMMIT.
func TestTicketTransactionTakesTwoRoundTrips(t *testing.T) {
	t.Parallel()
	store := dbtest.Store(t, sawedPool(t, dbtest.Database(t)), &dbtest.Outbox{})
	count := func(do func(context.Context) error) {
		t.Helper()
		trips := &cut{}
		require.NoError(t, do(context.WithValue(t.Context(), cutKey{}, trips)))
		require.Equal(t, []int64{2}, trips.commits, "only the second round trip leaves no transaction open")
	}
	var id string
	count(func(ctx context.Context) error {
		res, err := store.Submit(ctx, request(t, eventful()))
		id = res.Ticket.ID
		return err
	})
	count(func(ctx context.Context) error {
		_, err := store.Advance(ctx, tickets.Ref{ID: id}, verbs["Decide"].do)
		return err
	})
	count(func(ctx context.Context) error {
		_, err := store.AdvanceProven(ctx, tickets.Ref{ID: id}, func(x approvals.Ticket, _ error, now time.Time) (approvals.Transition, error) {
			return verbs["Claim"].do(x, now)
		})
		return err
	})
}
