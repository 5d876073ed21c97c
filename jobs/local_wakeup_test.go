package jobs_test

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"countersign/approvals"
	"countersign/jobs"
	"countersign/test/jobstest"
)

// onlyWhenTold disables a runner's polling.
func onlyWhenTold(c *jobs.Config) { c.PollEvery, c.SweepEvery = time.Hour, time.Hour }

// River leaves a notification out that would come soon after another.
func TestE2EAJobThatCloselyFollowsAnotherWaitsForNoPoll(t *testing.T) {
	t.Parallel()
	w := setup(t)
	w.Run(onlyWhenTold)
	for range 10 {
		first, second := w.Submit(jobstest.Call{}).ID, w.Submit(jobstest.Call{}).ID
		w.Decide(first, "ana", approvals.Approve)
		w.Decide(second, "ana", approvals.Approve)
		w.AwaitState(first, approvals.Succeeded)
		w.AwaitState(second, approvals.Succeeded)
	}
}

func TestE2EAProcessWhoseWorkersHaveStoppedTellsTheOthersOfItsJobs(t *testing.T) {
	t.Parallel()
	w := setup(t)
	own := w.Runner()
	require.NoError(t, own.Start(t.Context()))
	w.Halt(own)
	elsewhere, err := jobs.NewOutbox()
	require.NoError(t, err)
	w.Run(onlyWhenTold, func(c *jobs.Config) { c.Outbox = elsewhere })
	for range 5 {
		w.AwaitState(w.approved(jobstest.Call{}).ID, approvals.Succeeded)
		w.SQL(`SELECT pg_sleep(0.01)`) // River's own cooldown
	}
}
