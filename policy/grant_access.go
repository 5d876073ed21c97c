package policy

import (
	"slices"

	"countersign/approvals"
)

// MayRevoke reports whether a person may revoke the grant of a ticket, or stop its run. Its approvers, the people
// whom its plan names, its requester and operators may. Being an auditor is not enough.
func (c *Config) MayRevoke(person string, t approvals.Ticket) bool {
	return person != "" && (t.OwnsGrant() || t.Plan.Run != nil) &&
		(c.gaveGrant(person, t) || c.enrolled(person, t) || c.Own(person, t) || c.Operator(person))
}

// MayCancel reports whether a person may cancel a ticket. Its requester and operators may. Its approvers may once they
// have approved it, or once it is approved. Being an auditor is not enough.
func (c *Config) MayCancel(person string, t approvals.Ticket) bool {
	if c.Own(person, t) || c.Operator(person) || person != "" && person == t.UnlistedRequester(c.directory) {
		return true
	}
	if c.directory.Inactive[person] != "" {
		return false
	}
	if approved := t.ApprovedBy(person, c.directory); approved || t.State.Open() {
		return approved
	}
	return t.DecidedBy(person, c.directory) || c.gaveGrant(person, t) || c.enrolled(person, t) || t.MayAnswer(person, c.directory)
}

func (c *Config) gaveGrant(person string, t approvals.Ticket) bool {
	return t.Grant != nil && slices.ContainsFunc(t.Grant.Approvals, func(d approvals.Decision) bool { return c.directory.Was(person, d.Person, d.At) })
}

// GrantScope returns a ticket's pinned values, and what its next approver may choose or nil. Both are nil if its rule
// offers no standing approvals.
func (c *Config) GrantScope(t approvals.Ticket) ([]approvals.PinnedValue, *approvals.GrantOffer) {
	if t.Plan.Grants == nil {
		return nil, nil
	}
	today := c.Today(t)
	if offer, ok := t.GrantOffer(today); ok {
		return offer.Pinned(), &offer
	}
	return t.Pinned(today), nil
}
