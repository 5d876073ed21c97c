package db_test

import (
	"context"
	"fmt"
	"strings"
	"sync/atomic"
	"testing"

	"github.com/google/uuid"
	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgxpool"
	"github.com/stretchr/testify/require"

	"countersign/audit"
	"countersign/db"
	"countersign/db/dbtest"
)

// accessCutter cuts the next write of access records. The batch writer has its own context, so a cut in the caller's
// context would not reach it.
type accessCutter struct {
	saw
	next atomic.Pointer[cut]
}

func (a *accessCutter) TraceBatchStart(ctx context.Context, conn *pgx.Conn, b pgx.TraceBatchStartData) context.Context {
	for _, q := range b.Batch.QueuedQueries {
		if strings.Contains(q.SQL, "INSERT INTO access_batches") {
			return a.start(context.WithValue(ctx, cutKey{}, a.next.Swap(nil)), conn)
		}
	}
	return ctx
}

func TestEveryWriteMayFailForAnAccessRecord(t *testing.T) {
	t.Parallel()
	for _, late := range []bool{false, true} {
		t.Run(fmt.Sprint("committed=", late), func(t *testing.T) {
			t.Parallel()
			f, cutter := setup(t), &accessCutter{}
			config := sawedPool(t, f.url).Config()
			config.ConnConfig.Tracer = cutter
			pool, err := pgxpool.NewWithConfig(t.Context(), config)
			require.NoError(t, err)
			t.Cleanup(pool.Close)
			store := dbtest.Store(t, pool, &dbtest.Outbox{})

			cutter.next.Store(&cut{at: 1, late: late})
			_, err = store.RecordAccess(t.Context(), accessOf("ci", "/refused"))
			require.ErrorIs(t, err, db.ErrUnavailable, "the call must not be sent")
			sent, err := store.RecordAccess(t.Context(), accessOf("ci", "/sent"))
			require.NoError(t, err)
			sent.Finish(audit.AccessResult{Status: 200})

			cutter.next.Store(&cut{at: 1, late: late}) // the results are written again, too
			super := superuser(t, f.url)
			dbtest.Eventually(t, "both records have their result", func() bool {
				return strings.Join(accessRows(t, super), ", ") == "/refused database, /sent 200"
			})
			store.Close()
			entered(t, super)
			report := verify(t, exported(t, f, db.Selection{}))
			require.Empty(t, report.Findings)
			require.EqualValues(t, 2, report.AccessRecords)
		})
	}
}

func TestEveryWriteMayFailForAnAccessSlot(t *testing.T) {
	t.Parallel()
	f := setup(t)
	store := dbtest.Store(t, sawedPool(t, f.url), &dbtest.Outbox{})
	require.NoError(t, store.Heartbeat(t.Context(), "w1"))
	super := superuser(t, f.url)
	// use takes the only slot and frees it, as a call does: it releases even after an error, until that succeeds.
	use := func(c *cut) {
		ctx := context.WithValue(t.Context(), cutKey{}, c)
		slot := db.AccessSlot{ID: uuid.New(), Worker: "w1", Upstream: "billing", Caller: "ci", Lanes: []db.Lane{{Upstream: "billing", Slots: 1}}}
		if err := store.AdmitAccess(ctx, slot); err != nil {
			require.ErrorIs(t, err, db.ErrUnavailable)
		} else {
			require.Len(t, rowsOf(t, super, `SELECT 1 FROM access_slots`), 1)
		}
		if err := store.ReleaseAccess(ctx, slot, db.Well); err != nil {
			require.ErrorIs(t, err, db.ErrUnavailable)
			require.NoError(t, store.ReleaseAccess(t.Context(), slot, db.Well))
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
