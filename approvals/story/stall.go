package story

import (
	"slices"

	"countersign/approvals"
)

// AskAgain is the advice for a ticket that [NeedsNewRequest].
const AskAgain = "the requester must withdraw the request and ask again"

// AwaitsUndo is the advice for a ticket that is [Orphaned].
const AwaitsUndo = "It goes on if an operator undoes that edit in time."

// StalledByEdit is the heading for a ticket that is [Orphaned].
const StalledByEdit = "Stalled by an edit"

// ReachedNoOne describes an escalation that asked no one.
const ReachedNoOne = "the escalation reached no one, because its tier has no eligible approver"

// NeedsNewRequest reports whether an approval has lapsed, and too few approvers are left to complete the ticket.
func NeedsNewRequest(t approvals.Ticket) bool {
	return t.State.Open() && t.Stalled != nil && !Orphaned(t) && slices.ContainsFunc(t.Decisions, approvals.Decision.Lapsed)
}

// StallOf returns the ticket's stall with any advice in its reason, or nil.
func StallOf(t approvals.Ticket) *approvals.Stall {
	if !NeedsNewRequest(t) {
		return t.Stalled
	}
	return &approvals.Stall{Reason: t.Stalled.Reason + "; " + AskAgain, Since: t.Stalled.Since, Cause: t.Stalled.Cause}
}

// Orphaned reports whether an open ticket is stalled because the configuration lacks its caller or its requester.
func Orphaned(t approvals.Ticket) bool {
	return t.State.Open() && t.Stalled.IsOrphan()
}

// StallHeading introduces the reason of a stall.
func StallHeading(s *approvals.Stall) string {
	if s.IsOrphan() {
		return StalledByEdit
	}
	return "Too few eligible approvers remain"
}

// StallCause says in a few words why a ticket is stalled.
func StallCause(t approvals.Ticket) string {
	if Orphaned(t) {
		return "its caller or requester is missing from the configuration"
	}
	return "too few approvers remain"
}
