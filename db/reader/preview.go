package reader

import (
	"countersign/approvals"
	"countersign/policy"
)

// WithPreview returns a ticket with its preview visible, if the person may see the ticket and is not its requester. A
// sensitive preview stays hidden.
func WithPreview(c *policy.Config, person string, t approvals.Ticket) approvals.Ticket {
	if t.Preview == nil || !c.Sees(person, t) {
		return t
	}
	return c.ForApprovers(person, t)
}

// InFullView is [WithPreview] with a sensitive preview too. Call actions.RecordView before you show it.
func InFullView(c *policy.Config, person string, t approvals.Ticket) approvals.Ticket {
	if t.Preview == nil || !c.Sees(person, t) {
		return t
	}
	return c.ForFullView(person, t)
}
