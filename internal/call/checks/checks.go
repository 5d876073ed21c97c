// Package checks says whether a call may be approved, and from where. Package actions enforces the results, and the
// screens use them to offer only what will be accepted. It is apart from actions because a renderer must not need the store.
package checks

import (
	"slices"

	"countersign/approvals"
	"countersign/approvals/story"
	"countersign/internal/call/describe"
	"countersign/internal/call/display"
)

// Unconfirmed is the [Obstacle] for [describe.Subject.Unconfirmed]. Unlike the others, it may be gone in a moment.
const Unconfirmed = "the upstream's configuration changed, and Countersign cannot show where the call goes until its processes agree; " +
	"try again in a moment. If the request is cancelled instead, the caller must submit it again"

// Obstacle returns why no one can approve a call, however much of it is shown, or "". The text completes "it cannot be
// approved, because …". Of the subject, it uses only Ticket, SetHeaders, Moved and Unconfirmed.
func Obstacle(s describe.Subject) string {
	switch t := s.Ticket; {
	case !t.ShreddedAt.IsZero():
		return "its contents were erased"
	case t.Binding(t.Plan.UpstreamDigest).Digest() != t.Digest:
		return "the stored request does not match the fingerprint of the submitted one"
	case s.Moved:
		return "the upstream's configuration changed after the call was submitted, so the caller must submit it again"
	case !redactionsLocated(s):
		return "the parts that its rule redacts could not be located, so all of it is hidden"
	case story.Orphaned(t):
		return story.StallCause(t)
	case s.Unconfirmed:
		return Unconfirmed
	}
	return ""
}

// redactionsLocated reports whether a screen can hide the redacted values and show the rest.
func redactionsLocated(s describe.Subject) bool {
	if s.Ticket.Plan.Run != nil {
		_, located := describe.ShownRun(s.Ticket)
		return located
	}
	call := display.Mask(s.Ticket).WithHeaders(s.SetHeaders)
	if call.Unclear() {
		return false
	}
	if call.BodySize() == 0 {
		return true
	}
	_, located := call.Body()
	return located
}

// CommentRequired reports whether a verdict on a stage needs a comment. It is false if the stage does not exist.
func CommentRequired(t approvals.Ticket, stage int, verdict approvals.Verdict) bool {
	return stage >= 0 && stage < len(t.Plan.Stages) && t.Plan.Stages[stage].Comment.Demands(verdict)
}

// ConfirmMode returns the confirmation mode to apply. An unknown mode counts as the strictest.
func ConfirmMode(mode approvals.Confirm) approvals.Confirm {
	if !slices.Contains(approvals.Confirms(), mode) {
		return approvals.ConfirmCode
	}
	return mode
}

// NeedsFullView reports whether an approval must come from the full view, however short the call is. The rule can demand that.
// So does a restore, because a card may not have its warning yet.
func NeedsFullView(s describe.Subject) bool {
	mode := ConfirmMode(s.Confirm)
	confirmsThere := mode == approvals.ConfirmModal || mode == approvals.ConfirmCode
	restored := s.Ticket.MayHaveBeenMade(s.SetBack)
	showsMore := s.Ticket.PreviewInFullViewOnly() || display.HasSensitiveBody(s.Ticket)
	return confirmsThere || restored || showsMore || CommentRequired(s.Ticket, s.Stage, approvals.Approve)
}
