package slack

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"time"

	"countersign/api/actions"
	"countersign/approvals"
	"countersign/db/slackstate"
	"countersign/db/tickets"
	"countersign/internal/slack/render"
	"countersign/internal/slack/webapi"
)

// handleView opens the full view for a user who may see the request. An eligible approver can also approve from there.
func (d *Desk) handleView(ctx context.Context, in *interaction) error {
	offer := render.ReviewOnly
	t, err := d.advance(ctx, in, func(t approvals.Ticket, _ time.Time) (approvals.Transition, error) {
		if tr, err := t.View(in.actor, in.viewing(in.card.Digest, "", 1), in.dir, in.now); err != nil {
			return tr, err
		}
		offer = d.offer(in, t)
		return approvals.Transition{}, nil
	})
	if err != nil {
		return err
	}
	return d.openReview(ctx, in, t, offer)
}

// offer returns what the user may do from the full view.
func (d *Desk) offer(in *interaction, t approvals.Ticket) render.ReviewOffer {
	if d.mayDecide(in, t, approvals.Approve) {
		return render.ReviewApprove
	}
	return render.ReviewOnly
}

// mayDecide tries a verdict without committing it.
func (d *Desk) mayDecide(in *interaction, t approvals.Ticket, verdict approvals.Verdict) bool {
	decision := in.decision(verdict, placeholder)
	decision.Grant = nil
	_, err := d.user(in).Decide(actions.Vote{Decision: decision})(t, in.now)
	return err == nil
}

// closeReview replaces the full view on which the user has denied or asked, because that would still offer to do so.
func (d *Desk) closeReview(ctx context.Context, in *interaction) error {
	done := render.Notice(render.Done(d.view(in, in.ticket), in.action()))
	if err := d.c.Client.UpdateView(ctx, in.View.Previous, "", done); err != nil {
		d.c.Logger.WarnContext(ctx, "cannot update a full view after its decision", slog.Any("error", err))
	}
	return nil // the decision has counted
}

func (in *interaction) viewing(digest, rendered string, pages int) approvals.Viewing {
	return approvals.Viewing{Person: in.actor.Name, Digest: digest, Rendered: rendered, Channel: in.conversation(), Pages: pages}
}

// openReview stores the rendering of all pages and opens the first.
func (d *Desk) openReview(ctx context.Context, in *interaction, t approvals.Ticket, offer render.ReviewOffer) error {
	if err := d.recordView(ctx, in, t); err != nil {
		return err
	}
	whole := render.NewReview(d.briefedView(in, t))
	rendered, err := d.store.KeepRendering(ctx, t.ID, whole.JSON())
	if err != nil {
		return fmt.Errorf("%w: %w", errDialogFailed, err)
	}
	review, err := d.store.OpenReview(ctx, slackstate.Review{
		Card: in.card.Handle, TicketID: t.ID, Stage: in.card.Stage, Digest: t.Digest, Person: in.actor.Name,
		SlackTeam: in.User.TeamID, SlackUser: in.User.ID, Pages: whole.Pages(), Rendered: rendered,
	})
	if err != nil {
		return fmt.Errorf("%w: %w", errDialogFailed, err)
	}
	return d.openModal(ctx, in, in.page(whole, review.Handle, 1, offer), func(ctx context.Context, in *interaction) {
		d.recordViewed(ctx, in, review, whole.Obstacle())
	})
}

// page renders a page of a full view. It leads with the scope of similar calls if the user asked for those.
func (in *interaction) page(whole render.Review, handle string, page int, offer render.ReviewOffer) render.ModalView {
	if in.ActionID == render.ActionSimilar || in.View.CallbackID == render.ActionSimilar || in.GrantTerms() != nil {
		return render.SimilarModal(whole, handle, page, offer)
	}
	return whole.Modal(handle, page, offer)
}

// recordViewed records a viewed event after the last page has been displayed. If that write fails, the user can still
// approve, because the review row tracks the pages. Only breaking the glass needs the event.
func (d *Desk) recordViewed(ctx context.Context, in *interaction, r slackstate.Review, obstacle string) {
	if r.Seen < r.Pages || obstacle != "" { // a request that cannot be shown in full does not count as viewed
		return
	}
	_, err := d.store.Advance(ctx, tickets.Ref{ID: r.TicketID}, func(t approvals.Ticket, now time.Time) (approvals.Transition, error) {
		return t.View(in.actor, in.viewing(r.Digest, r.Rendered, r.Pages), in.dir, now)
	})
	if err != nil {
		d.c.Logger.WarnContext(ctx, "cannot record that a request was viewed", slog.String("ticket_id", r.TicketID), slog.Any("error", err))
	}
}

// turnPage turns the page of a full view. It updates Slack first, and only if the modal is unchanged, so a page counts
// as seen only after it was displayed.
func (d *Desk) turnPage(ctx context.Context, in *interaction) error {
	r := *in.review
	to := r.Page + 1
	if in.ActionID == render.ActionPrev {
		to = r.Page - 1
	}
	if to < 1 || to > r.Pages {
		return nil
	}
	whole, changed := d.rebuildReview(in, in.ticket)
	if changed {
		return d.updateModal(ctx, in, render.Notice("This request or its display has changed since you opened it. Please close this and open it again."))
	}
	if err := d.updateModal(ctx, in, in.page(whole, r.Handle, to, d.offer(in, in.ticket))); err != nil {
		return err
	}
	if in.outcome == "overtaken" {
		return nil
	}
	r, err := d.store.TurnPage(ctx, r.Handle, r.Page, to)
	if err != nil {
		return err
	}
	d.recordViewed(ctx, in, r, whole.Obstacle())
	return nil
}

// rebuildReview lays out the current request, and reports whether it differs from the review that the user has open.
func (d *Desk) rebuildReview(in *interaction, t approvals.Ticket) (whole render.Review, changed bool) {
	whole = render.NewReview(d.briefedView(in, t))
	return whole, t.Digest != in.review.Digest || whole.Pages() != in.review.Pages || t.Call.Key.Commit(approvals.CommitRendering, whole.JSON()) != in.review.Rendered
}

// updateModal replaces the clicked page. If the modal has changed or closed in the meantime, the click is ignored.
func (d *Desk) updateModal(ctx context.Context, in *interaction, view render.ModalView) error {
	err := d.c.Client.UpdateView(ctx, in.View.ID, in.View.Hash, view)
	var failure *webapi.Error
	switch {
	case err == nil:
		return nil
	case errors.As(err, &failure) && (failure.Code == "hash_conflict" || failure.Code == "not_found"):
		in.outcome = "overtaken"
		return nil
	}
	return fmt.Errorf("%w: %w", errDialogFailed, err)
}

// checkReviewed returns a refusal for an approval from the full view if the request changed, cannot be approved from
// Slack, or was not read to the end.
func (d *Desk) checkReviewed(in *interaction, t approvals.Ticket) *approvals.Error {
	whole, changed := d.rebuildReview(in, t)
	switch {
	case changed:
		in.userText = "This request or its display has changed since you opened it, so your approval was not counted. Please open it again."
		return &approvals.Error{Code: approvals.CodeDigestMismatch, Message: "the request or its display changed after it was opened"}
	case whole.Obstacle() != "":
		return actions.CannotApprove(whole.Obstacle())
	case in.review.Seen < in.review.Pages:
		in.userText = "You have not seen the last page of this request yet, so your approval was not counted. Please open it again and read it to the end."
		return &approvals.Error{Code: approvals.CodeDigestMismatch, Message: "the approver has not seen all pages of the request"}
	}
	return nil
}
