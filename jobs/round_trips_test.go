package jobs_test

import (
	"context"
	"sync"
	"testing"

	"github.com/jackc/pgx/v5"
	"github.com/stretchr/testify/require"

	"countersign/approvals"
	"countersign/db"
	"countersign/db/dbtest"
)

// trips counts the round trips of each transaction.
type trips struct {
	mu   sync.Mutex
	open map[*pgx.Conn]int
	took []int
}

func (c *trips) TraceQueryStart(ctx context.Context, conn *pgx.Conn, q pgx.TraceQueryStartData) context.Context {
	return c.sent(ctx, conn, q.SQL, q.SQL)
}

func (*trips) TraceQueryEnd(context.Context, *pgx.Conn, pgx.TraceQueryEndData) {}

func (c *trips) TraceBatchStart(ctx context.Context, conn *pgx.Conn, b pgx.TraceBatchStartData) context.Context {
	queries := b.Batch.QueuedQueries
	return c.sent(ctx, conn, queries[0].SQL, queries[len(queries)-1].SQL)
}

func (*trips) TraceBatchQuery(context.Context, *pgx.Conn, pgx.TraceBatchQueryData) {}

func (*trips) TraceBatchEnd(context.Context, *pgx.Conn, pgx.TraceBatchEndData) {}

func (c *trips) sent(ctx context.Context, conn *pgx.Conn, first, last string) context.Context {
	c.mu.Lock()
	defer c.mu.Unlock()
	if first == "begin" {
		c.open[conn] = 0
	}
	if _, open := c.open[conn]; open {
		c.open[conn]++
	}
	if last == "commit" {
		c.took = append(c.took, c.open[conn])
		delete(c.open, conn)
	}
	return ctx
}

func (c *trips) take() []int {
	c.mu.Lock()
	defer c.mu.Unlock()
	took := c.took
	c.took = nil
	return took
}

// The round trips are: begin with the read, the writes with the jobs, and commit. Each one lengthens the time that locks are held.
func TestATicketIsOpenedAndChangedWithItsJobsInThreeRoundTrips(t *testing.T) {
	t.Parallel()
	w := setup(t)
	counted := &trips{open: make(map[*pgx.Conn]int)}
	pool, err := db.Open(t.Context(), db.PoolConfig{URL: w.url, Tracer: counted})
	require.NoError(t, err)
	t.Cleanup(pool.Close)
	w.store = dbtest.Store(t, pool, w.outbox)
	counted.take()
	id := w.submit(call{}).ID
	require.Equal(t, []int{3}, counted.take())
	w.decide(id, "ana", approvals.Approve)
	require.Equal(t, []int{3}, counted.take())
	require.Equal(t, 1, w.number(`SELECT count(*) FROM river_job WHERE kind = 'execute'`))
}
