package notify_test

import (
	"fmt"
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

// withGlass lets chen bypass two approvals, with an announcement in another channel.
func withGlass(s *jobstest.Shape) {
	s.Need, s.More = "{from: [ana, bo], approvals: 2}", `break_glass: {from: [chen], announce: "#loud"}`
}

// saying returns the only message that contains a text.
func saying(tb testing.TB, all []emulator.Message, text string) emulator.Message {
	tb.Helper()
	var found []emulator.Message
	for _, m := range all {
		if strings.Contains(m.Text, text) {
			found = append(found, m)
		}
	}
	require.Len(tb, found, 1, "messages that say %q in %v", text, all)
	return found[0]
}

func TestE2EQuestionAndAnswerAppearInTheThreadAndOnTheCard(t *testing.T) {
	t.Parallel()
	w, space := jobstest.Setup(t), jobstest.NewWorkspace(t)
	w.Run(w.WithSlack(space.Client()))
	id := w.Submit(jobstest.Call{}).ID
	card := space.AwaitTitles("Approval needed")[0]
	w.Await(id, "notified", func(x approvals.Ticket) bool { return x.Version >= 2 })
	w.Ask(id, "bo", "Which <!channel> is this for?")
	all := space.AwaitTitles("Question open", "@bo asked @dora for details")
	require.Equal(t, []any{card.TS, false}, []any{all[1].ThreadTS, all[1].Broadcast})
	require.Contains(t, all[1].Text, "> Which <!channel> is this for?")
	require.Contains(t, all[0].Text, "@bo asks: \n> Which <!channel> is this for?")
	rang := space.Notifications("U0DORA")
	require.NotEmpty(t, rang, "the caller's owner hears of it")
	require.Contains(t, rang[len(rang)-1].Text, "Question")

	w.Answer(id, "The one of case 991 <@U0CHEN>")
	all = space.AwaitTitles("Approval needed", "asked @dora", "@bo, your question has an answer from payroll-bot")
	require.Contains(t, all[2].Text, "> The one of case 991 <@U0CHEN>")
	require.Equal(t, card.TS, all[2].ThreadTS)
	space.Await("the answer on the card", func(all []emulator.Message) bool {
		return strings.Contains(all[0].Text, "1 question, answered\n@bo asked: \n> Which <!channel> is this for?\nAnswer (the call is unchanged): \n> The one of case 991 <@U0CHEN>")
	})
	w.Decide(id, "ana", approvals.Approve)
	w.AwaitTold(id, approvals.Succeeded, approvals.CallbackDelivered)
	require.Len(t, space.Await("the end", func(all []emulator.Message) bool { return strings.Contains(all[0].Text, "Succeeded") }), 3,
		"the thread keeps the question and the answer")
	require.Empty(t, space.Snapshot().Warnings)
	w.RequireWhole(id)
}

func TestAnsweredQuestionIsPostedOnce(t *testing.T) {
	t.Parallel()
	w, space := jobstest.Setup(t), jobstest.NewWorkspace(t)
	client := space.Client()
	id := w.Submit(jobstest.Call{}).ID
	w.Ask(id, "bo", "Which customer?")
	w.Answer(id, "Number 42")
	w.Run(w.WithSlack(client))
	space.Await("the answer", func(all []emulator.Message) bool {
		return len(all) > 0 && strings.Contains(all[len(all)-1].Text, "has an answer") || len(all) == 1 && strings.Contains(all[0].Text, "Number 42")
	})
	settle.Wait(w.TB, w.URL)
	for _, m := range jobstest.Messages(space.Snapshot()) {
		require.NotContains(t, m.Text, "asked @dora", "nobody is asked for what has been answered")
	}
}

func TestE2EBreakGlassIsBroadcastAfterTheDecision(t *testing.T) {
	t.Parallel()
	w, space := jobstest.Setup(t, withGlass), jobstest.NewWorkspace(t)
	space.OpenLoud()
	w.Run(w.WithSlack(space.Client()))
	id := w.Submit(jobstest.Call{}).ID
	card := space.AwaitTitles("Approval needed")[0]
	w.Await(id, "notified", func(x approvals.Ticket) bool { return x.Version >= 2 })
	w.BreakGlass(id, "Production is <!channel> down")
	w.AwaitTold(id, approvals.Succeeded, approvals.CallbackDelivered)
	all := space.AwaitTitles("Succeeded (glass broken)", "@chen approved this call alone: 2 approvals were bypassed")
	require.Equal(t, []any{card.TS, true}, []any{all[1].ThreadTS, all[1].Broadcast}, "in the thread, and in the channel")
	settle.Wait(w.TB, w.URL)
	require.Len(t, space.Loud(), 1)
	for _, m := range []emulator.Message{all[1], space.Loud()[0]} {
		for _, words := range []string{
			"Glass broken: DELETE billing /customers/42", "/customers/42", "> Production is <!channel> down",
			"2 approvals were bypassed", "Bypassed approvers: @ana and @bo",
		} {
			require.Contains(t, m.Text, words)
		}
	}
	require.Empty(t, space.Loud()[0].ThreadTS)
	require.NotEqual(t, all[1].ClientMsgID, space.Loud()[0].ClientMsgID)
	for _, who := range []string{"U0ANA", "U0BO"} {
		require.NotEmpty(t, space.Notifications(who), "%s hears of it", who)
	}
	require.Contains(t, all[0].Text, "@chen approved this call alone: 2 approvals were bypassed.")
	w.RequireEvents(id, approvals.EventCreated, approvals.EventNotified, approvals.EventGlassBroken, approvals.EventApproved,
		approvals.EventExecuting, approvals.EventSucceeded, approvals.EventCallbackDelivered)
}

func TestE2EBrokenGlassIsAnnouncedWhereThereIsNoCardYet(t *testing.T) {
	t.Parallel()
	w, space := jobstest.Setup(t, withGlass), jobstest.NewWorkspace(t)
	space.OpenLoud()
	id := w.Submit(jobstest.Call{}).ID
	w.BreakGlass(id, "Production is down")
	space.SetOutage(true) // otherwise the card can be posted before the announcement is planned, which then goes below it
	w.Run(w.WithSlack(space.Client()))
	dbtest.Eventually(t, "both announcements are planned", func() bool {
		return w.Number(`SELECT count(*) FROM slack_outbox WHERE ticket_id = $1 AND kind = 'announcement'`, id) == 2
	})
	space.SetOutage(false)
	w.AwaitTold(id, approvals.Succeeded, approvals.CallbackDelivered)
	settle.Wait(w.TB, w.URL)
	all := space.AwaitTitles("@chen approved this call alone", "@chen approved this call alone")
	require.Empty(t, saying(t, all, "Bypassed approvers").ThreadTS)
	require.Empty(t, saying(t, all, "Succeeded (glass broken)").Buttons)
	require.Len(t, space.Loud(), 1)
}

func TestE2EBrokenGlassIsAnnouncedInOneChannelWhereTheOtherIsMissing(t *testing.T) {
	t.Parallel()
	w, space := jobstest.Setup(t, withGlass), jobstest.NewWorkspace(t) // no channel "loud"
	w.Run(w.WithSlack(space.Client()))
	id := w.Submit(jobstest.Call{}).ID
	space.AwaitTitles("Approval needed")
	w.Await(id, "notified", func(x approvals.Ticket) bool { return x.Version >= 2 })
	w.BreakGlass(id, "Production is down")
	w.AwaitTold(id, approvals.Succeeded, approvals.CallbackDelivered)
	space.AwaitTitles("Succeeded (glass broken)", "@chen approved this call alone")
	settle.Wait(w.TB, w.URL)
	space.AwaitTitles("Succeeded (glass broken)", "@chen approved this call alone")
}

func TestE2EBrokenGlassIsAnnouncedWhenSlackIsBack(t *testing.T) {
	t.Parallel()
	w, space := jobstest.Setup(t, withGlass), jobstest.NewWorkspace(t)
	space.OpenLoud()
	w.Run(w.WithSlack(space.Client()))
	id := w.Submit(jobstest.Call{}).ID
	space.AwaitTitles("Approval needed")
	w.Await(id, "notified", func(x approvals.Ticket) bool { return x.Version >= 2 })
	space.SetOutage(true)
	w.BreakGlass(id, "Production is down")
	w.AwaitTold(id, approvals.Succeeded, approvals.CallbackDelivered)
	space.SetOutage(false)
	space.AwaitTitles("Succeeded (glass broken)", "@chen approved this call alone")
	dbtest.Eventually(t, "the other channel hears of it", func() bool { return len(space.Loud()) == 1 })
	settle.Wait(w.TB, w.URL)
	require.Len(t, space.Loud(), 1)
}

func TestAnEscalationSaysWhyAndMentionsThoseItAsks(t *testing.T) {
	t.Parallel()
	w, space := jobstest.Setup(t), jobstest.NewWorkspace(t)
	w.Run(w.WithSlack(space.Client()))
	id := w.Submit(jobstest.Call{Plan: func(p *approvals.Plan) {
		p.Stages[0].Need = []approvals.ApproverSet{{From: []string{"ana", "bo"}, Approvals: 2}}
		p.Stages[0].Escalate = []approvals.Tier{{After: time.Hour, To: []string{"chen"}, Mode: approvals.ModeAdd}}
	}}).ID
	space.AwaitTitles("Approval needed")
	w.Await(id, "notified", func(x approvals.Ticket) bool { return x.Version >= 2 })
	w.Reload(func(s *jobstest.Shape) { s.Members = "ana, chen" })
	dir := w.Config.Load().Directory()
	delete(dir.People, "bo") // bo has left: ana alone cannot complete it
	w.Advance(id, func(t approvals.Ticket, now time.Time) (approvals.Transition, error) { return t.Reassess(dir, now) })
	all := space.AwaitTitles("Approval needed", "Out of reach: of 2 needed approvals only 1 can be given by the current approvers. @chen, please decide")
	require.True(t, all[1].Broadcast)
}

func TestStallIsBroadcast(t *testing.T) {
	t.Parallel()
	w, space := jobstest.Setup(t), jobstest.NewWorkspace(t)
	w.Run(w.WithSlack(space.Client()))
	id := w.Submit(jobstest.Call{Plan: func(p *approvals.Plan) {
		p.Stages[0].Need = []approvals.ApproverSet{{From: []string{"ana", "bo"}, Approvals: 2}}
	}}).ID
	card := space.AwaitTitles("Approval needed")[0]
	w.Await(id, "notified", func(x approvals.Ticket) bool { return x.Version >= 2 })
	dir := w.Config.Load().Directory()
	delete(dir.People, "bo")
	stalled := w.Advance(id, func(t approvals.Ticket, now time.Time) (approvals.Transition, error) { return t.Reassess(dir, now) })
	require.NotNil(t, stalled.Stalled)
	w.Enqueue(approvals.Notify{TicketID: id, Seq: stalled.Version})
	all := space.Await("the stall", func(all []emulator.Message) bool { return len(all) > 1 })
	require.Equal(t, []any{card.TS, true}, []any{all[1].ThreadTS, all[1].Broadcast})
	require.Contains(t, all[1].Text, "Too few eligible approvers remained: of 2 needed approvals only 1 can be given by the remaining approvers.")
}

// asksMore is a policy that wants two people where one was enough.
func asksMore(s *jobstest.Shape) { s.Need = "{from: [security], approvals: 2}" }

func TestE2EAStricterPolicyAsksAgainOnACardOfItsOwnAndSaysWhy(t *testing.T) {
	t.Parallel()
	w, space := jobstest.SetupWithClock(t), jobstest.NewWorkspace(t)
	w.Run(w.WithSlack(space.Client()))
	id := w.Submit(jobstest.Call{After: time.Hour}).ID
	first := space.AwaitTitles("Approval needed")[0]
	w.Decide(id, "ana", approvals.Approve)
	space.Await("when it will be sent", func(all []emulator.Message) bool {
		return strings.Contains(all[0].Text, "The call is scheduled for")
	})
	w.Reload(asksMore)
	settle.Wait(w.TB, w.URL)
	w.SkipTo(w.Ticket(id).NotBefore)
	all := space.Await("both", func(all []emulator.Message) bool {
		return len(all) == 3 && strings.Contains(all[0].Text, "more approvals are needed")
	})
	require.Contains(t, all[0].Text, "Stage 1 complete")
	card := saying(t, all, "Approval needed: ")
	require.Contains(t, card.Text, "the policy became stricter: more approvals are needed")
	require.Empty(t, card.ThreadTS)
	require.Contains(t, fmt.Sprint(card.Parts), "Stop", "its earlier approver can stop it")
	note := saying(t, all, "This request needed approval again: the policy has changed")
	require.Equal(t, []any{first.TS, true}, []any{note.ThreadTS, note.Broadcast})
	require.Contains(t, note.Text, "Stage 2 of 2 was opened")
	w.Decide(id, "bo", approvals.Approve)
	w.AwaitTold(id, approvals.Succeeded, approvals.CallbackDelivered)
	require.Equal(t, 1, w.Upstream.CallsOf(id))
	w.RequireWhole(id)
}

func TestE2EInvalidApprovalIsNotedInTheThread(t *testing.T) {
	t.Parallel()
	w, space := jobstest.SetupWithClock(t), jobstest.NewWorkspace(t)
	w.Run(w.WithSlack(space.Client()))
	id := w.Submit(jobstest.Call{After: time.Hour}).ID
	first := space.AwaitTitles("Approval needed")[0]
	w.Decide(id, "ana", approvals.Approve)
	space.Await("when it will be sent", func(all []emulator.Message) bool { return strings.Contains(all[0].Text, "not before") })
	w.Reload(func(s *jobstest.Shape) { s.Members = "bo, chen" })
	settle.Wait(w.TB, w.URL)
	w.SkipTo(w.Ticket(id).NotBefore)
	all := space.AwaitTitles("Approval needed", "an approval is no longer valid (from ana)")
	require.Equal(t, []any{first.TS, true}, []any{all[1].ThreadTS, all[1].Broadcast})
	require.Contains(t, all[1].Text, "@bo and @chen, please decide", "edits notify nobody")
	require.NotEmpty(t, all[0].Buttons, "the card is open again")
	w.Decide(id, "bo", approvals.Approve)
	w.AwaitTold(id, approvals.Succeeded, approvals.CallbackDelivered)
	w.RequireWhole(id)
}
