package jobs_test

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"countersign/approvals"
	"countersign/db/dbtest"
	"countersign/jobs"
	"countersign/test/jobstest"
)

// The sweep is off, and a job that is inserted as due needs no scheduler of River's. So only the timer scheduler fires them.
func TestE2ETimersFireWithoutRiversSchedulerOrTheSweep(t *testing.T) {
	t.Parallel()
	w := setup(t)
	w.Run(func(c *jobs.Config) { c.SweepEvery = time.Hour })
	const tickets = 20
	ids := make([]string, 0, tickets)
	for range tickets {
		ids = append(ids, w.Submit(jobstest.Call{Plan: func(p *approvals.Plan) { p.ExpiresIn = 700 * time.Millisecond }}).ID)
	}
	for _, id := range ids {
		w.AwaitState(id, approvals.Expired)
	}
	require.Equal(t, tickets, w.Number(`SELECT count(DISTINCT args) FROM river_job WHERE kind = 'expire' AND scheduled_at = created_at`))
}

// The test locks the ticket, so its timer stays due while the scheduler polls.
func TestE2EADueTimerIsOneJobHoweverOftenItIsFound(t *testing.T) {
	t.Parallel()
	w := setup(t)
	id := w.Submit(jobstest.Call{Plan: func(p *approvals.Plan) { p.ExpiresIn = 50 * time.Millisecond }}).ID
	own := dbtest.PoolOf(t, w.URL) // jobs that wait for the lock may use up the service's connections
	timers := func() (n int) {
		require.NoError(t, own.QueryRow(t.Context(), `SELECT count(*) FROM river_job WHERE kind = 'expire'`).Scan(&n))
		return n
	}
	tx := dbtest.Hold(t, w.Pool, `SELECT 1 FROM tickets WHERE id = $1 FOR UPDATE`, id)

	w.Run(func(c *jobs.Config) { c.AlarmEvery = 5 * time.Millisecond })
	dbtest.Eventually(t, "the timer has become a job", func() bool { return timers() > 0 })
	for range 40 { // each query waits for two polls
		_, err := own.Exec(t.Context(), `SELECT pg_sleep(0.01)`)
		require.NoError(t, err)
		require.Equal(t, 1, timers())
	}
	require.NoError(t, tx.Rollback(t.Context()))
	w.Await(id, "expired once it is free", func(x approvals.Ticket) bool { return x.State == approvals.Expired })
	w.RequireWhole(id)
}
