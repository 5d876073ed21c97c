package describe

import (
	"strings"
	"unicode"

	"countersign/approvals"
	"countersign/internal/call/display"
)

// Ownerless is the warning for a caller whose owners are all inactive.
const Ownerless = "All owners of this caller are inactive. Find out who makes its calls now."

// Unattended is the warning for [approvals.Attendance.Unattended].
const Unattended = "The approvers that this request needs are not at work before its deadline. It expires unless they decide outside their hours."

// Truncated is the warning for a success whose response was cut, and TruncatedMark is its short form.
const (
	Truncated     = "The response was truncated: it was cut at the size limit, or broke off."
	TruncatedMark = "response truncated"
)

// IsOwnerless reports whether a ticket gets the warning [Ownerless].
func IsOwnerless(t approvals.Ticket, dir approvals.Directory) bool {
	return t.State.Open() && dir.Ownerless(t.Caller) && !t.Plan.Personal()
}

const (
	// lineWidth is roughly the width of a line in Slack. maxGap is the run of whitespace that triggers a warning.
	lineWidth = 80
	maxGap    = 5 * lineWidth
)

// HasGap reports whether text follows so much whitespace that an approver might not scroll to it.
func HasGap(t approvals.Ticket) bool {
	body, _ := display.Mask(t).BodyText()
	for _, text := range []string{string(body), t.Justification} {
		width := 0
		for _, r := range strings.ReplaceAll(text, `\u3000`, "\u3000") {
			switch {
			case r == '\n':
				width += lineWidth
			case unicode.IsSpace(r):
				width++
			case width >= maxGap:
				return true
			default:
				width = 0
			}
		}
	}
	return false
}
