package interact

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
func (d *Desk) refreshOnCall(ctx context.Context, p *interaction, t approvals.Ticket, decides func() bool) error {
	lookup, stop := context.WithTimeout(ctx, d.lookupTimeout(p))
	defer stop()
	u, err := d.user(p).RefreshOnCall(lookup, d.c.OnCall, t, d.c.Logger)
	if err != nil && ctx.Err() != nil { // the lookups have left no time for the rest
		return errLookupPending
	}
	p.config, p.dir = u.Config, u.Config.Directory()
	p.onCallUnknown = err != nil && decides()
	if p.onCallUnknown && !p.late && errors.Is(err, context.DeadlineExceeded) {
		return err
	}
	return nil
}

// recordsVerdict reports whether an interaction decides. A button that opens a dialog does not: the dialog is checked
// when it is submitted.
func (d *Desk) recordsVerdict(p *interaction) bool {
	if p.Type == inbound.ViewSubmission {
		_, decides := verdicts[p.action()]
		return decides
	}
	return p.ActionID == render.ActionApprove && !render.NeedsReview(d.view(p, p.ticket))
}
