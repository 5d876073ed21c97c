package slack_test

import (
	"net/http"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"countersign/approvals"
	"countersign/db/tickets"
	"countersign/internal/slack/render"
	"countersign/slack/emulator"
)

// answers answers the open question of a ticket, as its caller.
func (o *fixture) answers(t *testing.T, id, text string) approvals.Ticket {
	t.Helper()
	ticket, err := o.store.Advance(t.Context(), tickets.Ref{ID: id}, func(x approvals.Ticket, now time.Time) (approvals.Transition, error) {
		return x.Answer(approvals.Actor{Kind: approvals.ActorCaller, Name: "payroll", Via: "api"}, text, now)
	})
	require.NoError(t, err, "answer")
	return ticket
}

func TestQuestionStaysOpenUntilAnswered(t *testing.T) {
	t.Parallel()
	o := setup(t)
	c := o.ask(t, oneApproval)
	o.outbox.Take()
	view := o.openModal(t, bo, c, render.ActionAsk)
	require.Contains(t, view.Text, "POST https://billing.internal/.../refunds", "what the question is about")
	require.Contains(t, view.Text, "The request still expires")
	o.trail(t, c.ticket) // nothing is asked before there is a question

	require.Contains(t, o.submitModal(t, bo, view.ID, render.QuestionBlock, "      ").Errors[render.QuestionBlock], "give a question")
	o.trail(t, c.ticket)
	o.mustSubmitModal(t, bo, view.ID, render.QuestionBlock, " Which <!channel> is this for? \n")
	o.trail(t, c.ticket, approvals.EventQuestionAsked)
	ticket := o.ticket(t, c.ticket)
	require.Equal(t, approvals.NeedsInfo, ticket.State)
	require.Equal(t, []string{"bo", "Which <!channel> is this for?"}, []string{ticket.Question.Person, ticket.Question.Text})
	require.Equal(t, approvals.Actor{Kind: approvals.ActorPerson, Name: "bo", Via: "slack", Ref: "T0EMULATOR/U02BO"},
		o.last(t, c.ticket, approvals.EventQuestionAsked).Actor)
	require.Contains(t, o.outbox.Take(), approvals.Effect(approvals.Notify{TicketID: c.ticket, Seq: 2}), "the requester is notified")

	o.answers(t, c.ticket, "The one of case 991")
	o.mustClick(t, bo, c, render.ActionApprove)
	o.trail(t, c.ticket, approvals.EventQuestionAsked, approvals.EventAnswered, approvals.EventDecided, approvals.EventApproved)
}

func TestOpenQuestionAllowsDecisions(t *testing.T) {
	t.Parallel()
	o := setup(t)
	c := o.ask(t, oneApproval)
	o.mustSubmitModal(t, bo, o.openModal(t, bo, c, render.ActionAsk).ID, render.QuestionBlock, "Which customer?")
	o.mustClick(t, chen, c, render.ActionApprove)
	o.trail(t, c.ticket, approvals.EventQuestionAsked, approvals.EventDecided, approvals.EventApproved)
}

func TestASecondQuestionWaitsForTheFirstAnswer(t *testing.T) {
	t.Parallel()
	o := setup(t)
	c := o.ask(t, oneApproval)
	late := o.openModal(t, chen, c, render.ActionAsk)
	o.mustSubmitModal(t, bo, o.openModal(t, bo, c, render.ActionAsk).ID, render.QuestionBlock, "Which customer?")
	seen := o.submitModal(t, chen, late.ID, render.QuestionBlock, "And for whom?")
	require.Empty(t, seen.Warning)
	require.Contains(t, o.shownTo(t, chen), "A question is already open")
	o.trail(t, c.ticket, approvals.EventQuestionAsked, approvals.EventRefused)
	refusal := o.last(t, c.ticket, approvals.EventRefused).Data.Refusal
	require.Equal(t, []string{"ask", string(approvals.CodeConflict)}, []string{refusal.Tried, string(refusal.Code)})
}

func TestLongestQuestionIsAcceptedInAnyScript(t *testing.T) {
	t.Parallel()
	o := setup(t)
	c := o.ask(t, oneApproval)
	long := strings.Repeat("承", render.MaxQuestion)
	require.True(t, o.submitModal(t, bo, o.openModal(t, bo, c, render.ActionAsk).ID, render.QuestionBlock, long).Closed)
	require.Equal(t, long, o.ticket(t, c.ticket).Question.Text)
}

