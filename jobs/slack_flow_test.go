package jobs_test

import (
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"countersign/approvals"
	"countersign/db/dbtest"
	"countersign/internal/testtools/settle"
	"countersign/slack/emulator"
)

// summaries returns the notification texts of a conversation's messages, oldest first.
func summaries(all []emulator.Message) []string {
	out := make([]string, 0, len(all))
	for _, m := range all {
		said, _, _ := strings.Cut(m.Summary, ": ")
		said, _, _ = strings.Cut(said, ". Approval needed")
		out = append(out, said)
	}
	return out
}

// direct returns a user's direct messages.
func (s workspace) direct(user string) []emulator.Message { return s.Messages(s.DM(user)) }

// awaitDirect waits until a user has exactly these direct messages.
func (s workspace) awaitDirect(user string, want ...string) []emulator.Message {
	s.tb.Helper()
	dbtest.Eventually(s.tb, user+" reads "+strings.Join(want, ", "), func() bool {
		got := summaries(s.direct(user))
		if len(got) != len(want) {
			return false
		}
		for i := range got {
			if !strings.Contains(got[i], want[i]) {
				return false
			}
		}
		return true
	})
	return s.direct(user)
}

func TestE2ESlackMessagesOfATwoStageRequest(t *testing.T) {
	t.Parallel()
	w, space := setupWithClock(t), newWorkspace(t)
	w.run(w.withSlack(space.client()))
	id := w.submit(call{behalf: "fay", plan: func(p *approvals.Plan) {
		p.Stages[0].Need = []approvals.ApproverSet{{From: []string{"ana", "bo"}, Approvals: 1}}
		p.Stages[0].RemindEvery, p.Stages[0].RemindBackoff = 5*time.Minute, 1000
		p.Stages[0].Escalate = []approvals.Tier{{After: 9 * time.Minute, To: []string{"gil"}, Mode: approvals.ModeAdd}}
		p.Stages = append(p.Stages, approvals.Stage{
			Name: "second", Need: []approvals.ApproverSet{{From: []string{"chen", "hal"}, Approvals: 1}}, Denials: 1, Direct: true,
		})
	}}).ID
	card := space.awaitTitles("Stage 1 of 2")[0]
	require.Contains(t, card.Text, "for @fay")
	w.await(id, "notified", func(x approvals.Ticket) bool { return x.Version >= 2 })

	w.ask(id, "bo", "Which customer?")
	for _, user := range []string{"U0DORA", "U0FAY"} {
		asked := space.awaitDirect(user, "Question about your request")[0]
		require.Contains(t, asked.Text, "@bo asks: \n> Which customer?")
		require.Len(t, asked.Buttons, 1)
		require.Equal(t, "cs.answer", asked.Buttons[0].ActionID)
	}
	// An answered question is no longer posted, so wait for it first.
	space.await("the question in the thread", func(all []emulator.Message) bool { return len(all) == 2 })
	w.answer(id, "Number 42")
	for _, user := range []string{"U0DORA", "U0FAY"} {
		said := space.awaitDirect(user, "Question answered")[0]
		require.Contains(t, said.Text, "Answer: \n> Number 42")
		require.Empty(t, said.Buttons, "nothing is left to answer")
	}
	w.skipTimers(id, 2) // the reminder, then the escalation
	all := space.await("the reminder and the escalation", func(all []emulator.Message) bool { return len(all) == 5 })
	require.ElementsMatch(t, []string{"Approval needed", "Question", "Answer", "Reminder 1", "Escalation 1 of 1"}, firstWords(all))
	require.Contains(t, saying(t, all, "asked @dora").Text, "@bo asked @dora and @fay for details")
	require.Contains(t, saying(t, all, "Answer ·").Text, "@bo, your question has an answer from payroll-bot")
	require.Contains(t, saying(t, all, "Reminder 1").Text, "@ana and @bo, please decide")
	require.Contains(t, saying(t, all, "Escalation 1").Text, "@gil, please decide")
	for _, m := range all[1:] {
		require.Equal(t, card.TS, m.ThreadTS)
	}

	require.NotEmpty(t, space.awaitDirect("U0GIL", "Approval needed")[0].Buttons, "the escalation reaches gil in person")

	w.decide(id, "ana", approvals.Approve)
	for _, user := range []string{"U0CHEN", "U0HAL"} {
		second := space.awaitDirect(user, "Approval needed")[0]
		require.Contains(t, second.Text, "Stage 2 of 2")
		require.NotEmpty(t, second.Buttons)
	}
	w.decide(id, "hal", approvals.Approve)
	w.awaitTold(id, approvals.Succeeded, approvals.CallbackDelivered)
	for _, user := range []string{"U0CHEN", "U0HAL", "U0GIL"} {
		require.Empty(t, space.awaitDirect(user, "Succeeded")[0].Buttons)
	}
	told := space.awaitDirect("U0FAY", "Question answered", "Your request. Succeeded")[1]
	require.Contains(t, told.Text, "Your request, made by payroll-bot under rule ask")
	space.await("the end on the first card", func(all []emulator.Message) bool { return strings.HasPrefix(all[0].Text, "Succeeded") })
	settle.Wait(w.tb, w.url)

	require.ElementsMatch(t, []string{"Succeeded", "Question", "Answer", "Reminder 1", "Escalation 1 of 1"}, firstWords(messages(space.Snapshot())))
	require.Equal(t, []string{"Question answered"}, summaries(space.direct("U0DORA")), "who owns the caller learns of success from it")
	for _, user := range []string{"U0ANA", "U0BO"} {
		require.Empty(t, space.direct(user), "%s has the channel", user)
	}
	require.Empty(t, space.Snapshot().Warnings)
	w.requireWhole(id)
}

