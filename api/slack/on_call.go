package slack

import (
	"context"
	"errors"

	"countersign/approvals"
	"countersign/internal/slack/inbound"
	"countersign/internal/slack/render"
)

// refreshOnCall gives the interaction current PagerDuty data for a ticket. If PagerDuty fails and the interaction
// decides, the decision will be refused. If PagerDuty is only slow, it returns an error, so that the stored request is
// finished later with a longer timeout.
func (d *Desk) refreshOnCall(ctx context.Context, in *interaction, t approvals.Ticket, decides func() bool) error {
	lookup, stop := context.WithTimeout(ctx, d.lookupTimeout(in))
	defer stop()
	u, err := d.user(in).RefreshOnCall(lookup, d.c.OnCall, t, d.c.Logger)
	if err != nil && ctx.Err() != nil { // the lookups have left no time for the rest
		return errLookupPending
	}
	in.config, in.dir = u.Config, u.Config.Directory()
	in.onCallUnknown = err != nil && decides()
	if in.onCallUnknown && !in.late && errors.Is(err, context.DeadlineExceeded) {
		return err
	}
	return nil
}

// recordsVerdict reports whether an interaction decides. A button that opens a dialog does not: the dialog is checked
// when it is submitted.
func (d *Desk) recordsVerdict(in *interaction) bool {
	if in.Type == inbound.ViewSubmission {
		_, decides := verdicts[in.action()]
		return decides
	}
	return in.ActionID == render.ActionApprove && !render.NeedsReview(d.view(in, in.ticket))
}
