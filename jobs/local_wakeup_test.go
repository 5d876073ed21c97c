package jobs_test

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"countersign/approvals"
	"countersign/jobs"
)

// onlyWhenTold disables a runner's polling.
func onlyWhenTold(c *jobs.Config) { c.PollEvery, c.SweepEvery = time.Hour, time.Hour }

// River leaves a notification out that would come soon after another.
func TestE2EAJobThatCloselyFollowsAnotherWaitsForNoPoll(t *testing.T) {
	t.Parallel()
	w := setup(t)
	w.run(onlyWhenTold)
	for range 10 {
		first, second := w.submit(call{}).ID, w.submit(call{}).ID
		w.decide(first, "ana", approvals.Approve)
		w.decide(second, "ana", approvals.Approve)
		w.awaitState(first, approvals.Succeeded)
		w.awaitState(second, approvals.Succeeded)
	}
}

func TestE2EAProcessWhoseWorkersHaveStoppedTellsTheOthersOfItsJobs(t *testing.T) {
	t.Parallel()
	w := setup(t)
	own := w.runner()
	require.NoError(t, own.Start(t.Context()))
	w.halt(own)
	elsewhere, err := jobs.NewOutbox()
	require.NoError(t, err)
	w.run(onlyWhenTold, func(c *jobs.Config) { c.Outbox = elsewhere })
	for range 5 {
		w.awaitState(w.approved(call{}).ID, approvals.Succeeded)
		w.sql(`SELECT pg_sleep(0.01)`) // River's own cooldown
	}
}
