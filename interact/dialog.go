package interact

import (
	"context"
	"errors"
	"fmt"

	"countersign/internal/slack/render"
)

// errDialogFailed means that Slack did not open or update a dialog.
var errDialogFailed = errors.New("cannot open a dialog")

// openModal opens a modal for the user who clicked. opened, if not nil, runs once the modal is open.
func (d *Desk) openModal(ctx context.Context, p *interaction, modal render.ModalView, opened func(context.Context, *interaction)) error {
	if p.late { // the trigger has expired
		return errDialogFailed
	}
	p.outcome = "opened"
	return d.outlastAck(ctx, p, func(ctx context.Context, p *interaction) error {
		open := d.c.Client.OpenView
		if p.InList() {
			open = d.c.Client.PushView
		}
		if err := open(ctx, p.TriggerID, modal); err != nil {
			return fmt.Errorf("%w: %w", errDialogFailed, err)
		}
		if opened != nil {
			opened(ctx, p)
		}
		return nil
	})
}

// outlastAck runs a dialog call that may outlast the acknowledgement. If the call finishes before
// ctx ends, outlastAck returns its error. Otherwise it returns nil, so that Slack is acknowledged
// in time, and the call continues and reports a failure to the user itself.
func (d *Desk) outlastAck(ctx context.Context, p *interaction, call func(context.Context, *interaction) error) error {
	own := *p // the handler goes on using p
	result := make(chan error)
	go func() {
		// 5 s by default: the trigger's 3 s, and time for the response.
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
