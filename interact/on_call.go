package interact

import (
	"context"
	"errors"
	"log/slog"

	"countersign/approvals"
	"countersign/internal/refusal"
	"countersign/slack"
)

// checkOnCall refreshes the ticket's PagerDuty schedules, and refuses a decision if that fails. If PagerDuty is only
// slow, it returns an error, so that the stored request is finished later with a longer timeout.
func (d *Desk) checkOnCall(ctx context.Context, p *interaction) error {
	if d.c.OnCall == nil || p.refusal != nil || !p.ticket.State.Open() || len(p.config.Schedules()) == 0 {
		return nil
	}
	lookup, stop := context.WithTimeout(ctx, d.lookupTimeout(p))
	defer stop()
	_, err := d.c.OnCall(lookup, p.ticket, p.actor.Name)
	p.config = d.c.Policy()
	p.dir = p.config.Directory()
	switch {
	case err == nil || !d.recordsVerdict(p):
		return nil
	case errors.Is(err, context.DeadlineExceeded) && !p.late:
		return err
	}
	d.c.Logger.WarnContext(ctx, "cannot look up who is on call", slog.String("ticket_id", p.ticket.ID), slog.Any("error", err))
	p.refusal = &approvals.Error{Code: approvals.CodeUnchecked, Message: "the on-call schedule could not be looked up in PagerDuty"}
	p.userText = refusal.OnCallUnknown + "."
	return nil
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
