package db_test

import (
	"context"
	"testing"
	"time"

	"github.com/google/uuid"
	"github.com/stretchr/testify/require"

	"countersign/db/dbtest"
	"countersign/db/execution"
	"countersign/db/pg"
	"countersign/db/tickets"
)

func TestEveryWriteMayFailForAnAccessSlot(t *testing.T) {
	t.Parallel()
	f := setup(t)
	store := dbtest.Store(t, sawedPool(t, f.url), &dbtest.Outbox{})
	require.NoError(t, store.Heartbeat(t.Context(), "w1"))
	super := superuser(t, f.url)
	// use takes the only slot and frees it, as a call does: it releases even after an error, until that succeeds.
	use := func(c *cut) {
		ctx := context.WithValue(t.Context(), cutKey{}, c)
		slot := execution.AccessSlot{ID: uuid.New(), Worker: "w1", Upstream: "billing", Caller: "ci", Lanes: []execution.Lane{{Upstream: "billing", Slots: 1}}}
		if err := store.AdmitAccess(ctx, slot); err != nil {
			require.ErrorIs(t, err, pg.ErrUnavailable)
		} else {
			require.Len(t, rowsOf(t, super, `SELECT 1 FROM access_slots`), 1)
		}
		if err := store.ReleaseAccess(ctx, slot, execution.Well); err != nil {
			require.ErrorIs(t, err, pg.ErrUnavailable)
			require.NoError(t, store.ReleaseAccess(t.Context(), slot, execution.Well))
		}
		require.Equal(t, c.at > 0, c.fired, "statement %d", c.at)
		require.Empty(t, rowsOf(t, super, `SELECT 1 FROM access_slots`), "statement %d, committed: %t", c.at, c.late)
	}
	use(&cut{}) // creates the lane
	whole := &cut{}
	use(whole)
	require.Len(t, whole.commits, 2)
	for _, at := range whole.commits {
		use(&cut{at: at})
		use(&cut{at: at, late: true})
	}
}

func TestEveryWriteMayFailForAHeldRequest(t *testing.T) {
	t.Parallel()
	f := setup(t)
	store := dbtest.Store(t, sawedPool(t, f.url), &dbtest.Outbox{})
	for i, late := range []bool{false, true} {
		req := request(t, eventful())
		req.Join = &tickets.Join{Mode: tickets.JoinUncollected, Request: [32]byte{byte(i)}, Hold: time.Hour}
		res, err := f.store.Submit(t.Context(), req)
		require.NoError(t, err)
		id := res.Ticket.ID
		_, err = f.store.Advance(t.Context(), tickets.Ref{ID: id}, verbs["Decide"].do)
		require.NoError(t, err)
		held := func() bool {
			held, err := store.Held(t.Context(), id, time.Hour)
			require.NoError(t, err)
			return held
		}
		require.True(t, held())
		cutOff := context.WithValue(t.Context(), cutKey{}, &cut{at: 1, late: late})
		require.ErrorIs(t, store.EndHold(cutOff, id, req.Submission.ID), pg.ErrUnavailable)
		require.Equal(t, !late, held())
		require.NoError(t, store.EndHold(t.Context(), id, req.Submission.ID))
		require.False(t, held())
	}
}
