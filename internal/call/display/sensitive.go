package display

import "countersign/approvals"

// HasSensitiveBody reports whether a call has a body that only its full view may show, after the view is recorded. The
// ticket must include its body.
func HasSensitiveBody(t approvals.Ticket) bool {
	return t.Plan.Sensitive && t.Plan.Run == nil && len(t.Call.Body) > 0
}

// WithoutCopiedFields returns a ticket whose summary has only its title, if a form made that summary from all its fields. A
// rule's own summary stays. It differs in that it lists the values of the call that it shows.
func WithoutCopiedFields(t approvals.Ticket) approvals.Ticket {
	if s := t.Summary; s != nil && t.Plan.Form() != "" && len(s.Shows) == 0 {
		t.Summary = &approvals.Summary{Title: s.Title, Redactions: s.Redactions, Error: s.Error}
	}
	return t
}
