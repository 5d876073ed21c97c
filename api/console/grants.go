package console

import (
	"context"
	"slices"

	"countersign/approvals"
	"countersign/internal/call/describe"
	"countersign/internal/text/duration"
	"countersign/internal/text/plural"
)

// grantChoice is an option of the decision form.
type grantChoice struct {
	Code, Duration string
	Calls          int
}

// grantView is a ticket's standing approval as its page shows it.
type grantView struct {
	Scope describe.GrantScope
	// Choices are what the visitor may approve in advance. Begun means that the earlier approvers all did.
	Choices []grantChoice
	Begun   bool

	// Grant is the one that was approved on the ticket or that covers it, or nil. Covered is set in the second case.
	Grant     *approvals.Grant
	Covered   bool
	State     approvals.GrantState
	Approvers string
	MayRevoke bool
	// Uses are the latest calls that it covered, the newest first.
	Uses []item
}

// scopeOf returns what counts as a call similar to a ticket's, or nil if its rule offers no standing approvals.
func (v *visit) scopeOf(t approvals.Ticket) *describe.GrantScope {
	if t.Plan.Grants == nil {
		return nil
	}
	subject := v.subject(t)
	subject.Pinned, _ = v.config.GrantScope(t)
	return new(describe.NewGrantScope(subject))
}

func (v *visit) grantView(t approvals.Ticket) (out grantView, err error) {
	if t.Grant != nil && t.Grant.Run != nil { // see runView
		return grantView{Covered: t.UsesGrant()}, nil
	}
	if t.Plan.Grants == nil {
		return out, nil
	}
	out.Scope = *v.scopeOf(t)
	if _, offer := v.config.GrantScope(t); offer != nil {
		out.Begun = len(t.Decisions) > 0
		for _, terms := range offer.Choices() {
			out.Choices = append(out.Choices, grantChoice{Code: terms.Code(), Duration: duration.TwoUnits(terms.Duration), Calls: terms.Calls})
		}
	}
	if out.Covered = t.UsesGrant(); out.Covered || t.OwnsGrant() {
		out.Grant, out.State, out.Approvers = t.Grant, t.Grant.State(v.now), spelledNames(t.Grant.Approvers())
	}
	if !t.OwnsGrant() {
		return out, nil
	}
	out.MayRevoke = t.Grant.Ended == nil && v.now.Before(t.Grant.ExpiresAt) && v.config.MayRevoke(v.name, t)
	uses, err := v.store.GrantUses(v.ctx(), t.ID)
	uses = slices.DeleteFunc(uses, func(use approvals.Ticket) bool { return !v.config.Sees(v.name, use) })
	slices.Reverse(uses)
	out.Uses = v.items(uses[:min(len(uses), maxListed)])
	return out, err
}

// grantTerms returns the terms that a decision form chose, or nil. Only an approval has terms.
func (v *visit) grantTerms() *approvals.GrantTerms {
	if v.r.PostFormValue("verdict") != string(approvals.Approve) {
		return nil
	}
	return approvals.ParseGrantTerms(v.r.PostFormValue("similar"))
}

// revoke revokes the standing approval that was approved on a ticket.
func (v *visit) revoke() error {
	t, err := v.ticketOf()
	if err != nil {
		return err
	}
	if _, err := v.user().Revoke(v.ctx(), v.store, t, v.typed("text")); err != nil {
		return err
	}
	return v.redirect("/console/t/" + t.ID + "#grant")
}

// activeGrants lists the standing approvals that the visitor may see and that can still be used.
func (v *visit) activeGrants(ctx context.Context) (out []item, err error) {
	owners, err := v.store.Grants(ctx, "")
	for _, t := range owners {
		if t.Grant.State(v.now) == approvals.GrantActive && v.config.Sees(v.name, t) && len(out) < maxOlder {
			i := v.item(t)
			i.Due, i.Note = t.Grant.ExpiresAt, plural.Number(t.Grant.Used)+" of "+plural.Number(t.Grant.Terms.Calls)+" similar calls used"
			out = append(out, i)
		}
	}
	return out, err
}
