package notify_test

import (
	"context"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"countersign/approvals"
	"countersign/db/dbtest"
	"countersign/jobs"
	"countersign/jobs/notify"
	"countersign/slack/emulator"
	"countersign/test/jobstest"
	"countersign/test/settle"
)

func TestE2ECardIsPostedAndFollowsTheTicketToItsEnd(t *testing.T) {
	t.Parallel()
	w, space := jobstest.Setup(t), jobstest.NewWorkspace(t)
	w.Run(w.WithSlack(space.Client()))
	id := w.Submit(jobstest.Call{}).ID
	card := space.AwaitTitles("Approval needed")[0]
	require.NotEmpty(t, card.Buttons)
	require.NotEmpty(t, card.ClientMsgID)
	noted := w.Await(id, "notified", func(x approvals.Ticket) bool { return x.Version >= 2 })
	require.Equal(t, approvals.Pending, noted.State)

	w.Decide(id, "ana", approvals.Approve)
	w.AwaitTold(id, approvals.Succeeded, approvals.CallbackDelivered)
	card = space.AwaitTitles("Succeeded")[0]
	require.Empty(t, card.Buttons, "nothing is left to press")
	require.NotContains(t, card.Text, "Callback", "only a callback that fails gets a line")
	w.RequireEvents(id, approvals.EventCreated, approvals.EventNotified, approvals.EventDecided, approvals.EventApproved,
		approvals.EventExecuting, approvals.EventSucceeded, approvals.EventCallbackDelivered)
	require.Empty(t, space.Snapshot().Warnings)
}

// continued is in the line with which the card of an earlier stage ends.
const continued = "The card of a later stage has the outcome"

func TestE2EEveryStageHasACardOfItsOwn(t *testing.T) {
	t.Parallel()
	w, space := jobstest.Setup(t), jobstest.NewWorkspace(t)
	w.Run(w.WithSlack(space.Client()))
	id := w.Submit(jobstest.Call{Plan: twoStages}).ID
	space.AwaitTitles("Stage 1 of 2")
	w.Decide(id, "ana", approvals.Approve)
	space.AwaitTitles("Stage 1 complete", "Stage 2 of 2")
	w.Decide(id, "bo", approvals.Approve)
	space.AwaitTitles(continued, "Succeeded")
	require.Equal(t, 2, jobstest.Count(w.RequireWhole(id), approvals.EventNotified))
}

func twoStages(p *approvals.Plan) { p.Stages = append(p.Stages[:1:1], p.Stages[0]) }

func TestE2ERemindersAndEscalationsGoToTheThread(t *testing.T) {
	t.Parallel()
	w, space := jobstest.SetupWithClock(t), jobstest.NewWorkspace(t)
	w.Run(w.WithSlack(space.Client()))
	id := w.Submit(jobstest.Call{Plan: func(p *approvals.Plan) {
		p.Stages[0].RemindEvery = 2 * time.Minute
		p.Stages[0].Escalate = []approvals.Tier{{After: 3 * time.Minute, To: []string{"chen"}, Mode: approvals.ModeAdd}}
	}}).ID
	w.SkipTimers(id, 2)
	all := space.Await("a reminder and an escalation", func(all []emulator.Message) bool {
		var reminded, escalated bool
		for _, m := range all {
			reminded = reminded || strings.Contains(m.Text, "Reminder")
			escalated = escalated || strings.Contains(m.Text, "Escalation 1")
		}
		return reminded && escalated
	})
	for _, m := range all[1:] {
		require.Equal(t, all[0].TS, m.ThreadTS)
		require.Equal(t, strings.Contains(m.Text, "Escalation"), m.Broadcast)
	}
	w.Decide(id, "bo", approvals.Deny)
	w.AwaitState(id, approvals.Denied)
	w.RequireWhole(id)
}

func TestSecondNotificationPostsNoSecondCard(t *testing.T) {
	t.Parallel()
	w, space := jobstest.Setup(t), jobstest.NewWorkspace(t)
	w.Run(w.WithSlack(space.Client()))
	id := w.Submit(jobstest.Call{}).ID
	space.AwaitTitles("Approval needed")
	w.Await(id, "notified", func(x approvals.Ticket) bool { return x.Version == 2 })
	w.Enqueue(approvals.Notify{TicketID: id, Seq: 1}, approvals.Notify{TicketID: id, Seq: 1}, approvals.Notify{TicketID: id, Seq: 77})
	settle.Wait(w.TB, w.URL)
	require.Len(t, jobstest.Messages(space.Snapshot()), 1)
	w.RequireEvents(id, approvals.EventCreated, approvals.EventNotified)
}

