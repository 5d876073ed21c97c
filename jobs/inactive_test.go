package jobs_test

import (
	"context"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"countersign/approvals"
	"countersign/db/dbtest"
	"countersign/jobs"
	"countersign/jobs/directory"
	"countersign/jobs/notify"
	"countersign/slack/emulator"
	"countersign/test/jobstest"
)

// informed starts a runner that takes its people from Slack.
func (w *world) informed(space jobstest.Workspace) *directory.Source {
	w.TB.Helper()
	client := space.Client()
	var runner *jobs.Runner
	var started sync.WaitGroup
	started.Add(1)
	people, err := directory.New(directory.Config{
		Store: w.Store, Client: client, Policy: w.Config.Load, Now: jobstest.WallClock, Logger: jobstest.Quiet(), Every: 100 * time.Millisecond,
		Changed: func() {
			started.Wait()
			runner.PolicyChanged()
		},
	})
	require.NoError(w.TB, err)
	require.NoError(w.TB, people.Load(w.TB.Context()))
	runner = w.Runner(func(c *jobs.Config) { c.Policy = people.Policy },
		w.WithSlack(client, func(c *notify.PlannerConfig) { c.Policy = people.Policy }))
	started.Done()
	require.NoError(w.TB, runner.Start(w.TB.Context()))
	ctx, cancel := context.WithCancel(context.WithoutCancel(w.TB.Context()))
	var running sync.WaitGroup
	running.Go(func() { people.Run(ctx) })
	w.TB.Cleanup(func() {
		cancel()
		running.Wait()
		people.Wait()
		w.Halt(runner)
	})
	return people
}

func TestE2EDeactivatedApproverStallsTheTicketAndNotifies(t *testing.T) {
	t.Parallel()
	w, space := setup(t, func(s *jobstest.Shape) { s.Need = "{from: [ana, bo], approvals: 2}" }), jobstest.NewWorkspace(t)
	people := w.informed(space)
	id := w.Submit(jobstest.Call{}).ID
	card := space.AwaitTitles("Approval needed")[0]
	require.Contains(t, card.Text, "@bo")
	space.Leaves(people, "U0BO")
	stalled := w.Await(id, "stalled", func(x approvals.Ticket) bool { return x.Stalled != nil })
	require.Equal(t, approvals.Pending, stalled.State)
	all := space.Await("the stall, said aloud", func(all []emulator.Message) bool { return len(all) == 2 })
	require.Contains(t, all[1].Text, "Too few eligible approvers remain")
	require.Equal(t, []any{card.TS, true}, []any{all[1].ThreadTS, all[1].Broadcast})
	dbtest.Eventually(t, "the caller hears of it", func() bool {
		for _, c := range w.callbacks(id) {
			if c.Type == string(approvals.EventStalled) {
				return true
			}
		}
		return false
	})

	// A reactivated user counts again.
	require.True(t, space.UpdateUser("U0BO", func(u *emulator.User) { u.Deleted = false }))
	people.UserChanged(t.Context(), "U0BO")
	w.Await(id, "not stalled any more", func(x approvals.Ticket) bool { return x.Stalled == nil })
	w.RequireWhole(id)
}

func TestE2ETheNextTierFiresAtOnceWhenAnApproverIsDeactivatedInSlack(t *testing.T) {
	t.Parallel()
	w, space := setup(t, func(s *jobstest.Shape) {
		s.Need = "{from: [ana, bo], approvals: 2}"
		s.Stage = ", escalate: [{after: 5h, to: [gil], mode: add}]"
	}), jobstest.NewWorkspace(t)
	people := w.informed(space)
	id := w.Submit(jobstest.Call{}).ID
	space.AwaitTitles("Approval needed")
	space.Leaves(people, "U0BO")
	all := space.Await("the escalation", func(all []emulator.Message) bool { return len(all) == 2 })
	require.Contains(t, all[1].Text, "Out of reach")
	require.Contains(t, all[1].Text, "@gil, please decide")
	require.False(t, strings.Contains(all[1].Text, "@bo"), all[1].Text)
	w.Decide(id, "ana", approvals.Approve)
	w.Decide(id, "gil", approvals.Approve)
	w.AwaitTold(id, approvals.Succeeded, approvals.CallbackDelivered)
	w.RequireWhole(id)
}
