package console

import (
	"strings"

	"countersign/api/actions"
	"countersign/approvals"
	"countersign/db/reader"
	"countersign/internal/call/describe"
)

// withPreview returns a ticket with its preview visible, unless the visitor counts as its requester or the preview is
// sensitive.
func (v *visit) withPreview(t approvals.Ticket) approvals.Ticket {
	return v.config.ForApprovers(v.name, t)
}

// describeCall adds the summary and the preview to a sheet. A page has that sheet only after [visit.recordView].
func (v *visit) describeCall(s *sheetView, t approvals.Ticket) {
	s.describe(reader.InFullView(v.config, v.name, t))
	if v.config.WithholdsPreview(v.name, t) && !v.config.Requester(v.name, t) {
		s.Preview = &previewView{Withheld: t.PreviewDigest}
	}
}

func (v *visit) recordView(t approvals.Ticket) error {
	return actions.RecordView(v.ctx(), v.store, v.config, v.actor(), t)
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
	// Withheld is the hash of a sensitive preview that the visitor may not see.
	Withheld string
}

// previewOf returns the preview of a ticket, or nil if there is none to show.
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
