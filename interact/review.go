package interact

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"time"

	"countersign/approvals"
	"countersign/db"
	"countersign/internal/actions"
	"countersign/internal/slack/render"
	"countersign/internal/slack/webapi"
)

// handleView opens the full view for a user who may see the request. An eligible approver can also approve from there.
func (d *Desk) handleView(ctx context.Context, p *interaction) error {
	offer := render.ReviewOnly
	t, err := d.advance(ctx, p, func(t approvals.Ticket, _ time.Time) (approvals.Transition, error) {
		if tr, err := t.View(p.actor, p.viewing(p.card.Digest, "", 1), p.dir, p.now); err != nil {
			return tr, err
		}
		offer = d.offer(p, t)
		return approvals.Transition{}, nil
	})
	if err != nil {
		return err
	}
	return d.openReview(ctx, p, t, offer)
}

// offer returns what the user may do from the full view.
func (d *Desk) offer(p *interaction, t approvals.Ticket) render.ReviewOffer {
	if d.mayDecide(p, t, approvals.Approve) {
		return render.ReviewApprove
	}
	return render.ReviewOnly
}

// mayDecide tries a verdict without committing it.
func (d *Desk) mayDecide(p *interaction, t approvals.Ticket, verdict approvals.Verdict) bool {
	decision := p.decision(verdict, placeholder)
	decision.Grant = nil
	_, err := d.user(p).Decide(actions.Vote{Decision: decision})(t, p.now)
	return err == nil
}

// closeReview replaces the full view on which the user has denied or asked, because that would still offer to do so.
func (d *Desk) closeReview(ctx context.Context, p *interaction) error {
	done := render.Notice(render.Done(d.view(p, p.ticket), p.action()))
	if err := d.c.Client.UpdateView(ctx, p.View.Previous, "", done); err != nil {
		d.c.Logger.WarnContext(ctx, "cannot update a full view after its decision", slog.Any("error", err))
	}
	return nil // the decision has counted
}

func (p *interaction) viewing(digest, rendered string, pages int) approvals.Viewing {
	return approvals.Viewing{Person: p.actor.Name, Digest: digest, Rendered: rendered, Channel: p.conversation(), Pages: pages}
}

// openReview stores the rendering of all pages and opens the first.
func (d *Desk) openReview(ctx context.Context, p *interaction, t approvals.Ticket, offer render.ReviewOffer) error {
	if err := d.recordPreviewRead(ctx, p, t); err != nil {
		return err
	}
	whole := render.NewReview(d.briefedView(p, t))
	rendered, err := d.store.KeepRendering(ctx, t.ID, whole.JSON())
	if err != nil {
		return fmt.Errorf("%w: %w", errDialogFailed, err)
	}
	review, err := d.store.OpenReview(ctx, db.Review{
		Card: p.card.Handle, TicketID: t.ID, Stage: p.card.Stage, Digest: t.Digest, Person: p.actor.Name,
		SlackTeam: p.User.TeamID, SlackUser: p.User.ID, Pages: whole.Pages(), Rendered: rendered,
	})
	if err != nil {
		return fmt.Errorf("%w: %w", errDialogFailed, err)
	}
	return d.openModal(ctx, p, p.page(whole, review.Handle, 1, offer), func(ctx context.Context, p *interaction) {
		d.recordViewed(ctx, p, review, whole.Obstacle())
	})
}

// page renders a page of a full view. It leads with the scope of similar calls if the user asked for those.
func (p *interaction) page(whole render.Review, handle string, page int, offer render.ReviewOffer) render.ModalView {
	if p.ActionID == render.ActionSimilar || p.View.CallbackID == render.ActionSimilar || p.GrantTerms() != nil {
		return render.SimilarModal(whole, handle, page, offer)
	}
	return whole.Modal(handle, page, offer)
}

// recordViewed records a viewed event after the last page has been displayed. If that write fails, the user can still
// approve, because the review row tracks the pages. Only breaking the glass needs the event.
func (d *Desk) recordViewed(ctx context.Context, p *interaction, r db.Review, obstacle string) {
	if r.Seen < r.Pages || obstacle != "" { // a request that cannot be shown in full does not count as viewed
		return
	}
	_, err := d.store.Advance(ctx, db.Ref{ID: r.TicketID}, func(t approvals.Ticket, now time.Time) (approvals.Transition, error) {
		return t.View(p.actor, p.viewing(r.Digest, r.Rendered, r.Pages), p.dir, now)
	})
	if err != nil {
		d.c.Logger.WarnContext(ctx, "cannot record that a request was viewed", slog.String("ticket_id", r.TicketID), slog.Any("error", err))
	}
}

// turnPage turns the page of a full view. It updates Slack first, and only if the modal is unchanged, so a page counts
// as seen only after it was displayed.
func (d *Desk) turnPage(ctx context.Context, p *interaction) error {
	r := *p.review
	to := r.Page + 1
	if p.ActionID == render.ActionPrev {
		to = r.Page - 1
	}
	if to < 1 || to > r.Pages {
		return nil
	}
	whole, changed := d.rebuildReview(p, p.ticket)
	if changed {
		return d.updateModal(ctx, p, render.Notice("This request or its display has changed since you opened it. Please close this and open it again."))
	}
	if err := d.updateModal(ctx, p, p.page(whole, r.Handle, to, d.offer(p, p.ticket))); err != nil {
		return err
	}
	if p.outcome == "overtaken" {
		return nil
	}
	r, err := d.store.TurnPage(ctx, r.Handle, r.Page, to)
	if err != nil {
		return err
	}
	d.recordViewed(ctx, p, r, whole.Obstacle())
	return nil
}

// rebuildReview lays out the current request, and reports whether it differs from the review that the user has open.
func (d *Desk) rebuildReview(p *interaction, t approvals.Ticket) (whole render.Review, changed bool) {
	whole = render.NewReview(d.briefedView(p, t))
	return whole, t.Digest != p.review.Digest || whole.Pages() != p.review.Pages || t.Call.Key.Commit(approvals.CommitRendering, whole.JSON()) != p.review.Rendered
}

// updateModal replaces the clicked page. If the modal has changed or closed in the meantime, the click is ignored.
func (d *Desk) updateModal(ctx context.Context, p *interaction, view render.ModalView) error {
	err := d.c.Client.UpdateView(ctx, p.View.ID, p.View.Hash, view)
	var failure *webapi.Error
	switch {
	case err == nil:
		return nil
	case errors.As(err, &failure) && (failure.Code == "hash_conflict" || failure.Code == "not_found"):
		p.outcome = "overtaken"
		return nil
	}
	return fmt.Errorf("%w: %w", errDialogFailed, err)
}

// checkReviewed returns a refusal for an approval from the full view if the request changed, cannot be approved from
// Slack, or was not read to the end.
func (d *Desk) checkReviewed(p *interaction, t approvals.Ticket) *approvals.Error {
	whole, changed := d.rebuildReview(p, t)
	switch {
	case changed:
		p.userText = "This request or its display has changed since you opened it, so your approval was not counted. Please open it again."
		return &approvals.Error{Code: approvals.CodeDigestMismatch, Message: "the request or its display changed after it was opened"}
	case whole.Obstacle() != "":
		return actions.CannotApprove(whole.Obstacle())
	case p.review.Seen < p.review.Pages:
		p.userText = "You have not seen the last page of this request yet, so your approval was not counted. Please open it again and read it to the end."
		return &approvals.Error{Code: approvals.CodeDigestMismatch, Message: "the approver has not seen all pages of the request"}
	}
	return nil
}
