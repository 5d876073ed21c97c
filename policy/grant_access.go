package policy

import (
	"slices"

	"countersign/approvals"
)

// GrantOffer returns the standing approval that the next approver of a ticket may choose; see
// [approvals.Ticket.GrantOffer].
func (c *Config) GrantOffer(t approvals.Ticket) (approvals.GrantOffer, bool) {
	if t.Plan.Grants == nil {
		return approvals.GrantOffer{}, false
	}
	return t.GrantOffer(c.Today(t))
}

// MayRevoke reports whether a person may revoke the grant that was approved on a ticket. Its approvers, the people
// whom its plan names, its requester and operators may. Being an auditor is not enough.
func (c *Config) MayRevoke(person string, t approvals.Ticket) bool {
	return person != "" && t.OwnsGrant() &&
		(slices.Contains(t.Grant.Approvers(), person) || c.enrolled(person, t) || c.Own(person, t) || c.Operator(person))
}
