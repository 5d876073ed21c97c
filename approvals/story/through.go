package story

import (
	"strings"

	"countersign/approvals"
)

// Through says how a call was approved, if that was not by its rule's own approvers.
type Through struct {
	// Cover is "standing approval" or "run" if one approved the call.
	Cover string
	// BrokeGlass is true if someone approved in place of the rule's approvers, and OwnCall if that was a requester.
	BrokeGlass, OwnCall bool
}

// ThroughOf reads the approvals that count.
func ThroughOf(t approvals.Ticket) (through Through) {
	for _, d := range t.Approvals() {
		through.BrokeGlass = through.BrokeGlass || d.Verdict == approvals.GlassBroken
		through.OwnCall = through.OwnCall || t.OwnBypass(d)
	}
	switch {
	case !t.UsesGrant():
	case t.Grant.Run != nil:
		through.Cover = "run"
	default:
		through.Cover = "standing approval"
	}
	return through
}

// String is the column approved_through of the spreadsheet and of audit.records.
func (t Through) String() string {
	text := t.Cover
	if t.BrokeGlass {
		text = strings.TrimPrefix(text+", break glass", ", ")
	}
	if t.OwnCall {
		text += " on their own call"
	}
	return text
}
