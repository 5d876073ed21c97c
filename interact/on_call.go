package interact

import (
	"context"
	"errors"
	"log/slog"

	"countersign/approvals"
	"countersign/internal/refusal"
	"countersign/slack"
)

// checkOnCall refreshes the PagerDuty schedules of the interaction's ticket, and refuses a decision if that fails.
func (d *Desk) checkOnCall(ctx context.Context, p *interaction) error {
	if p.refusal != nil {
		return nil //nolint:nilerr // the refusal is the reply, not a failure
	}
	err := d.refreshOnCall(ctx, p, p.ticket)
	if err == nil || !d.recordsVerdict(p) {
		return nil
	}
	if refused, ok := errors.AsType[*approvals.Error](err); ok {
		p.refusal, p.userText = refused, refused.Message+"."
		return nil
	}
	return err
}

// refreshOnCall gives the interaction current PagerDuty data for a ticket. It returns a refusal if PagerDuty fails. If
// PagerDuty is only slow, it returns another error, so that the stored request is finished later with a longer timeout.
func (d *Desk) refreshOnCall(ctx context.Context, p *interaction, t approvals.Ticket) error {
	if d.c.OnCall == nil || !t.State.Open() || len(p.config.Schedules()) == 0 {
		return nil
	}
	lookup, stop := context.WithTimeout(ctx, d.lookupTimeout(p))
	defer stop()
	_, err := d.c.OnCall(lookup, t, p.actor.Name)
	p.config = d.c.Policy()
	p.dir = p.config.Directory()
	if err == nil || errors.Is(err, context.DeadlineExceeded) && !p.late {
		return err
	}
	d.c.Logger.WarnContext(ctx, "cannot look up who is on call", slog.String("ticket_id", t.ID), slog.Any("error", err))
	return &approvals.Error{Code: approvals.CodeUnchecked, Message: refusal.OnCallUnknown}
}

// recordsVerdict reports whether an interaction decides. A button that opens a dialog does not: the dialog is checked
// when it is submitted.
func (d *Desk) recordsVerdict(p *interaction) bool {
	if p.Type == slack.ViewSubmission {
		_, decides := verdicts[p.action()]
		return decides
	}
	return p.ActionID == slack.ActionApprove && !slack.NeedsReview(d.view(p, p.ticket))
}
