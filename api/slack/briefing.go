package slack

import (
	"context"
	"fmt"
	"slices"

	"countersign/api/actions"
	"countersign/approvals"
	"countersign/db/reader"
	"countersign/internal/slack/render"
)

// briefedActions are the buttons and modals that draw a ticket's briefing, or check it.
var briefedActions = []string{
	render.ActionApprove, render.ActionSimilar, render.ActionBreakGlass, render.ActionView, render.ActionNext, render.ActionPrev,
}

// reader returns the interaction's user as the reader of briefings.
func (d *Desk) reader(in *interaction) reader.Reader {
	return reader.Reader{Store: d.store, Config: in.config, Log: d.c.Logger, Now: d.c.Now(), Person: in.actor.Name}
}

// brief reads the ticket's briefing, if the action needs it. The decision and the screen that follows it share that.
func (d *Desk) brief(ctx context.Context, in *interaction) (err error) {
	if slices.Contains(briefedActions, in.action()) {
		in.briefing, err = d.reader(in).Brief(ctx, in.ticket)
	}
	return err
}

// briefedView is [Desk.view] for a dialog from which the user can approve. Such a dialog can show a sensitive preview or
// body, so it opens only after [Desk.recordView].
func (d *Desk) briefedView(in *interaction, t approvals.Ticket) render.View {
	v := render.Briefed(d.view(in, reader.InFullView(in.config, in.actor.Name, t)), in.briefing)
	if in.unwarned {
		v = render.Unwarned(v)
	}
	if d.mayDecide(in, t, approvals.Deny) {
		v = render.WithDenial(v)
	}
	return v
}

func (d *Desk) recordView(ctx context.Context, in *interaction, t approvals.Ticket) error {
	if err := actions.RecordView(ctx, d.store, in.config, in.actor, t); err != nil {
		return fmt.Errorf("%w: %w", errDialogFailed, err)
	}
	return nil
}

// unwarnedText stands for the fresh screen if Slack does not show that.
const unwarnedText = "Your approval was not counted, because this request has a warning that you must read first. " +
	"Choose View full request in the menu of its card."

// showAgain replaces a submitted dialog that lacked a grave warning by one that has it.
func (d *Desk) showAgain(in *interaction) {
	in.unwarned = true
	in.userText = unwarnedText
	v := d.briefedView(in, in.ticket)
	if in.review == nil {
		in.next = new(render.BreakGlassModal(v))
		return
	}
	in.next = new(in.page(render.NewReview(v), in.review.Handle, in.review.Pages, render.ReviewApprove))
}