// firstWords are summaries without what follows the name of a note.
func firstWords(all []emulator.Message) []string {
	out := summaries(all)
	for i := range out {
		out[i], _, _ = strings.Cut(out[i], ". ")
	}
	return out
}

func directly(p *approvals.Plan) { p.Stages[0].Channel, p.Stages[0].Direct = "", true }

func TestE2EApproversGetDirectMessagesWithoutAChannel(t *testing.T) {
	t.Parallel()
	w, space := setupWithClock(t), newWorkspace(t)
	w.run(w.withSlack(space.client()))
	id := w.submit(call{plan: func(p *approvals.Plan) {
		directly(p)
		p.Stages[0].Need[0].Approvals = 2
		p.Stages[0].RemindEvery, p.Stages[0].RemindBackoff = 3*time.Minute, 1000
	}}).ID
	handles := map[string]bool{}
	for _, user := range []string{"U0ANA", "U0BO", "U0CHEN"} {
		card := space.awaitDirect(user, "Approval needed")[0]
		handles[card.Buttons[0].Value] = true
		require.NotEmpty(t, space.Notifications(user))
	}
	require.Len(t, handles, 3, "each has a handle of their own")
	w.decide(id, "ana", approvals.Approve)
	settle.Wait(w.tb, w.url)
	w.skipTo(w.ticket(id).WakeAt)
	for _, user := range []string{"U0BO", "U0CHEN"} {
		said := space.awaitDirect(user, "Approval needed", "Reminder 1")
		dbtest.Eventually(t, "every copy to follow", func() bool {
			return strings.Contains(space.direct(user)[0].Text, ": @ana (")
		})
		require.Equal(t, said[0].TS, said[1].ThreadTS)
	}
	settle.Wait(w.tb, w.url)
	require.Len(t, space.direct("U0ANA"), 1, "who has decided is not reminded")
	w.decide(id, "bo", approvals.Approve)
	w.awaitTold(id, approvals.Succeeded, approvals.CallbackDelivered)
	for user, n := range map[string]int{"U0ANA": 1, "U0BO": 2, "U0CHEN": 2} {
		dbtest.Eventually(t, user+" sees the end", func() bool { return strings.HasPrefix(space.direct(user)[0].Text, "Succeeded") })
		require.Len(t, space.direct(user), n)
	}
	require.Empty(t, messages(space.Snapshot()), "and nothing in any channel")
	w.requireWhole(id)
}

func TestE2EEscalationSendsDirectMessagesIfTheStageDid(t *testing.T) {
	t.Parallel()
	w, space := setupWithClock(t), newWorkspace(t)
	w.run(w.withSlack(space.client()))
	id := w.submit(call{plan: func(p *approvals.Plan) {
		directly(p)
		p.Stages[0].Need = []approvals.ApproverSet{{From: []string{"ana"}, Approvals: 1}}
		p.Stages[0].Escalate = []approvals.Tier{{After: 2 * time.Minute, To: []string{"gil"}, Mode: approvals.ModeReplace}}
	}}).ID
	space.awaitDirect("U0ANA", "Approval needed")
	require.Empty(t, space.direct("U0GIL"))
	settle.Wait(w.tb, w.url)
	w.skipTo(w.ticket(id).WakeAt)
	card := space.awaitDirect("U0GIL", "Approval needed")[0]
	require.NotEmpty(t, card.Buttons)
	settle.Wait(w.tb, w.url)
	require.Len(t, space.direct("U0ANA"), 1, "who is not asked any more is not called")
	w.decide(id, "gil", approvals.Deny)
	w.awaitTold(id, approvals.Denied, approvals.CallbackDelivered)
	w.requireWhole(id)
}

func TestE2ERemindersMissedInASlackOutageAreSkipped(t *testing.T) {
	t.Parallel()
	w, space := setup(t), newWorkspace(t)
	space.SetOutage(true)
	w.run(w.withSlack(space.client()))
	open := w.submit(call{plan: func(p *approvals.Plan) {
		p.Stages[0].RemindEvery, p.Stages[0].RemindBackoff = time.Second, 1000
		p.Stages[0].Escalate = []approvals.Tier{{After: 2 * time.Second, To: []string{"gil"}, Mode: approvals.ModeAdd}}
	}}).ID
	gone := w.submit(call{}).ID
	w.decide(gone, "bo", approvals.Deny)
	w.await(open, "escalated", func(approvals.Ticket) bool { return count(w.events(open), approvals.EventEscalated) == 1 })
	dbtest.Eventually(t, "the notes are written down", func() bool { return w.number(`SELECT count(*) FROM slack_outbox WHERE kind = 'note'`) == 2 })
	space.SetOutage(false)
	space.await("a card that calls whoever the escalation asked", func(all []emulator.Message) bool {
		return len(all) == 2 && strings.Contains(all[0].Text+all[1].Text, "@gil")
	})
	settle.Wait(w.tb, w.url)
	require.Len(t, messages(space.Snapshot()), 2, "one card for each ticket, and no stale reminders")
	w.requireWhole(open)
}
