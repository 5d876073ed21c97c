package slack

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"slices"
	"time"

	"countersign/api/actions/ask"
	"countersign/approvals"
	"countersign/db/slackstate"
	"countersign/db/tickets"
	"countersign/internal/call/briefing"
	"countersign/internal/slack/inbound"
	"countersign/internal/slack/render"
)

// interaction is one click or modal submission, evaluated against one snapshot of the configuration and Slack data.
type interaction struct {
	inbound.Interaction
	identity
	// key identifies the stored request. late is true if Slack was already acknowledged, and lastAttempt if the request
	// will not be tried again.
	key         string
	transport   Transport
	late        bool
	lastAttempt bool
	// card is the card behind the handle. review is set if the handle belongs to a full view.
	card   slackstate.Card
	review *slackstate.Review
	// ticket is the ticket before the interaction. question is the question being answered, or nil.
	ticket   approvals.Ticket
	question *approvals.Question
	now      time.Time // the database's time, set once the ticket is locked
	// onCallUnknown is true if the interaction decides and PagerDuty failed.
	onCallUnknown bool
	// filled is the result of a submitted form, or nil.
	filled *ask.Result
	// briefing is what the user must know of the ticket now. unwarned is true if their screen lacked a grave warning of it.
	briefing briefing.Briefing
	unwarned bool
	// next replaces a submitted modal, or is nil.
	next *render.ModalView
	// markedDone is true if the ticket's transaction also marked the request as done.
	markedDone bool
	outcome    string
}

// handleInteraction checks and applies an interaction. It returns nil, a domain refusal, errDialogFailed, or an error
// worth retrying.
func (d *Desk) handleInteraction(ctx context.Context, in *interaction) error {
	if in.Type == inbound.ViewClosed {
		in.outcome = "closed"
		return nil
	}
	in.config = d.c.Policy()
	ours, err := d.isOurApp(ctx, in.AppID, in.TeamID, in.EnterpriseID)
	if err != nil {
		return err
	}
	if !ours {
		d.c.Logger.WarnContext(ctx, "refused a click from another workspace or app", slog.String("team", in.TeamID),
			slog.String("app", in.AppID), slog.String("user", in.User.ID))
		_ = d.store.ReportRefusedClick(ctx, fmt.Sprintf("%s %s in the workspace %s", ForeignClick, in.AppID, in.TeamID)) // the log has it
		return errForeignButton
	}
	if in.action() == render.ActionCheck || in.action() == render.CallbackCheckForm {
		return d.handleCheck(ctx, in)
	}
	if in.action() == render.ActionOpenForm || in.action() == render.CallbackForm {
		return d.handleForm(ctx, in)
	}
	if in.OfAbsence() {
		return d.handleAway(ctx, in)
	}
	if in.auditAction() == "" {
		return errForeignButton
	}
	if err := d.loadHandle(ctx, in); err != nil {
		if approvals.ErrorCode(err) == approvals.CodeNotFound {
			d.explainUnknownCard(ctx, in)
		}
		return err
	}
	ticket, err := d.store.Ticket(ctx, tickets.Ref{ID: in.card.TicketID})
	if err != nil {
		return err
	}
	in.ticket = ticket
	if err := d.resolveUser(ctx, in, factsNeeded(ticket, in.config)); err != nil {
		return err
	}
	refusal, err := d.checkOrigin(ctx, in)
	switch {
	case err != nil:
		return err
	case refusal != nil:
		in.refusal, in.userText = refusal, ""
	}
	if in.refusal != nil {
		_, err := d.advance(ctx, in, nil)
		return err
	}
	if err := d.refreshOnCall(ctx, in, ticket, func() bool { return d.recordsVerdict(in) }); err != nil {
		return err
	}
	return d.dispatch(ctx, in)
}

// lookupTimeout is how long the user lookup may take.
func (d *Desk) lookupTimeout(in *interaction) time.Duration {
	if in.late {
		return lateLookupTimeout
	}
	return d.c.Budget / 2
}

// auditActions maps each button and modal to its name in the audit log.
var auditActions = map[string]string{
	render.ActionApprove: "approve", render.ActionDeny: "deny", render.ActionAsk: "ask", render.ActionBreakGlass: "break_glass",
	render.ActionAnswer: "answer", render.ActionView: "view", render.ActionNext: "view", render.ActionPrev: "view",
	render.ActionSimilar: "approve", render.ActionRevoke: "revoke", render.ActionStop: "cancel",
	render.ActionApproveBatch: "approve", render.ActionDenyBatch: "deny",
	render.ActionChange: "supersede", render.ActionAgain: "form", render.ActionOpenForm: "form", render.CallbackForm: "form",
	render.ActionAway: "away", render.ActionBack: "back",
}

// clearsList reports whether the user clicked Select none in a list.
func (in *interaction) clearsList() bool {
	return in.ActionID == render.ActionSelectNone && in.InList()
}

// denies reports whether the user submitted a denial, or stopped a call.
func (in *interaction) denies() bool {
	return in.Type == inbound.ViewSubmission && slices.Contains([]string{render.ActionDeny, render.ActionDenyBatch, render.ActionStop}, in.action())
}

