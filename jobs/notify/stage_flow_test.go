package notify_test

import (
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"countersign/approvals"
	"countersign/db/dbtest"
	"countersign/slack/emulator"
	"countersign/test/jobstest"
	"countersign/test/settle"
)

func TestE2ESlackMessagesOfATwoStageRequest(t *testing.T) {
	t.Parallel()
	w, space := jobstest.SetupWithClock(t), jobstest.NewWorkspace(t)
	w.Run(w.WithSlack(space.Client()))
	id := w.Submit(jobstest.Call{Behalf: "fay", Plan: func(p *approvals.Plan) {
		p.Stages[0].Need = []approvals.ApproverSet{{From: []string{"ana", "bo"}, Approvals: 1}}
		p.Stages[0].RemindEvery, p.Stages[0].RemindBackoff = 5*time.Minute, 1000
		p.Stages[0].Escalate = []approvals.Tier{{After: 9 * time.Minute, To: []string{"gil"}, Mode: approvals.ModeAdd}}
		p.Stages = append(p.Stages, approvals.Stage{
			Name: "second", Need: []approvals.ApproverSet{{From: []string{"chen", "hal"}, Approvals: 1}}, Denials: 1, Direct: true,
		})
	}}).ID
	card := space.AwaitTitles("Stage 1 of 2")[0]
	require.Contains(t, card.Text, "for @fay")
	w.Await(id, "notified", func(x approvals.Ticket) bool { return x.Version >= 2 })

	w.Ask(id, "bo", "Which customer?")
	for _, user := range []string{"U0DORA", "U0FAY"} {
		asked := space.AwaitDirect(user, "Question about your request")[0]
		require.Contains(t, asked.Text, "@bo asks: \n> Which customer?")
		require.Len(t, asked.Buttons, 1)
		require.Equal(t, "cs.answer", asked.Buttons[0].ActionID)
	}
	// An answered question is no longer posted, so wait for it first.
	space.Await("the question in the thread", func(all []emulator.Message) bool { return len(all) == 2 })
	w.Answer(id, "Number 42")
	for _, user := range []string{"U0DORA", "U0FAY"} {
		said := space.AwaitDirect(user, "Question answered")[0]
		require.Contains(t, said.Text, "Answer: \n> Number 42")
		require.Empty(t, said.Buttons, "nothing is left to answer")
	}
	w.SkipTimers(id, 2) // the reminder, then the escalation
	all := space.Await("the reminder and the escalation", func(all []emulator.Message) bool { return len(all) == 5 })
	require.ElementsMatch(t, []string{"Approval needed", "Question", "Answer", "Reminder 1", "Escalation 1 of 1"}, firstWords(all))
	require.Contains(t, saying(t, all, "asked @dora").Text, "@bo asked @dora and @fay for details")
	require.Contains(t, saying(t, all, "Answer ·").Text, "@bo, your question has an answer from payroll-bot")
	require.Contains(t, saying(t, all, "Reminder 1").Text, "@ana and @bo, please decide")
	require.Contains(t, saying(t, all, "Escalation 1").Text, "@gil, please decide")
	for _, m := range all[1:] {
		require.Equal(t, card.TS, m.ThreadTS)
	}

	require.NotEmpty(t, space.AwaitDirect("U0GIL", "Approval needed")[0].Buttons, "the escalation reaches gil in person")

	w.Decide(id, "ana", approvals.Approve)
	for _, user := range []string{"U0CHEN", "U0HAL"} {
		second := space.AwaitDirect(user, "Approval needed")[0]
		require.Contains(t, second.Text, "Stage 2 of 2")
		require.NotEmpty(t, second.Buttons)
	}
	w.Decide(id, "hal", approvals.Approve)
	w.AwaitTold(id, approvals.Succeeded, approvals.CallbackDelivered)
	for _, user := range []string{"U0CHEN", "U0HAL", "U0GIL"} {
		require.Empty(t, space.AwaitDirect(user, "Succeeded")[0].Buttons)
	}
	told := space.AwaitDirect("U0FAY", "Question answered", "Your request. Succeeded")[1]
	require.Contains(t, told.Text, "Your request, made by payroll-bot under rule ask")
	space.Await("the end on the first card", func(all []emulator.Message) bool { return strings.HasPrefix(all[0].Text, "✅ Succeeded") })
	settle.Wait(w.TB, w.URL)

	require.ElementsMatch(t, []string{"Succeeded", "Question", "Answer", "Reminder 1", "Escalation 1 of 1"}, firstWords(jobstest.Messages(space.Snapshot())))
	require.Equal(t, []string{"Question answered"}, jobstest.Summaries(space.Direct("U0DORA")), "who owns the caller learns of success from it")
	for _, user := range []string{"U0ANA", "U0BO"} {
		require.Empty(t, space.Direct(user), "%s has the channel", user)
	}
	require.Empty(t, space.Snapshot().Warnings)
	w.RequireWhole(id)
}

// firstWords are summaries without what follows the name of a note.
func firstWords(all []emulator.Message) []string {
	out := jobstest.Summaries(all)
	for i := range out {
		out[i], _, _ = strings.Cut(out[i], ". ")
	}
	return out
}

