package console

import (
	"strings"

	"countersign/approvals"
	"countersign/internal/call/describe"
)

// withPreview returns a ticket with its preview visible, unless the visitor counts as its requester.
func (v *visit) withPreview(t approvals.Ticket) approvals.Ticket {
	return v.config.ForApprovers(v.name, t)
}

// previewView is the preview on a ticket's sheet. Its texts are not escaped yet.
type previewView struct {
	*approvals.Preview
	// Waiting is set until the preview has been read. Note says if the body was not compared, and what happens if the
	// object changes.
	Waiting bool
	Note    string
	// Creates is set if there is no object, because the call creates it.
	Creates bool
}

// previewOf returns the preview of a ticket that came from [visit.withPreview], or nil if there is none to show.
func previewOf(t approvals.Ticket) *previewView {
	if t.ShownPreview() == nil && !t.AwaitsPreview() {
		return nil
	}
	note := strings.TrimSpace(describe.NotCompared(t) + " " + t.PreviewNote())
	return &previewView{Preview: t.ShownPreview(), Waiting: t.AwaitsPreview(), Note: note, Creates: t.CreatesObject()}
}

// Absent returns the words for the side of a change that has no value.
func (previewView) Absent(c approvals.FieldChange) string {
	before, after := describe.ChangeSides(c)
	if c.Old == "" {
		return before
	}
	return after
}
