package jobs_test

import (
	"net/http"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"countersign/approvals"
	"countersign/db/dbtest"
	"countersign/jobs"
	"countersign/test/jobstest"
)

// TestE2EJobsOfTheNextReleaseAreLeftToIt: while processes are replaced the old ones see jobs of kinds that they do
// not know, and one of them leads. River would discard those that run, or seem to.
func TestE2EJobsOfTheNextReleaseAreLeftToIt(t *testing.T) {
	t.Parallel()
	w := setup(t)
	require.NoError(t, w.Store.Heartbeat(t.Context(), "next"))
	insert := func(kind, state, worker, age string) {
		w.SQL(`INSERT INTO river_job (kind, queue, state, args, max_attempts, attempt, attempted_by, attempted_at)
			VALUES ($1, 'execute', $2::text::river_job_state, '{}', 5, 1, ARRAY[$3], now() - $4::text::interval)`, kind, state, worker, age)
	}
	insert("waits", "available", "next", "1 hour")
	insert("runs", "running", "next", "1 hour")
	insert("lost", "running", "dead", "1 hour")
	insert("notify", "running", "next", "200 years") // by which it is seen that River has looked at those that seem stuck
	state := func(kind string) int {
		return w.Number(`SELECT array_position(ARRAY['available', 'running', 'retryable', 'discarded'], state::text) FROM river_job WHERE kind = $1 AND args = '{}'`, kind)
	}
	w.Run(func(c *jobs.Config) { c.SweepEvery = time.Hour })
	dbtest.Eventually(t, "it leads, and has looked", func() bool {
		return w.Number(`SELECT count(*) FROM river_job WHERE kind = 'notify' AND args = '{}' AND errors[1]->>'error' LIKE 'Stuck job%'`) == 1
	})
	require.Equal(t, []int{1, 2, 2}, []int{state("waits"), state("runs"), state("lost")})

	w.Run() // one that sweeps
	dbtest.Eventually(t, "what a dead process had begun waits for one that can do it", func() bool { return state("lost") == 1 })
	id := w.Submit(jobstest.Call{Method: http.MethodGet}).ID
	w.AwaitTold(id, approvals.Succeeded, approvals.CallbackDelivered)
	require.Equal(t, []int{1, 2, 1}, []int{state("waits"), state("runs"), state("lost")})
}
