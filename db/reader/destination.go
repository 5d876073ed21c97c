package reader

import (
	"time"

	"countersign/approvals"
	"countersign/internal/call/describe"
	"countersign/policy"
)

// Status is the part of [db.Store] that knows what happened around a ticket. Its methods read only memory.
type Status interface {
	Destination(t approvals.Ticket, current policy.Upstream) policy.Destination
	Outdated(config string) bool
	SetBack() time.Time
}

// WithDestination returns a subject with the address and the headers that its ticket is bound to. Every screen gets them
// here, and never from the configuration, which may be another one than the ticket's.
func WithDestination(s describe.Subject, status Status, c *policy.Config) describe.Subject {
	current, _ := c.Upstream(s.Ticket.Call.Upstream)
	to := status.Destination(s.Ticket, current)
	s.BaseURL, s.SetHeaders, s.Unconfirmed = to.BaseURL, to.SetHeaders, to.Unconfirmed
	return s
}