func TestE2EDecidedTicketGetsItsCardClosed(t *testing.T) {
	t.Parallel()
	w, space := jobstest.Setup(t), jobstest.NewWorkspace(t)
	id := w.Submit(jobstest.Call{}).ID
	w.Decide(id, "bo", approvals.Deny)
	w.Run(w.WithSlack(space.Client()))
	w.AwaitTold(id, approvals.Denied, approvals.CallbackDelivered)
	settle.Wait(w.TB, w.URL)
	require.Empty(t, space.AwaitTitles("Denied")[0].Buttons)
}

func TestCardFromACrashedPostIsUpdated(t *testing.T) {
	t.Parallel()
	w, space := jobstest.Setup(t), jobstest.NewWorkspace(t)
	w.Run(w.WithSlack(space.Client()))
	id := w.Submit(jobstest.Call{}).ID
	space.AwaitTitles("Approval needed")
	settle.Wait(w.TB, w.URL)
	before := jobstest.Messages(space.Snapshot())[0].Revision
	w.SQL(`UPDATE cards SET shown = 0 WHERE ticket_id = $1`, id) // as if it had died before it could look again
	w.Enqueue(approvals.UpdateCard{TicketID: id})
	space.Await("another revision", func(all []emulator.Message) bool { return all[0].Revision > before })
	require.Len(t, jobstest.Messages(space.Snapshot()), 1)
}

func TestE2ENewerOfTwoRacingUpdatesWins(t *testing.T) {
	t.Parallel()
	w, space := jobstest.Setup(t), jobstest.NewWorkspace(t)
	w.Run(w.WithSlack(space.Client()))
	id := w.Submit(jobstest.Call{Plan: twoStages, Quiet: true}).ID
	space.AwaitTitles("Stage 1 of 2")
	settle.Wait(w.TB, w.URL)
	// The update after the first decision is held up until the one after the last is done.
	space.AddFault(emulator.Fault{Method: "chat.update", Kind: emulator.Slow, DelayMS: 1500})
	w.Decide(id, "ana", approvals.Approve)
	ctx, cancel := context.WithTimeout(t.Context(), jobstest.Patience)
	defer cancel()
	require.NoError(t, space.Wait(ctx, func(s emulator.Snapshot) bool { return len(s.Faults) == 0 }), "the old update is on its way")
	w.Decide(id, "bo", approvals.Deny)
	space.Await("the newer update", func(all []emulator.Message) bool { return strings.Contains(all[0].Text, continued) })
	settle.Wait(w.TB, w.URL)
	require.Contains(t, jobstest.Messages(space.Snapshot())[0].Text, continued, "the older update came last and must not stay")
}

func TestE2EUneditableCardGetsItsOutcomeInTheThread(t *testing.T) {
	t.Parallel()
	w, space := jobstest.Setup(t), jobstest.NewWorkspace(t)
	w.Run(w.WithSlack(space.Client()))
	id := w.Submit(jobstest.Call{Plan: twoStages, Quiet: true}).ID
	space.AwaitTitles("Stage 1 of 2")
	w.Decide(id, "ana", approvals.Approve)
	space.AwaitTitles("Stage 1 complete", "Stage 2 of 2")
	settle.Wait(w.TB, w.URL)
	space.AddFault(emulator.Fault{Method: "chat.update", Kind: emulator.ErrorReply, Error: "message_not_found"})
	w.Decide(id, "bo", approvals.Deny)
	ended := func(m emulator.Message) bool {
		return strings.Contains(m.Text, "Denied") || strings.Contains(m.Text, continued)
	}
	all := space.Await("the end on one card, and below the other", func(all []emulator.Message) bool {
		return len(all) == 3 && ended(all[2]) && ended(all[0]) != ended(all[1])
	})
	require.Contains(t, all[1].Text+all[2].Text, "Denied")
	stuck := all[0]
	if ended(stuck) {
		stuck = all[1]
	}
	require.Equal(t, stuck.TS, all[2].ThreadTS)
	require.Empty(t, all[2].Buttons)
	settle.Wait(w.TB, w.URL)
	require.Len(t, jobstest.Messages(space.Snapshot()), 3, "and once")
}