func TestAskIsCheckedAgainOnSubmit(t *testing.T) {
	t.Parallel()
	o := setup(t)
	c := o.ask(t, oneApproval)
	view := o.openModal(t, bo, c, render.ActionAsk)
	o.configure("fay")
	o.submitModal(t, bo, view.ID, render.QuestionBlock, "Which customer?")
	require.Contains(t, o.shownTo(t, bo), "You are not an approver")
	o.requireRefused(t, c.ticket, approvals.ActorPerson, "bo", approvals.CodeNotApprover)
}

func TestQuestionFromEarlierStageIsRefused(t *testing.T) {
	t.Parallel()
	o := setup(t)
	c := o.ask(t, twoStages)
	o.mustClick(t, bo, c, render.ActionApprove)
	seen := o.mustClick(t, chen, c, render.ActionAsk) // chen may ask in the current stage, on its card
	require.Nil(t, seen.OpenedView)
	o.requireEphemeral(t, chen, "That stage is over")
	require.Equal(t, approvals.Pending, o.ticket(t, c.ticket).State)
}

func TestQuestionFromMismatchedCardIsRefused(t *testing.T) {
	t.Parallel()
	o := setup(t)
	c := o.ask(t, oneApproval)
	o.execAsSuperuser(t, `UPDATE cards SET digest = repeat('a', 64) WHERE handle = $1`, c.handle)
	require.Nil(t, o.mustClick(t, bo, c, render.ActionAsk).OpenedView)
	o.requireEphemeral(t, bo, "This button does not match the current request")
	o.trail(t, c.ticket, approvals.EventRefused)
}

func TestAnApprovalWithACommentAsksForItInADialog(t *testing.T) {
	t.Parallel()
	o := setup(t)
	c := o.ask(t, commented)
	view := o.openModal(t, bo, c, render.ActionApprove)
	require.Contains(t, view.Text, "DELETE https://billing.internal/.../commented")
	require.Contains(t, view.Text, fingerprint(o.ticket(t, c.ticket)))
	o.trail(t, c.ticket, approvals.EventViewed) // nothing is approved before there is a comment
	require.NotEmpty(t, o.submitModal(t, bo, view.ID, render.CommentBlock, "").Errors)
	require.Contains(t, o.submitModal(t, bo, view.ID, render.CommentBlock, "      ").Errors[render.CommentBlock], "give a comment")
	o.mustSubmitModal(t, bo, view.ID, render.CommentBlock, "checked with legal")
	o.trail(t, c.ticket, approvals.EventViewed, approvals.EventDecided, approvals.EventApproved)
	d := o.ticket(t, c.ticket).Decisions[0]
	require.Equal(t, []string{"checked with legal", "bo", c.ts}, []string{d.Comment, d.Person, d.MessageTS})
}

func TestCommentedApprovalIsCheckedOnClickAndSubmit(t *testing.T) {
	t.Parallel()
	o := setup(t)
	c := o.ask(t, commented)
	for user, words := range map[string]string{dev: "You are not an approver", ana: "You count as the requester"} {
		require.Nil(t, o.mustClick(t, user, c, render.ActionApprove).OpenedView, "the modal does not open")
		o.requireEphemeral(t, user, words)
	}
	view := o.openModal(t, bo, c, render.ActionApprove)
	o.mustClick(t, chen, c, render.ActionDeny)
	o.giveReason(t, chen, o.emu.OpenViews(chen)[0].ID, "not before the audit")
	o.submitModal(t, bo, view.ID, render.CommentBlock, "checked with legal")
	require.Contains(t, o.shownTo(t, bo), "already closed: denied")
	o.trail(t, c.ticket, approvals.EventRefused, approvals.EventRefused, approvals.EventViewed, approvals.EventDecided, approvals.EventDenied, approvals.EventRefused)
}

func TestE2EReasonIsOptionalIfRuleSaysSo(t *testing.T) {
	t.Parallel()
	for _, reason := range []string{"", "no", "  not before the audit "} {
		o := setup(t)
		c := o.ask(t, unreasoned)
		o.mustSubmitModal(t, bo, o.openDialog(t, bo, c), render.ReasonBlock, reason)
		o.trail(t, c.ticket, approvals.EventDecided, approvals.EventDenied)
		require.Equal(t, strings.TrimSpace(reason), o.ticket(t, c.ticket).Decisions[0].Comment)
	}
}

