package jobs_test

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"countersign/approvals"
	"countersign/db/dbtest"
	"countersign/jobs"
)

// TestE2ETimersFireSoonAfterTheyAreDue, by the database's clock: sooner than River's scheduler
// would even look, on a machine that is busy with other tests.
func TestE2ETimersFireSoonAfterTheyAreDue(t *testing.T) {
	t.Parallel()
	w := setup(t)
	w.run()
	const tickets = 20
	ids := make([]string, 0, tickets)
	for range tickets {
		ids = append(ids, w.submit(call{plan: func(p *approvals.Plan) { p.ExpiresIn = 700 * time.Millisecond }}).ID)
	}
	for _, id := range ids {
		w.await(id, "expired", func(x approvals.Ticket) bool {
			if x.State != approvals.Expired {
				return false
			}
			require.Less(t, x.FinishedAt.Sub(x.ExpiresAt), dbtest.Stretch(4*time.Second), "how late it fired")
			return true
		})
	}
}

// The test locks the ticket, so its timer stays due while the scheduler polls.
func TestE2EADueTimerIsOneJobHoweverOftenItIsFound(t *testing.T) {
	t.Parallel()
	w := setup(t)
	id := w.submit(call{plan: func(p *approvals.Plan) { p.ExpiresIn = 50 * time.Millisecond }}).ID
	own := dbtest.PoolOf(t, w.url) // jobs that wait for the lock may use up the service's connections
	timers := func() (n int) {
		require.NoError(t, own.QueryRow(t.Context(), `SELECT count(*) FROM river_job WHERE kind = 'expire'`).Scan(&n))
		return n
	}
	tx := dbtest.Hold(t, w.pool, `SELECT 1 FROM tickets WHERE id = $1 FOR UPDATE`, id)

	w.run(func(c *jobs.Config) { c.AlarmEvery = 5 * time.Millisecond })
	eventually(t, "the timer has become a job", func() bool { return timers() > 0 })
	for range 40 { // each query waits for two polls
		_, err := own.Exec(t.Context(), `SELECT pg_sleep(0.01)`)
		require.NoError(t, err)
		require.Equal(t, 1, timers())
	}
	require.NoError(t, tx.Rollback(t.Context()))
	w.await(id, "expired once it is free", func(x approvals.Ticket) bool { return x.State == approvals.Expired })
	w.requireWhole(id)
}