func directly(p *approvals.Plan) { p.Stages[0].Channel, p.Stages[0].Direct = "", true }

func TestE2EApproversGetDirectMessagesWithoutAChannel(t *testing.T) {
	t.Parallel()
	w, space := jobstest.SetupWithClock(t), jobstest.NewWorkspace(t)
	w.Run(w.WithSlack(space.Client()))
	id := w.Submit(jobstest.Call{Plan: func(p *approvals.Plan) {
		directly(p)
		p.Stages[0].Need[0].Approvals = 2
		p.Stages[0].RemindEvery, p.Stages[0].RemindBackoff = 3*time.Minute, 1000
	}}).ID
	handles := map[string]bool{}
	for _, user := range []string{"U0ANA", "U0BO", "U0CHEN"} {
		card := space.AwaitDirect(user, "Approval needed")[0]
		handles[card.Buttons[0].Value] = true
		require.NotEmpty(t, space.Notifications(user))
	}
	require.Len(t, handles, 3, "each has a handle of their own")
	w.Decide(id, "ana", approvals.Approve)
	settle.Wait(w.TB, w.URL)
	w.SkipTo(w.Ticket(id).WakeAt)
	for _, user := range []string{"U0BO", "U0CHEN"} {
		said := space.AwaitDirect(user, "Approval needed", "Reminder 1")
		dbtest.Eventually(t, "every copy to follow", func() bool {
			return strings.Contains(space.Direct(user)[0].Text, ": @ana (")
		})
		require.Equal(t, said[0].TS, said[1].ThreadTS)
	}
	settle.Wait(w.TB, w.URL)
	require.Len(t, space.Direct("U0ANA"), 1, "who has decided is not reminded")
	w.Decide(id, "bo", approvals.Approve)
	w.AwaitTold(id, approvals.Succeeded, approvals.CallbackDelivered)
	for user, n := range map[string]int{"U0ANA": 1, "U0BO": 2, "U0CHEN": 2} {
		dbtest.Eventually(t, user+" sees the end", func() bool { return strings.HasPrefix(space.Direct(user)[0].Text, "✅ Succeeded") })
		require.Len(t, space.Direct(user), n)
	}
	require.Empty(t, jobstest.Messages(space.Snapshot()), "and nothing in any channel")
	w.RequireWhole(id)
}

func TestE2EEscalationSendsDirectMessagesIfTheStageDid(t *testing.T) {
	t.Parallel()
	w, space := jobstest.SetupWithClock(t), jobstest.NewWorkspace(t)
	w.Run(w.WithSlack(space.Client()))
	id := w.Submit(jobstest.Call{Plan: func(p *approvals.Plan) {
		directly(p)
		p.Stages[0].Need = []approvals.ApproverSet{{From: []string{"ana"}, Approvals: 1}}
		p.Stages[0].Escalate = []approvals.Tier{{After: 2 * time.Minute, To: []string{"gil"}, Mode: approvals.ModeReplace}}
	}}).ID
	space.AwaitDirect("U0ANA", "Approval needed")
	require.Empty(t, space.Direct("U0GIL"))
	settle.Wait(w.TB, w.URL)
	w.SkipTo(w.Ticket(id).WakeAt)
	card := space.AwaitDirect("U0GIL", "Approval needed")[0]
	require.NotEmpty(t, card.Buttons)
	settle.Wait(w.TB, w.URL)
	require.Len(t, space.Direct("U0ANA"), 1, "who is not asked any more is not called")
	w.Decide(id, "gil", approvals.Deny)
	w.AwaitTold(id, approvals.Denied, approvals.CallbackDelivered)
	w.RequireWhole(id)
}

func TestE2ERemindersMissedInASlackOutageAreSkipped(t *testing.T) {
	t.Parallel()
	w, space := jobstest.Setup(t), jobstest.NewWorkspace(t)
	space.SetOutage(true)
	w.Run(w.WithSlack(space.Client()))
	open := w.Submit(jobstest.Call{Plan: func(p *approvals.Plan) {
		p.Stages[0].RemindEvery, p.Stages[0].RemindBackoff = time.Second, 1000
		p.Stages[0].Escalate = []approvals.Tier{{After: 2 * time.Second, To: []string{"gil"}, Mode: approvals.ModeAdd}}
	}}).ID
	gone := w.Submit(jobstest.Call{}).ID
	w.Decide(gone, "bo", approvals.Deny)
	w.Await(open, "escalated", func(approvals.Ticket) bool { return jobstest.Count(w.Events(open), approvals.EventEscalated) == 1 })
	dbtest.Eventually(t, "the notes are written down", func() bool { return w.Number(`SELECT count(*) FROM slack_outbox WHERE kind = 'note'`) == 2 })
	space.SetOutage(false)
	space.Await("a card that calls whoever the escalation asked", func(all []emulator.Message) bool {
		return len(all) == 2 && strings.Contains(all[0].Text+all[1].Text, "@gil")
	})
	settle.Wait(w.TB, w.URL)
	require.Len(t, jobstest.Messages(space.Snapshot()), 2, "one card for each ticket, and no stale reminders")
	w.RequireWhole(open)
}