func TestBreakGlassApprovesAndIsAudited(t *testing.T) {
	t.Parallel()
	o := setup(t)
	c := o.ask(t, withGlass)
	o.outbox.Take()
	view := o.openModal(t, bo, c, render.ActionBreakGlass)
	for _, words := range []string{
		"You are approving this call alone.", "bypasses 3 required approvals", "records that you broke the glass",
		"announced in #billing-approvals and #general", "DELETE https://billing.internal/.../glass",
	} {
		require.Contains(t, view.Text, words)
	}
	o.trail(t, c.ticket)
	require.Contains(t, o.submitModal(t, bo, view.ID, render.CommentBlock, "      ").Errors[render.CommentBlock], "give a comment")
	o.trail(t, c.ticket)
	o.mustSubmitModal(t, bo, view.ID, render.CommentBlock, "production is down")
	o.trail(t, c.ticket, approvals.EventGlassBroken, approvals.EventApproved)
	d := o.ticket(t, c.ticket).Decisions[0]
	require.Equal(t, []string{"bo", "break_glass", "production is down", "slack", c.ts}, []string{d.Person, string(d.Verdict), d.Comment, d.Via, d.MessageTS})
	effects := o.outbox.Take()
	require.Contains(t, effects, approvals.Effect(approvals.Notify{TicketID: c.ticket, Seq: 2}), "it is announced")
	require.Contains(t, effects, approvals.Effect(approvals.Execute{TicketID: c.ticket}), "jobs")
}

func TestBreakGlassRequiresPermission(t *testing.T) {
	t.Parallel()
	for name, test := range map[string]struct {
		user, words string
		kind        approvals.ActorKind
		person      string
		code        approvals.Code
	}{
		"an approver":         {chen, "You may not break the glass", approvals.ActorPerson, "chen", approvals.CodeNotApprover},
		"a stranger":          {dev, "You may not break the glass", approvals.ActorStranger, dev, approvals.CodeNotApprover},
		"the requester's own": {ana, "You count as the requester", approvals.ActorPerson, "ana", approvals.CodeSelfApproval},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			o := setup(t)
			c := o.ask(t, withGlass)
			require.Nil(t, o.mustClick(t, test.user, c, render.ActionBreakGlass).OpenedView, "the modal does not open")
			o.requireEphemeral(t, test.user, test.words)
			o.requireRefused(t, c.ticket, test.kind, test.person, test.code)
			require.Equal(t, "break_glass", o.last(t, c.ticket, approvals.EventRefused).Data.Refusal.Tried)
		})
	}
}

func TestBreakGlassIsCheckedAgainOnSubmit(t *testing.T) {
	t.Parallel()
	o := setup(t)
	c := o.ask(t, withGlass)
	view := o.openModal(t, bo, c, render.ActionBreakGlass)
	o.rewrite("owners: [ana]", "owners: [ana, bo]", "from: [bo]", "from: [erin]", "from: [ana, bo]", "from: [ana, fay]") // bo now counts as a requester
	o.submitModal(t, bo, view.ID, render.CommentBlock, "production is down")
	require.Contains(t, o.shownTo(t, bo), "You count as the requester")
	o.requireRefused(t, c.ticket, approvals.ActorPerson, "bo", approvals.CodeSelfApproval)
}

func TestBreakGlassRequiresRuleSetting(t *testing.T) {
	t.Parallel()
	o := setup(t)
	c := o.ask(t, oneApproval)
	_, err := o.emu.Payload(emulator.Action{User: bo, Channel: c.channel, TS: c.ts, ActionID: render.ActionBreakGlass, Confirm: true})
	require.ErrorIs(t, err, emulator.ErrNotFound, "the card has no such button")
	reply := o.send(t, o.payload(t, bo, c, render.ActionDeny, set(render.ActionBreakGlass, "actions", "action_id")))
	require.Equal(t, http.StatusOK, reply.Status)
	o.requireEphemeral(t, bo, "You may not break the glass")
	o.requireRefused(t, c.ticket, approvals.ActorPerson, "bo", approvals.CodeNotApprover)
}

// Even in an emergency, no one may approve what they were not shown.
func TestE2EBreakGlassOnLongCallRequiresFullView(t *testing.T) {
	t.Parallel()
	o := setup(t)
	c := o.ask(t, long(withGlass))
	forged := func() string {
		return o.payload(t, bo, c, render.ActionDeny, set(render.ActionBreakGlass, "actions", "action_id"))
	}
	require.Equal(t, http.StatusOK, o.send(t, forged()).Status)
	o.requireEphemeral(t, bo, "read it to the end")
	o.requireRefused(t, c.ticket, approvals.ActorPerson, "bo", approvals.CodeDigestMismatch)
	require.Empty(t, o.emu.OpenViews(bo))

	o.readToTheEnd(t, o.openModal(t, bo, c, render.ActionView))
	require.Equal(t, []string{"bo"}, o.ticket(t, c.ticket).Viewers)
	require.Equal(t, http.StatusOK, o.send(t, forged()).Status)
	views := o.emu.OpenViews(bo)
	o.mustSubmitModal(t, bo, views[len(views)-1].ID, render.CommentBlock, "production is down")
	o.trail(t, c.ticket, approvals.EventRefused, approvals.EventViewed, approvals.EventGlassBroken, approvals.EventApproved)
}

