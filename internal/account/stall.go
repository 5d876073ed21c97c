package account

import (
	"slices"

	"countersign/approvals"
)

// AskAgain is the advice for a ticket that [NeedsNewRequest].
const AskAgain = "the requester must withdraw the request and ask again"

// ReachedNoOne describes an escalation that asked no one.
const ReachedNoOne = "the escalation reached no one, because its tier has no eligible approver"

// NeedsNewRequest reports whether an approval has lapsed, and too few approvers are left to complete the ticket.
func NeedsNewRequest(t approvals.Ticket) bool {
	return t.State.Open() && t.Stalled != nil && slices.ContainsFunc(t.Decisions, approvals.Decision.Lapsed)
}

// StallOf returns the ticket's stall with any advice in its reason, or nil.
func StallOf(t approvals.Ticket) *approvals.Stall {
	if !NeedsNewRequest(t) {
		return t.Stalled
	}
	return &approvals.Stall{Reason: t.Stalled.Reason + "; " + AskAgain, Since: t.Stalled.Since}
}
