package slack

import (
	"context"
	"errors"
	"fmt"
	"time"

	"countersign/internal/concurrency/sleep"
	"countersign/internal/slack/inbound"
	"countersign/internal/slack/render"
	"countersign/internal/slack/webapi"
)

// errDialogFailed means that Slack did not open or update a dialog.
var errDialogFailed = errors.New("cannot open a dialog")

// stillOpening is the text of a placeholder.
const stillOpening = "Countersign is checking your account. The dialog appears here in a moment."

// opensDialog reports whether an interaction is a click that opens a modal.
func (d *Desk) opensDialog(in *interaction) bool {
	actsAtOnce := in.ActionID == render.ActionRevoke || in.ActionID == render.ActionBack
	return in.Type == inbound.BlockActions && !actsAtOnce && !in.updatesModal() && !d.recordsVerdict(in)
}

// openPlaceholder uses a click's trigger, which expires after 3 s, before the user has been checked. The placeholder
// shows nothing of the ticket. The attempt that finishes the request replaces it with the dialog or with a refusal.
func (d *Desk) openPlaceholder(ctx context.Context, in *interaction) error {
	placeholder := render.Notice(stillOpening)
	placeholder.ExternalID = in.key
	return d.openModal(ctx, in, placeholder, nil)
}

// replacePlaceholder fails if the click opened no placeholder, or if the user has closed it.
func (d *Desk) replacePlaceholder(ctx context.Context, in *interaction, modal render.ModalView) error {
	return webapi.UpdateExternalView(ctx, d.c.Client, in.key, modal)
}

// openModal opens a modal for the user who clicked. opened, if not nil, runs once the modal is open.
func (d *Desk) openModal(ctx context.Context, in *interaction, modal render.ModalView, opened func(context.Context, *interaction)) error {
	in.outcome = outcomeOpened
	return d.outlastAck(ctx, in, func(ctx context.Context, in *interaction) error {
		if err := d.showModal(ctx, in, modal); err != nil {
			return fmt.Errorf("%w: %w", errDialogFailed, err)
		}
		if opened != nil {
			opened(ctx, in)
		}
		return nil
	})
}

func (d *Desk) showModal(ctx context.Context, in *interaction, modal render.ModalView) error {
	switch {
	case in.late: // the trigger has expired
		return d.replacePlaceholder(ctx, in, modal)
	case in.InList(), in.review != nil, in.View.CallbackID == render.CallbackForms:
		return d.c.Client.PushView(ctx, in.TriggerID, modal)
	}
	return d.c.Client.OpenView(ctx, in.TriggerID, modal)
}

// A dialog that follows an acknowledgement is tried nextAttempts times, nextEvery apart.
const nextAttempts, nextEvery = 10, 300 * time.Millisecond

// ackNext returns the acknowledgement that replaces a submitted modal by in.next. If a socket cannot carry that, it has only
// in.userText, and in.next replaces that once Slack shows it.
func (d *Desk) ackNext(ctx context.Context, in *interaction) []byte {
	if ack := render.AckView(*in.next); in.transport != TransportSocket || webapi.FitsAck(ack) {
		return ack
	}
	own := *in
	go func() {
		ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), finishWithin)
		defer cancel()
		for range nextAttempts {
			sleep.For(ctx, nextEvery)
			if d.replacePlaceholder(ctx, &own, *own.next) == nil {
				return
			}
		}
	}()
	placeholder := render.Notice(in.userText)
	placeholder.ExternalID = in.key
	return render.AckView(placeholder)
}

// outlastAck runs a dialog call that may outlast the acknowledgement. If the call finishes before
// ctx ends, outlastAck returns its error. Otherwise it returns nil, so that Slack is acknowledged
// in time, and the call continues and reports a failure to the user itself.
func (d *Desk) outlastAck(ctx context.Context, in *interaction, call func(context.Context, *interaction) error) error {
	own := *in // the handler goes on using p
	result := make(chan error)
	go func() {
		// About 6 s by default: the trigger's 3 s, and time for the response.
		calling, cancel := context.WithTimeout(context.WithoutCancel(ctx), d.c.Budget*5/2)
		defer cancel()
		err := call(calling, &own)
		select {
		case result <- err:
		case <-ctx.Done():
			d.reportLate(context.WithoutCancel(ctx), &own, err)
		}
	}()
	select {
	case err := <-result:
		in.outcome = own.outcome
		return err
	case <-ctx.Done():
		return nil
	}
}

// reportLate tells the user about a dialog call that failed after the acknowledgement.
func (d *Desk) reportLate(ctx context.Context, in *interaction, err error) {
	if err == nil {
		return
	}
	ctx, cancel := context.WithTimeout(ctx, finishWithin)
	defer cancel()
	d.reply(ctx, in, d.errorText(ctx, in, err))
}