// updatesModal reports whether the user clicked a button that changes the open modal in place.
func (in *interaction) updatesModal() bool {
	return in.ActionID == render.ActionNext || in.ActionID == render.ActionPrev || in.clearsList()
}

// action returns the button that was clicked, or that opened the modal. Select none repeats the button of its list.
func (in *interaction) action() string {
	if in.Type == inbound.BlockActions && !in.clearsList() {
		return in.ActionID
	}
	return in.View.CallbackID
}

// auditAction returns the action's name in the audit log, or "" for an unknown button.
func (in *interaction) auditAction() string { return auditActions[in.action()] }

// dispatch runs the handler for the action, if the action is valid for the handle.
func (d *Desk) dispatch(ctx context.Context, in *interaction) error {
	if !in.actionValid() {
		in.refusal = d.refuseButton(ctx, in, "a button that does not belong to its handle")
		_, err := d.advance(ctx, in, nil)
		return err
	}
	if batchVerdicts[in.action()] != "" {
		return d.handleBatch(ctx, in)
	}
	if err := d.brief(ctx, in); err != nil {
		return err
	}
	if in.card.Kind == slackstate.CardAnswer {
		if err := d.findQuestion(ctx, in); err != nil {
			return err
		}
	}
	if in.Type == inbound.ViewSubmission {
		return d.handleSubmit(ctx, in)
	}
	switch in.ActionID {
	case render.ActionApprove:
		return d.handleApprove(ctx, in)
	case render.ActionView:
		return d.handleView(ctx, in)
	case render.ActionSimilar:
		return d.handleApprove(ctx, in)
	case render.ActionChange, render.ActionAgain:
		return d.handleReopen(ctx, in)
	case render.ActionRevoke:
		return d.handleRevoke(ctx, in)
	case render.ActionNext, render.ActionPrev:
		in.outcome, in.now = "turned", in.ticket.UpdatedAt
		return d.outlastAck(ctx, in, d.turnPage)
	}
	return d.handleOpenModal(ctx, in)
}

// findQuestion loads the question that the user's message asked. The ticket may be waiting for a different one by now.
func (d *Desk) findQuestion(ctx context.Context, in *interaction) error {
	seq := in.card.Question()
	events, err := d.store.Events(ctx, tickets.Ref{ID: in.card.TicketID}, seq-1, 1)
	if err != nil {
		return err
	}
	if seq > 0 && len(events) == 1 {
		in.question = events[0].Data.Question
	}
	return nil
}

// reviewActions are the buttons of a full view.
var reviewActions = []string{render.ActionNext, render.ActionPrev, render.ActionDeny, render.ActionAsk}

// actionValid reports whether the handle's message or modal offers the action. A stage card offers decisions, a
// question offers Answer, and a personal list offers the full view and Stop. The full view offers paging and decisions.
func (in *interaction) actionValid() bool {
	action := in.action()
	switch {
	case in.review != nil && in.Type == inbound.ViewSubmission:
		return action == render.CallbackApprove || action == render.CallbackDeny || action == render.CallbackAsk
	case in.review != nil:
		return in.Surface == inbound.SurfaceModal && slices.Contains(reviewActions, action)
	case in.Type == inbound.ViewSubmission && (action == render.CallbackApprove || action == render.CallbackView):
		return false // these need a review handle
	case in.Type == inbound.ViewSubmission && (action == render.ActionSimilar || action == render.ActionRevoke):
		return false // these have no modal
	case in.Surface == inbound.SurfaceModal && in.Type == inbound.BlockActions && !in.clearsList():
		return in.InList() && in.card.Batch != "" && slices.Contains(rowActions, action)
	case action == render.ActionChange, action == render.ActionAgain:
		return in.Type == inbound.BlockActions && in.card.Kind != slackstate.CardStage
	case batchVerdicts[action] != "":
		return in.card.Batch == in.card.Handle || in.card.Kind == slackstate.CardPersonal
	}
	switch in.card.Kind {
	case slackstate.CardStage:
		return action != render.ActionAnswer && action != render.ActionNext && action != render.ActionPrev
	case slackstate.CardAnswer:
		return action == render.ActionAnswer
	case slackstate.CardPersonal:
		return action == render.ActionView || action == render.ActionStop
	}
	return false
}

// advance applies decide to the ticket and marks the request as done, in one transaction. If the interaction already
// has a refusal, advance records that instead, and decide may be nil.
func (d *Desk) advance(ctx context.Context, in *interaction, decide tickets.Decide) (approvals.Ticket, error) {
	decided := false
	t, err := d.store.AdvanceInbound(ctx, in.key, tickets.Ref{ID: in.card.TicketID}, func(t approvals.Ticket, now time.Time) (approvals.Transition, error) {
		in.now, decided = now, true
		if in.refusal != nil {
			return t.Refuse(in.actor, in.auditAction(), in.refusal, now)
		}
		return decide(t, now)
	})
	var refusal *approvals.Error
	in.markedDone = decided && (err == nil || errors.As(err, &refusal))
	return t, err
}
