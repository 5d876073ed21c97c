package db_test

import (
	"context"
	"errors"
	"math/rand/v2"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/google/uuid"
	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgconn"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"countersign/approvals"
	"countersign/db/dbtest"
	"countersign/db/pg"
	"countersign/db/slackstate"
)

// deadlocks counts the statements that Postgres ended to break a deadlock. The store repeats them, so no caller sees one.
type deadlocks struct {
	listing

	count atomic.Int64
}

func (d *deadlocks) note(err error) {
	if e, ok := errors.AsType[*pgconn.PgError](err); ok && e.Code == "40P01" {
		d.count.Add(1)
	}
}

func (d *deadlocks) TraceQueryEnd(_ context.Context, _ *pgx.Conn, q pgx.TraceQueryEndData) {
	d.note(q.Err)
}

func (d *deadlocks) TraceBatchEnd(_ context.Context, _ *pgx.Conn, b pgx.TraceBatchEndData) {
	d.note(b.Err)
}

func TestE2ECardsThatAreSentAndUpdatedAtOnceDoNotDeadlock(t *testing.T) {
	t.Parallel()
	url, seen := dbtest.Fresh(t), &deadlocks{}
	pool, err := pg.Open(t.Context(), pg.PoolConfig{URL: url, Tracer: seen, MaxConns: 16})
	require.NoError(t, err)
	t.Cleanup(pool.Close)
	f := fixture{store: dbtest.Store(t, pool, &dbtest.Outbox{}), url: url}
	unchanged := func(approvals.Ticket, time.Time) (approvals.Transition, error) { return approvals.Transition{}, nil }

	for round := range 12 {
		var posts []slackstate.Post
		var ids []string
		for range 24 {
			x := f.submit(t, plan(stage(1)))
			card, err := f.store.PrepareCard(t.Context(), newCard(x, 0, "C1"))
			require.NoError(t, err)
			posts = append(posts, slackstate.Post{ID: uuid.New(), Name: x.ID, TicketID: x.ID, Kind: slackstate.PostCard, Handle: card.Handle, Destination: "C1", Priority: 2})
			ids = append(ids, x.ID)
		}
		f.queue(t, posts...)
		var all sync.WaitGroup
		for _, post := range posts {
			all.Go(func() {
				assert.NoError(t, f.store.SentPost(t.Context(), post, slackstate.Shown{Channel: "C1", TS: post.Name, Version: 1}, unchanged))
			})
		}
		for writer := range 3 {
			all.Go(func() {
				random := rand.New(rand.NewPCG(uint64(round), uint64(writer))) //nolint:gosec // it must repeat
				for version := range int64(8) {
					var owed []slackstate.Work
					for _, i := range random.Perm(len(ids)) {
						owed = append(owed, slackstate.Work{TicketID: ids[i], Version: 2 + 3*version + int64(writer)})
					}
					assert.NoError(t, errors.Join(f.store.QueueWork(t.Context(), owed...), f.store.RefreshCards(t.Context(), ids)))
				}
			})
		}
		all.Wait()
		require.Zero(t, seen.count.Load())
		cards, _, err := f.store.Messages(t.Context(), ids)
		require.NoError(t, err)
		for _, id := range ids {
			require.Equal(t, id, cards[id][0].TS)
			require.EqualValues(t, 25, cards[id][0].Desired)
		}
	}
}
