package interact

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"slices"
	"time"

	"countersign/approvals"
	"countersign/db"
	"countersign/internal/actions/ask"
	"countersign/internal/actions/briefing"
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
	card   db.Card
	review *db.Review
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
func (d *Desk) handleInteraction(ctx context.Context, p *interaction) error {
	if p.Type == inbound.ViewClosed {
		p.outcome = "closed"
		return nil
	}
	p.config = d.c.Policy()
	ours, err := d.isOurApp(ctx, p.AppID, p.TeamID, p.EnterpriseID)
	if err != nil {
		return err
	}
	if !ours {
		d.c.Logger.WarnContext(ctx, "refused a click from another workspace or app", slog.String("team", p.TeamID),
			slog.String("app", p.AppID), slog.String("user", p.User.ID))
		_ = d.store.ReportRefusedClick(ctx, fmt.Sprintf("%s %s in the workspace %s", ForeignClick, p.AppID, p.TeamID)) // the log has it
		return errForeignButton
	}
	if p.action() == render.ActionCheck || p.action() == render.CallbackCheckForm {
		return d.handleCheck(ctx, p)
	}
	if p.action() == render.ActionOpenForm || p.action() == render.CallbackForm {
		return d.handleForm(ctx, p)
	}
	if p.OfAbsence() {
		return d.handleAway(ctx, p)
	}
	if p.auditAction() == "" {
		return errForeignButton
	}
	if err := d.loadHandle(ctx, p); err != nil {
		if approvals.ErrorCode(err) == approvals.CodeNotFound {
			d.explainUnknownCard(ctx, p)
		}
		return err
	}
	ticket, err := d.store.Ticket(ctx, db.Ref{ID: p.card.TicketID})
	if err != nil {
		return err
	}
	p.ticket = ticket
	if err := d.resolveUser(ctx, p, factsNeeded(ticket, p.config)); err != nil {
		return err
	}
	refusal, err := d.checkOrigin(ctx, p)
	switch {
	case err != nil:
		return err
	case refusal != nil:
		p.refusal, p.userText = refusal, ""
	}
	if p.refusal != nil {
		_, err := d.advance(ctx, p, nil)
		return err
	}
	if err := d.refreshOnCall(ctx, p, ticket, func() bool { return d.recordsVerdict(p) }); err != nil {
		return err
	}
	return d.dispatch(ctx, p)
}

