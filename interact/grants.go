package interact

import (
	"context"

	"countersign/approvals"
	"countersign/db"
)

// errNoGrant is shown below the input, so that the user can choose again.
var errNoGrant = &approvals.Error{
	Code: approvals.CodeInvalid, Message: "similar calls can no longer be approved with this request; choose Only this call",
}

// checkGrant returns an error if the user chose to approve similar calls, and no grant can result any more.
func (p *interaction) checkGrant(t approvals.Ticket) error {
	if _, offer := p.config.GrantScope(t); offer == nil && p.GrantTerms() != nil {
		return errNoGrant
	}
	return nil
}

// handleRevoke revokes the standing approval of a card's ticket. Revoking it again changes nothing, so a retry is safe.
func (d *Desk) handleRevoke(ctx context.Context, p *interaction) error {
	if !p.config.MayRevoke(p.actor.Name, p.ticket) {
		p.refusal = &approvals.Error{Code: approvals.CodeNotApprover, Message: "you may not revoke this standing approval"}
		p.userText = "Only the rule's approvers, the requester and operators can revoke this standing approval."
		_, err := d.advance(ctx, p, nil)
		return err
	}
	p.outcome = "revoked"
	_, err := d.store.EndGrant(ctx, db.Ref{ID: p.ticket.ID}, p.actor, approvals.GrantEnd{State: approvals.GrantRevoked, By: p.actor.Name}, p.dir)
	return err
}
