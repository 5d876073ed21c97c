package slack_test

import (
	"net/http"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"countersign/approvals"
	"countersign/db/slackstate"
	"countersign/db/tickets"
	"countersign/internal/slack/render"
	"countersign/internal/slack/webapi"
	"countersign/slack/emulator"
)

// asked opens a ticket with a question, and posts the question to ana, the requester.
func (o *fixture) asked(t *testing.T) (c, question card) {
	t.Helper()
	c = o.ask(t, oneApproval)
	return c, o.asking(t, c, "Which customer?")
}

// asking lets bo ask a question, and posts it to ana.
func (o *fixture) asking(t *testing.T, c card, text string) card {
	t.Helper()
	o.mustSubmitModal(t, bo, o.openModal(t, bo, c, render.ActionAsk).ID, render.QuestionBlock, text)
	ticket := o.ticket(t, c.ticket)
	prepared, err := o.store.PrepareCard(t.Context(), slackstate.NewCard{
		TicketID: c.ticket, Kind: slackstate.CardAnswer, Channel: slackstate.AnswerPlace(ana, ticket.Version), SlackUser: ana, Digest: ticket.Digest,
	})
	require.NoError(t, err, "prepare the question")
	ref, err := o.client.Post(t.Context(), ana, render.AnswerRequest(o.viewOf(ticket, prepared), *ticket.Question), webapi.PostOptions{})
	require.NoError(t, err, "post the question")
	require.NoError(t, o.posted(t, prepared, ref, ticket.Version, ""))
	return card{ticket: c.ticket, channel: ref.Channel, ts: ref.TS, handle: prepared.Handle}
}

func TestAQuestionIsAnsweredInADirectMessage(t *testing.T) {
	t.Parallel()
	o := setup(t)
	c, question := o.asked(t)
	view := o.openModal(t, ana, question, render.ActionAnswer)
	require.Contains(t, view.Text, "Which customer?")
	require.Contains(t, o.submitModal(t, ana, view.ID, render.AnswerBlock, "      ").Errors[render.AnswerBlock], "give an answer")
	o.mustSubmitModal(t, ana, view.ID, render.AnswerBlock, " The one of case 991 ")
	o.trail(t, c.ticket, approvals.EventQuestionAsked, approvals.EventAnswered)
	e := o.last(t, c.ticket, approvals.EventAnswered)
	require.Equal(t, "The one of case 991", e.Data.Question.Answer)
	require.Equal(t, approvals.Actor{Kind: approvals.ActorPerson, Name: "ana", Via: "slack", Ref: "T0EMULATOR/U02ANA"}, e.Actor)
	require.Nil(t, o.mustClick(t, ana, question, render.ActionAnswer).OpenedView)
	o.requireEphemeral(t, ana, "No question is open")
	o.mustClick(t, bo, c, render.ActionApprove)
	require.Equal(t, approvals.Approved, o.ticket(t, c.ticket).State)
}

func TestAnswerButtonWorksOnlyForItsRecipient(t *testing.T) {
	t.Parallel()
	o := setup(t)
	c, question := o.asked(t)
	for name, body := range map[string]string{
		"clicked by another user":   o.payload(t, ana, question, render.ActionAnswer, set(bo, "user", "id")),
		"submitted by another user": submission(bo, render.CallbackAnswer, question.handle, map[string]string{render.AnswerBlock: "long enough"}),
		"approved by its handle":    o.payload(t, ana, question, render.ActionAnswer, set(render.ActionApprove, "actions", "action_id")),
		"answered on a card":        o.payload(t, ana, c, render.ActionDeny, set(render.ActionAnswer, "actions", "action_id")),
	} {
		before := o.ticket(t, c.ticket).Version
		require.Equal(t, http.StatusOK, o.send(t, body).Status, name)
		require.Equal(t, before+1, o.ticket(t, c.ticket).Version, name)
		require.Equal(t, approvals.CodeNotFound, o.last(t, c.ticket, approvals.EventRefused).Data.Refusal.Code, name)
	}
	require.Equal(t, approvals.NeedsInfo, o.ticket(t, c.ticket).State)
}

// An answer to one question must not count for the next.
func TestAnswerIsBoundToItsQuestion(t *testing.T) {
	t.Parallel()
	o := setup(t)
	c, first := o.asked(t)
	view := o.openModal(t, ana, first, render.ActionAnswer)
	o.answers(t, c.ticket, "The one of case 991")
	second := o.asking(t, c, "Who has agreed to it?")
	o.submitModal(t, ana, view.ID, render.AnswerBlock, "The one of case 991")
	require.Contains(t, o.shownTo(t, ana), "A different question is open now")
	require.Nil(t, o.mustClick(t, ana, first, render.ActionAnswer).OpenedView)
	require.Equal(t, approvals.NeedsInfo, o.ticket(t, c.ticket).State)
	o.mustSubmitModal(t, ana, o.openModal(t, ana, second, render.ActionAnswer).ID, render.AnswerBlock, "Their lawyer has")
	require.Equal(t, approvals.Pending, o.ticket(t, c.ticket).State)
}

