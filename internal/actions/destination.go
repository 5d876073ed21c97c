package actions

import (
	"countersign/internal/slack/render"
	"countersign/policy"
)

// WithDestination returns a view with the address and the headers that its ticket is bound to. Every screen gets them
// here, and never from the configuration, which may be another one than the ticket's.
func WithDestination(v render.View, status Status, c *policy.Config) render.View {
	current, _ := c.Upstream(v.Ticket.Call.Upstream)
	to := status.Destination(v.Ticket, current)
	v.BaseURL, v.SetHeaders, v.Unconfirmed = to.BaseURL, to.SetHeaders, to.Unconfirmed
	return v
}
