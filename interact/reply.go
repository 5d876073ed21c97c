package interact

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"log/slog"
	"net/http"

	"countersign/approvals"
	"countersign/db"
	"countersign/internal/actions"
	"countersign/internal/slack/inbound"
	"countersign/internal/slack/render"
	"countersign/internal/slack/webapi"
)

// stillChecking is the reply when a request is not finished in time.
const stillChecking = "Countersign is still checking this. You will get the result in a moment. You do not need to try again."

// buttonNames holds the labels of the buttons that open dialogs.
var buttonNames = map[string]string{
	render.ActionApprove: "Review", render.ActionDeny: "Deny", render.ActionAsk: "Ask for details", render.ActionBreakGlass: "Break glass",
	render.ActionView: "View full request", render.ActionAnswer: "Answer", render.ActionNext: "Next page", render.ActionPrev: "Previous page",
	render.ActionSimilar: "Approve similar calls", render.ActionApproveBatch: "Review and approve", render.ActionDenyBatch: "Deny",
	render.ActionStop: "Stop", render.ActionCheck: "Open the test dialog", render.ActionOpenForm: "the form's button", render.ActionChange: "Change",
	render.ActionAgain: "Ask again", render.ActionAway: "Away",
}

// isFinal reports whether err is a final result of an interaction. Any other error is retried.
func isFinal(err error) bool {
	var refusal *approvals.Error
	return err == nil || errors.As(err, &refusal) || errors.Is(err, errDialogFailed) || errors.Is(err, db.ErrTaken)
}

// ackClick tells the user about a click that was refused or is not finished, and returns the response for Slack. If a
// refusal is not delivered in time, it returns 503 so that Slack warns the user, because silence would look like success.
func (d *Desk) ackClick(ctx context.Context, r request, p *interaction, err error) Ack {
	if !isFinal(err) {
		d.logUnfinished(ctx, r, err)
		if err = d.askToWait(ctx, p, err); err == nil {
			return Ack{Status: http.StatusOK}
		}
	}
	d.completeInteraction(ctx, r, p, err)
	if err == nil || errors.Is(err, db.ErrTaken) {
		return Ack{Status: http.StatusOK} // the card or the dialog shows the result
	}
	if !d.replyBeforeAck(ctx, p, d.errorText(ctx, p, err)) {
		return Ack{Status: http.StatusServiceUnavailable}
	}
	return Ack{Status: http.StatusOK}
}

// askToWait tells the user that their click will be finished later. It returns errDialogFailed if the click needs a
// placeholder and none opened.
func (d *Desk) askToWait(ctx context.Context, p *interaction, cause error) error {
	switch {
	case errors.Is(cause, errLookupPending) && d.opensDialog(p):
		return d.openPlaceholder(ctx, p)
	case p.updatesModal(): // a reply would replace the modal
		return nil
	}
	d.replyBeforeAck(ctx, p, stillChecking)
	return nil
}

// replyBeforeAck reports whether a reply was delivered before ctx ended. A slower reply continues after that.
func (d *Desk) replyBeforeAck(ctx context.Context, p *interaction, text string) bool {
	own := *p
	delivered := make(chan bool, 1)
	go func() {
		replying, cancel := context.WithTimeout(context.WithoutCancel(ctx), max(finishWithin, d.c.Budget))
		defer cancel()
		delivered <- d.reply(replying, &own, text)
	}()
	select {
	case ok := <-delivered:
		return ok
	case <-ctx.Done():
		return false
	}
}

// ackModal returns the response for a submitted modal. The modal closes on success, stays open with the typed text
// after a correctable error, and otherwise becomes a notice.
func (d *Desk) ackModal(ctx context.Context, r request, p *interaction, err error) Ack {
	if !isFinal(err) {
		d.logUnfinished(ctx, r, err)
		return Ack{Status: http.StatusOK, Body: render.AckNotice(stillChecking)}
	}
	d.completeInteraction(ctx, r, p, err)
	if p.filled != nil {
		return Ack{Status: http.StatusOK, Body: ackForm(*p.filled)}
	}
	if p.next != nil {
		return Ack{Status: http.StatusOK, Body: d.ackNext(ctx, p)}
	}
	if err == nil || errors.Is(err, db.ErrTaken) {
		return Ack{Status: http.StatusOK}
	}
	text := d.errorText(ctx, p, err)
	input := render.InputOf(p.View.CallbackID)
	if actions.IsWrongCode(err) {
		input = render.CodeBlock
	}
	if input == "" || !actions.Correctable(err) {
		return Ack{Status: http.StatusOK, Body: render.AckNotice(text)}
	}
	return Ack{Status: http.StatusOK, Body: render.AckError(input, text)}
}