func TestOnlyRequesterCanAnswer(t *testing.T) {
	t.Parallel()
	o := setup(t)
	c, question := o.asked(t)
	o.execAsSuperuser(t, `UPDATE cards SET slack_user = $2 WHERE handle = $1`, question.handle, bo)
	reply := o.send(t, submission(bo, render.CallbackAnswer, question.handle, map[string]string{render.AnswerBlock: "long enough"}))
	require.Contains(t, reply.Body, "Only the requester of this call can answer")
	refusal := o.last(t, c.ticket, approvals.EventRefused).Data.Refusal
	require.Equal(t, []string{"answer", string(approvals.CodeNotRequester)}, []string{refusal.Tried, string(refusal.Code)})
}

func TestE2EAnswerIsCheckedAgainOnSubmit(t *testing.T) {
	t.Parallel()
	o := setup(t)
	c, question := o.asked(t)
	o.openModal(t, ana, question, render.ActionAnswer)
	o.emu.UpdateUser(ana, func(u *emulator.User) { u.IsRestricted = true })
	o.halfAMinuteLater(t)
	reply := o.send(t, submission(ana, render.CallbackAnswer, question.handle, map[string]string{render.AnswerBlock: "long enough"}))
	require.Contains(t, reply.Body, "is a guest")
	require.Equal(t, approvals.NeedsInfo, o.ticket(t, c.ticket).State)
}

// personal prepares a user's own handle for a ticket, as a list or a Home tab has.
func (o *fixture) personal(t *testing.T, c card, user string) (handle string) {
	t.Helper()
	prepared, err := o.store.PrepareCard(t.Context(), slackstate.NewCard{
		TicketID: c.ticket, Kind: slackstate.CardPersonal, Channel: "home/" + user, SlackUser: user, Digest: o.ticket(t, c.ticket).Digest,
	})
	require.NoError(t, err)
	return prepared.Handle
}

// onHome returns the request that a button on a user's Home tab sends.
func (o *fixture) onHome(t *testing.T, user, action, handle string) string {
	t.Helper()
	return o.payload(t, user, card{channel: billingRoom, ts: o.emu.Messages(billingRoom)[0].TS}, render.ActionDeny, func(p map[string]any) {
		delete(p, "channel")
		delete(p, "message")
		delete(p, "response_url")
		p["container"] = map[string]any{"type": "view", "view_id": "VHOME"}
		p["view"] = map[string]any{"id": "VHOME", "type": "home", "callback_id": render.CallbackHome, "hash": "1"}
		set(action, "actions", "action_id")(p)
		set(handle, "actions", "value")(p)
	})
}

func TestE2EAReviewFromAHomeTabApproves(t *testing.T) {
	t.Parallel()
	o := setup(t)
	o.ofRule("confirm: modal")
	c := o.ask(t, oneApproval)
	require.Equal(t, http.StatusOK, o.send(t, o.onHome(t, bo, render.ActionView, o.personal(t, c, bo))).Status)
	views := o.emu.OpenViews(bo)
	require.Len(t, views, 1)
	require.True(t, o.approveFrom(t, bo, views[0].ID, nil).Closed)
	o.trail(t, c.ticket, approvals.EventViewed, approvals.EventDecided, approvals.EventApproved)
}

func TestE2EPersonalHandleWorksOnlyForItsUser(t *testing.T) {
	t.Parallel()
	o := setup(t)
	c := o.ask(t, oneApproval)
	handle := o.personal(t, c, bo)
	for name, body := range map[string]string{
		"on another's home tab": o.onHome(t, chen, render.ActionView, handle),
		"to approve at once":    o.onHome(t, bo, render.ActionApprove, handle),
		"to deny":               o.onHome(t, bo, render.ActionDeny, handle),
		"a card's handle there": o.onHome(t, bo, render.ActionView, c.handle),
	} {
		before := o.ticket(t, c.ticket).Version
		require.Equal(t, http.StatusOK, o.send(t, body).Status, name)
		require.Equal(t, before+1, o.ticket(t, c.ticket).Version, name)
		require.Equal(t, approvals.CodeNotFound, o.last(t, c.ticket, approvals.EventRefused).Data.Refusal.Code, name)
	}
	require.Empty(t, o.emu.OpenViews(bo))
	require.Empty(t, o.emu.OpenViews(chen))
}

// A Home tab has no response_url, so the refusal is sent as a direct message.
func TestHomeTabRefusalIsSentAsDirectMessage(t *testing.T) {
	t.Parallel()
	o := setup(t)
	c := o.ask(t, oneApproval)
	handle := o.personal(t, c, bo)
	o.mustClick(t, chen, c, render.ActionApprove)
	o.giveUp(t, c)
	o.send(t, o.onHome(t, bo, render.ActionView, handle))
	messages := o.emu.Messages(o.emu.DM(bo))
	require.Len(t, messages, 1)
	require.Contains(t, messages[0].Text, "already closed")
}

// giveUp ends a ticket.
func (o *fixture) giveUp(t *testing.T, c card) {
	t.Helper()
	_, err := o.store.Advance(t.Context(), tickets.Ref{ID: c.ticket}, func(x approvals.Ticket, now time.Time) (approvals.Transition, error) {
		return x.Cancel(approvals.Actor{Kind: approvals.ActorCaller, Name: "payroll", Via: "api"}, "", now)
	})
	require.NoError(t, err, "cancel")
}
