package slack

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"log/slog"
	"net/http"

	"countersign/api/actions"
	"countersign/approvals"
	"countersign/db/slackstate"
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
	return err == nil || errors.As(err, &refusal) || errors.Is(err, errDialogFailed) || errors.Is(err, slackstate.ErrTaken)
}

// ackClick tells the user about a click that was refused or is not finished, and returns the response for Slack. If a
// refusal is not delivered in time, it returns 503 so that Slack warns the user, because silence would look like success.
func (d *Desk) ackClick(ctx context.Context, r request, in *interaction, err error) Ack {
	if !isFinal(err) {
		d.logUnfinished(ctx, r, err)
		if err = d.askToWait(ctx, in, err); err == nil {
			return Ack{Status: http.StatusOK}
		}
	}
	d.completeInteraction(ctx, r, in, err)
	if err == nil || errors.Is(err, slackstate.ErrTaken) {
		return Ack{Status: http.StatusOK} // the card or the dialog shows the result
	}
	if !d.replyBeforeAck(ctx, in, d.errorText(ctx, in, err)) {
		return Ack{Status: http.StatusServiceUnavailable}
	}
	return Ack{Status: http.StatusOK}
}

// askToWait tells the user that their click will be finished later. It returns errDialogFailed if the click needs a
// placeholder and none opened.
func (d *Desk) askToWait(ctx context.Context, in *interaction, cause error) error {
	switch {
	case errors.Is(cause, errLookupPending) && d.opensDialog(in):
		return d.openPlaceholder(ctx, in)
	case in.updatesModal(): // a reply would replace the modal
		return nil
	}
	d.replyBeforeAck(ctx, in, stillChecking)
	return nil
}

// replyBeforeAck reports whether a reply was delivered before ctx ended. A slower reply continues after that.
func (d *Desk) replyBeforeAck(ctx context.Context, in *interaction, text string) bool {
	own := *in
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
func (d *Desk) ackModal(ctx context.Context, r request, in *interaction, err error) Ack {
	if !isFinal(err) {
		d.logUnfinished(ctx, r, err)
		return Ack{Status: http.StatusOK, Body: render.AckNotice(stillChecking)}
	}
	d.completeInteraction(ctx, r, in, err)
	if in.filled != nil {
		return Ack{Status: http.StatusOK, Body: ackForm(*in.filled)}
	}
	if in.next != nil {
		return Ack{Status: http.StatusOK, Body: d.ackNext(ctx, in)}
	}
	if err == nil || errors.Is(err, slackstate.ErrTaken) {
		return Ack{Status: http.StatusOK}
	}
	text := d.errorText(ctx, in, err)
	input := render.InputOf(in.View.CallbackID)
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
func (d *Desk) completeInteraction(ctx context.Context, r request, in *interaction, err error) {
	outcome := in.outcome
	switch code := approvals.ErrorCode(err); {
	case errors.Is(err, slackstate.ErrTaken):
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
	attrs := []slog.Attr{slog.String("action", in.auditAction()), slog.String("user", in.User.ID), slog.String("ticket_id", in.card.TicketID)}
	if in.markedDone {
		d.logRequest(ctx, r, outcome, attrs...)
		return
	}
	d.markDone(ctx, r, outcome, attrs...)
}

// errorText returns the message that tells the user about err.
func (d *Desk) errorText(ctx context.Context, in *interaction, err error) string {
	var refusal *approvals.Error
	switch {
	case errors.As(err, &refusal) && in.userText != "":
		return in.userText
	case in.onCallUnknown && errors.As(err, &refusal) && refusal.Code == approvals.CodeUnchecked:
		return refusal.Message + "."
	case errors.As(err, &refusal) && in.action() == render.ActionBreakGlass:
		return in.withAdvice(render.RefusalToBypass(refusal.Code, refusal.Message), refusal)
	case errors.As(err, &refusal):
		return in.refusalText(refusal)
	}
	d.c.Logger.ErrorContext(ctx, "cannot handle a Slack interaction", slog.Any("error", err))
	if failure, ok := errors.AsType[*webapi.Error](err); ok && webapi.BlocksRejected(err) {
		text := "Slack rejected the dialog (" + failure.Code + "), so another click will not help."
		if in.action() != render.ActionCheck { // which reports this itself
			_ = d.store.ReportRejectedBlocks(ctx, "a dialog ("+failure.Code+")") // the log has it
		}
		if in.ticket.ID == "" {
			return text
		}
		return text + " " + render.WhereToFind(d.c.PublicURL, in.ticket.ID)
	}
	if in.unwarned {
		return unwarnedText
	}
	if errors.Is(err, errDialogFailed) {
		return "Slack did not open the dialog in time. Please click " + buttonNames[in.action()] + " again."
	}
	return render.Refusal("", "")
}

// reply shows a text to the user who clicked, and reports whether that worked. It is best effort: the result is already
// recorded.
func (d *Desk) reply(ctx context.Context, in *interaction, text string) bool {
	var err error
	switch {
	case in.ResponseURL != "":
		err = d.c.Client.Respond(ctx, in.ResponseURL, text)
	case in.View.ID != "" && in.Surface == inbound.SurfaceModal:
		err = d.c.Client.UpdateView(ctx, in.View.ID, "", *cmp.Or(in.next, new(render.Notice(text))))
		if err != nil && in.late { // the user may have closed the modal while they waited
			err = d.replyDirectly(ctx, in, text)
		}
	case in.Type == inbound.BlockActions && in.actor.Kind == approvals.ActorPerson:
		err = d.replyDirectly(ctx, in, text) // a Home tab has no response_url
	default:
		return false
	}
	if err != nil {
		d.c.Logger.WarnContext(ctx, "cannot reply to the user in Slack", slog.Any("error", err))
	}
	return err == nil
}

// replyDirectly sends a text as a direct message.
func (d *Desk) replyDirectly(ctx context.Context, in *interaction, text string) error {
	_, err := d.c.Client.Post(ctx, in.User.ID, render.Saying(text), webapi.PostOptions{})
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