func TestBreakGlassWorksFromEarlierStage(t *testing.T) {
	t.Parallel()
	o := setup(t)
	o.rewrite("from: [chen, fay], approvals: 2", "from: [chen, fay], approvals: 1")
	c := o.ask(t, withGlass)
	view := o.openModal(t, bo, c, render.ActionBreakGlass)
	o.mustClick(t, chen, c, render.ActionApprove)
	o.mustSubmitModal(t, bo, view.ID, render.CommentBlock, "production is down")
	o.trail(t, c.ticket, approvals.EventDecided, approvals.EventStageCompleted, approvals.EventGlassBroken, approvals.EventApproved)
}

func TestAbsentApproverGetsAdvice(t *testing.T) {
	t.Parallel()
	o := setup(t)
	o.rewrite("{name: bo, slack: U02BO}", `{name: bo, slack: U02BO, away: {until: "2099-01-01", delegate: chen}}`)
	c := o.ask(t, oneApproval)
	for _, action := range []string{render.ActionApprove, render.ActionDeny, render.ActionAsk} {
		require.Nil(t, o.mustClick(t, bo, c, action).OpenedView)
	}
	for _, told := range o.ephemerals(bo) {
		require.Contains(t, told, "You are marked as away")
		require.Contains(t, told, "end your absence")
	}
	o.trail(t, c.ticket, approvals.EventRefused, approvals.EventRefused, approvals.EventRefused)
	require.Equal(t, approvals.CodeAway, o.last(t, c.ticket, approvals.EventRefused).Data.Refusal.Code)
}

func TestDelegateDecidesForAbsentApprover(t *testing.T) {
	t.Parallel()
	o := setup(t)
	o.rewrite("{name: fay, slack: U02FAY}", `{name: fay, slack: U02FAY, away: {until: "2099-01-01", delegate: bo}}`)
	c := o.ask(t, withGlass) // asks chen and fay
	o.mustClick(t, bo, c, render.ActionApprove)
	d := o.ticket(t, c.ticket).Decisions[0]
	require.Equal(t, []string{"bo", "fay"}, []string{d.Person, d.For})
}

func TestADialogThatDoesNotOpenNamesItsButton(t *testing.T) {
	t.Parallel()
	o := setup(t)
	c := o.ask(t, withGlass)
	for action, name := range map[string]string{render.ActionAsk: "Ask for details", render.ActionBreakGlass: "Break glass"} {
		user := map[string]string{render.ActionAsk: chen, render.ActionBreakGlass: bo}[action]
		o.emu.AddFault(emulator.Fault{Method: "views.open", Kind: emulator.ErrorReply, Error: "expired_trigger_id"})
		require.Nil(t, o.mustClick(t, user, c, action).OpenedView)
		o.requireEphemeral(t, user, "Please click "+name+" again")
	}
	o.trail(t, c.ticket)
}

func TestAFullViewThatDoesNotOpenNamesReview(t *testing.T) {
	t.Parallel()
	o := setup(t)
	c := o.ask(t, long(oneApproval))
	o.emu.AddFault(emulator.Fault{Method: "views.open", Kind: emulator.ErrorReply, Error: "expired_trigger_id"})
	require.Nil(t, o.mustClick(t, bo, c, render.ActionApprove).OpenedView)
	o.requireEphemeral(t, bo, "Please click Review again") // its card has no Approve
}

func TestReviewOpensForAPersonWhoMayOnlyBreakTheGlass(t *testing.T) {
	t.Parallel()
	o := setup(t)
	c := o.ask(t, strings.Replace(withGlass, "{", `{"query":"password_hint=hunter22",`, 1))
	view := o.openModal(t, bo, c, render.ActionApprove)
	require.Contains(t, view.Text, "hunter22")
	o.mustSubmitModal(t, bo, o.openModal(t, bo, c, render.ActionBreakGlass).ID, render.CommentBlock, "production is down")
	o.trail(t, c.ticket, approvals.EventViewed, approvals.EventGlassBroken, approvals.EventApproved)
}
