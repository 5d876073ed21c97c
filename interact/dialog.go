package interact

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
func (d *Desk) opensDialog(p *interaction) bool {
	actsAtOnce := p.ActionID == render.ActionRevoke || p.ActionID == render.ActionBack
	return p.Type == inbound.BlockActions && !actsAtOnce && !p.updatesModal() && !d.recordsVerdict(p)
}

// openPlaceholder uses a click's trigger, which expires after 3 s, before the user has been checked. The placeholder
// shows nothing of the ticket. The attempt that finishes the request replaces it with the dialog or with a refusal.
func (d *Desk) openPlaceholder(ctx context.Context, p *interaction) error {
	placeholder := render.Notice(stillOpening)
	placeholder.ExternalID = p.key
	return d.openModal(ctx, p, placeholder, nil)
}

// replacePlaceholder fails if the click opened no placeholder, or if the user has closed it.
func (d *Desk) replacePlaceholder(ctx context.Context, p *interaction, modal render.ModalView) error {
	return webapi.UpdateExternalView(ctx, d.c.Client, p.key, modal)
}

// openModal opens a modal for the user who clicked. opened, if not nil, runs once the modal is open.
func (d *Desk) openModal(ctx context.Context, p *interaction, modal render.ModalView, opened func(context.Context, *interaction)) error {
	p.outcome = outcomeOpened
	return d.outlastAck(ctx, p, func(ctx context.Context, p *interaction) error {
		if err := d.showModal(ctx, p, modal); err != nil {
			return fmt.Errorf("%w: %w", errDialogFailed, err)
		}
		if opened != nil {
			opened(ctx, p)
		}
		return nil
	})
}

func (d *Desk) showModal(ctx context.Context, p *interaction, modal render.ModalView) error {
	switch {
	case p.late: // the trigger has expired
		return d.replacePlaceholder(ctx, p, modal)
	case p.InList(), p.review != nil, p.View.CallbackID == render.CallbackForms:
		return d.c.Client.PushView(ctx, p.TriggerID, modal)
	}
	return d.c.Client.OpenView(ctx, p.TriggerID, modal)
}

// A dialog that follows an acknowledgement is tried nextAttempts times, nextEvery apart.
const nextAttempts, nextEvery = 10, 300 * time.Millisecond

// ackNext returns the acknowledgement that replaces a submitted modal by p.next. If a socket cannot carry that, it has only
// p.userText, and p.next replaces that once Slack shows it.
func (d *Desk) ackNext(ctx context.Context, p *interaction) []byte {
	if ack := render.AckView(*p.next); p.transport != TransportSocket || webapi.FitsAck(ack) {
		return ack
	}
	own := *p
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
	placeholder := render.Notice(p.userText)
	placeholder.ExternalID = p.key
	return render.AckView(placeholder)
}

// outlastAck runs a dialog call that may outlast the acknowledgement. If the call finishes before
// ctx ends, outlastAck returns its error. Otherwise it returns nil, so that Slack is acknowledged
// in time, and the call continues and reports a failure to the user itself.
func (d *Desk) outlastAck(ctx context.Context, p *interaction, call func(context.Context, *interaction) error) error {
	own := *p // the handler goes on using p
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
		p.outcome = own.outcome
		return err
	case <-ctx.Done():
		return nil
	}
}

// reportLate tells the user about a dialog call that failed after the acknowledgement.
func (d *Desk) reportLate(ctx context.Context, p *interaction, err error) {
	if err == nil {
		return
	}
	ctx, cancel := context.WithTimeout(ctx, finishWithin)
	defer cancel()
	d.reply(ctx, p, d.errorText(ctx, p, err))
}