// completeInteraction logs an interaction's outcome, and marks the request as done unless the ticket's transaction
// already did.
func (d *Desk) completeInteraction(ctx context.Context, r request, p *interaction, err error) {
	outcome := p.outcome
	switch code := approvals.ErrorCode(err); {
	case errors.Is(err, db.ErrTaken):
		outcome = "taken"
	case errors.Is(err, errDialogFailed):
		outcome = "unopened"
	case actions.IsUnwarned(err):
		outcome = "shown again"
	case err != nil:
		outcome = "refused: " + string(code)
	case outcome == "":
		outcome = "counted"
	}
	attrs := []slog.Attr{slog.String("action", p.auditAction()), slog.String("user", p.User.ID), slog.String("ticket_id", p.card.TicketID)}
	if p.markedDone {
		d.logRequest(ctx, r, outcome, attrs...)
		return
	}
	d.markDone(ctx, r, outcome, attrs...)
}

// errorText returns the message that tells the user about err.
func (d *Desk) errorText(ctx context.Context, p *interaction, err error) string {
	var refusal *approvals.Error
	switch {
	case errors.As(err, &refusal) && p.userText != "":
		return p.userText
	case p.onCallUnknown && errors.As(err, &refusal) && refusal.Code == approvals.CodeUnchecked:
		return refusal.Message + "."
	case errors.As(err, &refusal) && p.action() == render.ActionBreakGlass:
		return p.withAdvice(render.RefusalToBypass(refusal.Code, refusal.Message), refusal)
	case errors.As(err, &refusal):
		return p.refusalText(refusal)
	}
	d.c.Logger.ErrorContext(ctx, "cannot handle a Slack interaction", slog.Any("error", err))
	if failure, ok := errors.AsType[*webapi.Error](err); ok && webapi.BlocksRejected(err) {
		text := "Slack rejected the dialog (" + failure.Code + "), so another click will not help."
		if p.action() != render.ActionCheck { // which reports this itself
			_ = d.store.ReportRejectedBlocks(ctx, "a dialog ("+failure.Code+")") // the log has it
		}
		if p.ticket.ID == "" {
			return text
		}
		return text + " " + render.WhereToFind(d.c.PublicURL, p.ticket.ID)
	}
	if p.unwarned {
		return unwarnedText
	}
	if errors.Is(err, errDialogFailed) {
		return "Slack did not open the dialog in time. Please click " + buttonNames[p.action()] + " again."
	}
	return render.Refusal("", "")
}

// reply shows a text to the user who clicked, and reports whether that worked. It is best effort: the result is already
// recorded.
func (d *Desk) reply(ctx context.Context, p *interaction, text string) bool {
	var err error
	switch {
	case p.ResponseURL != "":
		err = d.c.Client.Respond(ctx, p.ResponseURL, text)
	case p.View.ID != "" && p.Surface == inbound.SurfaceModal:
		err = d.c.Client.UpdateView(ctx, p.View.ID, "", *cmp.Or(p.next, new(render.Notice(text))))
		if err != nil && p.late { // the user may have closed the modal while they waited
			err = d.replyDirectly(ctx, p, text)
		}
	case p.Type == inbound.BlockActions && p.actor.Kind == approvals.ActorPerson:
		err = d.replyDirectly(ctx, p, text) // a Home tab has no response_url
	default:
		return false
	}
	if err != nil {
		d.c.Logger.WarnContext(ctx, "cannot reply to the user in Slack", slog.Any("error", err))
	}
	return err == nil
}

// replyDirectly sends a text as a direct message.
func (d *Desk) replyDirectly(ctx context.Context, p *interaction, text string) error {
	_, err := d.c.Client.Post(ctx, p.User.ID, render.Saying(text), webapi.PostOptions{})
	return err
}

// ephemeralMessage encodes a command reply that only its user sees.
func ephemeralMessage(m render.Message) []byte {
	return append([]byte(`{"response_type":"ephemeral",`), m.JSON()[1:]...)
}

func ephemeral(text string) []byte { return ephemeralMessage(render.Saying(text)) }

// challenge encodes the response to Slack's URL verification.
func challenge(text string) []byte {
	raw, _ := json.Marshal(map[string]string{"challenge": text}) // a map of strings always marshals
	return raw
}