func TestE2ECardIsPostedWhenSlackIsBack(t *testing.T) {
	t.Parallel()
	w, space := jobstest.Setup(t), jobstest.NewWorkspace(t)
	space.SetOutage(true)
	w.Run(w.WithSlack(space.Client()))
	id := w.Submit(jobstest.Call{}).ID
	dbtest.Eventually(t, "the first try fails", func() bool {
		return w.Number(`SELECT count(*) FROM slack_outbox WHERE attempts > 0 AND state IN ('queued', 'unknown')`) == 1
	})
	space.SetOutage(false)
	space.AwaitTitles("Approval needed")
	w.Decide(id, "ana", approvals.Approve)
	w.AwaitTold(id, approvals.Succeeded, approvals.CallbackDelivered)
	w.RequireWhole(id)
}

func TestE2EUndeliverableCardIsRetriedAtTheNextEvent(t *testing.T) {
	t.Parallel()
	w, space := jobstest.Setup(t), jobstest.NewWorkspace(t)
	// Neither in the channel nor to ana, bo and chen.
	space.AddFault(emulator.Fault{Method: "chat.postMessage", Kind: emulator.ErrorReply, Error: "not_in_channel", Times: 4})
	w.Run(w.WithSlack(space.Client()))
	id := w.Submit(jobstest.Call{Plan: func(p *approvals.Plan) { p.Stages[0].RemindEvery = 2 * time.Second }}).ID
	all := space.Await("the card", func(all []emulator.Message) bool { return len(all) > 0 })
	require.Contains(t, all[0].Text, "Approval needed")
	require.Empty(t, all[0].ThreadTS)
	w.Await(id, "notified", func(approvals.Ticket) bool { return jobstest.Count(w.Events(id), approvals.EventNotified) == 1 })
	w.Decide(id, "ana", approvals.Approve)
	w.AwaitTold(id, approvals.Succeeded, approvals.CallbackDelivered)
	w.RequireWhole(id)
}

func TestE2ESlackRateLimitIsRespectedAndCardsShareOneTicket(t *testing.T) {
	t.Parallel()
	w, space := jobstest.Setup(t), jobstest.NewWorkspace(t)
	space.AddFault(emulator.Fault{Method: "chat.postMessage", Kind: emulator.RateLimited, RetryAfter: 1})
	space.AddFault(emulator.Fault{Method: "chat.postMessage", Kind: emulator.CommitThenDrop})
	w.Run(w.WithSlack(space.Client()))
	id := w.Submit(jobstest.Call{}).ID
	// Without the scope to read messages, a post whose response was lost cannot be found. Such a card could not be
	// updated, so it is posted again.
	all := space.AwaitTitles("Approval needed", "Approval needed")
	first, second := all[0].Buttons[0], all[1].Buttons[0]
	require.Equal(t, first.Value, second.Value, "both copies carry the same handle")
	w.Await(id, "notified once", func(approvals.Ticket) bool { return jobstest.Count(w.Events(id), approvals.EventNotified) == 1 })
	cards, err := dbtest.Cards(t.Context(), w.Store, id)
	require.NoError(t, err)
	require.Len(t, cards, 1)
}

func TestE2EOpenCardLearnsThatAnAllowedCallSentTheSame(t *testing.T) {
	t.Parallel()
	w, space := jobstest.Setup(t), jobstest.NewWorkspace(t)
	w.Run(w.WithSlack(space.Client()))
	w.Submit(jobstest.Call{Method: "POST", Body: `{"charge":7,"amount":5}`})
	space.AwaitTitles("Approval needed")
	w.Reload(func(s *jobstest.Shape) { s.Swap = []string{"methods: [GET]", "methods: [POST]"} })
	w.Submit(jobstest.Call{Method: "POST", Body: `{"amount": 5, "charge": 7}`})
	space.AwaitTitles("The same call")
}

func TestWaitingTicketGetsItsCardWhenSlackIsAdded(t *testing.T) {
	t.Parallel()
	w, space := jobstest.Setup(t), jobstest.NewWorkspace(t)
	id := w.Submit(jobstest.Call{}).ID
	w.SQL(`DELETE FROM river_job`) // a process without Slack inserts no notify job
	var planner *notify.Planner
	later := func(c *notify.PlannerConfig) {
		c.Now = func() time.Time { return jobstest.WallClock().Add(time.Minute) }
	}
	w.Run(w.WithSlack(space.Client(), later), func(c *jobs.Config) { planner, _ = c.Notifier.(*notify.Planner) })
	require.NotEmpty(t, space.AwaitTitles("Approval needed")[0].Buttons)

	require.NoError(t, planner.PlanMissingCards(t.Context(), []approvals.Ticket{w.Ticket(id)}))
	require.Equal(t, 1, w.Number(`SELECT count(*) FROM slack_outbox WHERE ticket_id = $1`, id), "a later pass adds nothing")
}