// lookupTimeout is how long the user lookup may take.
func (d *Desk) lookupTimeout(p *interaction) time.Duration {
	if p.late {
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
func (p *interaction) clearsList() bool { return p.ActionID == render.ActionSelectNone && p.InList() }

// denies reports whether the user submitted a denial, or stopped a call.
func (p *interaction) denies() bool {
	return p.Type == inbound.ViewSubmission && slices.Contains([]string{render.ActionDeny, render.ActionDenyBatch, render.ActionStop}, p.action())
}

// updatesModal reports whether the user clicked a button that changes the open modal in place.
func (p *interaction) updatesModal() bool {
	return p.ActionID == render.ActionNext || p.ActionID == render.ActionPrev || p.clearsList()
}

// action returns the button that was clicked, or that opened the modal. Select none repeats the button of its list.
func (p *interaction) action() string {
	if p.Type == inbound.BlockActions && !p.clearsList() {
		return p.ActionID
	}
	return p.View.CallbackID
}

// auditAction returns the action's name in the audit log, or "" for an unknown button.
func (p *interaction) auditAction() string { return auditActions[p.action()] }

// dispatch runs the handler for the action, if the action is valid for the handle.
func (d *Desk) dispatch(ctx context.Context, p *interaction) error {
	if !p.actionValid() {
		p.refusal = d.refuseButton(ctx, p, "a button that does not belong to its handle")
		_, err := d.advance(ctx, p, nil)
		return err
	}
	if batchVerdicts[p.action()] != "" {
		return d.handleBatch(ctx, p)
	}
	if err := d.brief(ctx, p); err != nil {
		return err
	}
	if p.card.Kind == db.CardAnswer {
		if err := d.findQuestion(ctx, p); err != nil {
			return err
		}
	}
	if p.Type == inbound.ViewSubmission {
		return d.handleSubmit(ctx, p)
	}
	switch p.ActionID {
	case render.ActionApprove:
		return d.handleApprove(ctx, p)
	case render.ActionView:
		return d.handleView(ctx, p)
	case render.ActionSimilar:
		return d.handleApprove(ctx, p)
	case render.ActionChange, render.ActionAgain:
		return d.handleReopen(ctx, p)
	case render.ActionRevoke:
		return d.handleRevoke(ctx, p)
	case render.ActionNext, render.ActionPrev:
		p.outcome, p.now = "turned", p.ticket.UpdatedAt
		return d.outlastAck(ctx, p, d.turnPage)
	}
	return d.handleOpenModal(ctx, p)
}

// findQuestion loads the question that the user's message asked. The ticket may be waiting for a different one by now.
func (d *Desk) findQuestion(ctx context.Context, p *interaction) error {
	seq := p.card.Question()
	events, err := d.store.Events(ctx, db.Ref{ID: p.card.TicketID}, seq-1, 1)
	if err != nil {
		return err
	}
	if seq > 0 && len(events) == 1 {
		p.question = events[0].Data.Question
	}
	return nil
}

// reviewActions are the buttons of a full view.
var reviewActions = []string{render.ActionNext, render.ActionPrev, render.ActionDeny, render.ActionAsk}

// actionValid reports whether the handle's message or modal offers the action. A stage card offers decisions, a
// question offers Answer, and a personal list offers the full view and Stop. The full view offers paging and decisions.
func (p *interaction) actionValid() bool {
	action := p.action()
	switch {
	case p.review != nil && p.Type == inbound.ViewSubmission:
		return action == render.CallbackApprove || action == render.CallbackDeny || action == render.CallbackAsk
	case p.review != nil:
		return p.Surface == inbound.SurfaceModal && slices.Contains(reviewActions, action)
	case p.Type == inbound.ViewSubmission && (action == render.CallbackApprove || action == render.CallbackView):
		return false // these need a review handle
	case p.Type == inbound.ViewSubmission && (action == render.ActionSimilar || action == render.ActionRevoke):
		return false // these have no modal
	case p.Surface == inbound.SurfaceModal && p.Type == inbound.BlockActions && !p.clearsList():
		return p.InList() && p.card.Batch != "" && slices.Contains(rowActions, action)
	case action == render.ActionChange, action == render.ActionAgain:
		return p.Type == inbound.BlockActions && p.card.Kind != db.CardStage
	case batchVerdicts[action] != "":
		return p.card.Batch == p.card.Handle
	}
	switch p.card.Kind {
	case db.CardStage:
		return action != render.ActionAnswer && action != render.ActionNext && action != render.ActionPrev
	case db.CardAnswer:
		return action == render.ActionAnswer
	case db.CardPersonal:
		return action == render.ActionView || action == render.ActionStop
	}
	return false
}

// advance applies decide to the ticket and marks the request as done, in one transaction. If the interaction already
// has a refusal, advance records that instead, and decide may be nil.
func (d *Desk) advance(ctx context.Context, p *interaction, decide db.Decide) (approvals.Ticket, error) {
	decided := false
	t, err := d.store.AdvanceInbound(ctx, p.key, db.Ref{ID: p.card.TicketID}, func(t approvals.Ticket, now time.Time) (approvals.Transition, error) {
		p.now, decided = now, true
		if p.refusal != nil {
			return t.Refuse(p.actor, p.auditAction(), p.refusal, now)
		}
		return decide(t, now)
	})
	var refusal *approvals.Error
	p.markedDone = decided && (err == nil || errors.As(err, &refusal))
	return t, err
}
