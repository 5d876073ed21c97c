package story

import "countersign/approvals"

// Truncated reports whether a call succeeded, but its stored response is incomplete. Every screen that shows the success
// must say so.
func Truncated(t approvals.Ticket) bool {
	return t.State == approvals.Succeeded && t.Result != nil && t.Result.Truncated
}
