package story

import "countersign/approvals"

// Corrects reports whether a new finding changes the took_effect that a ticket's caller was told. found is nil if an operator
// has repeated the ticket's finding. That is a correction only if the finding was one, and has had no callback.
func Corrects(t approvals.Ticket, found *approvals.Finding) bool {
	told := t
	switch {
	case found != nil:
		t.Finding = found
	case t.Finding == nil, t.Finding.HasCallback:
		return false
	case t.Finding.Earlier > 0: // each finding reverses the one before
		return true
	default:
		told.Finding = nil
	}
	return FinalEffect(t) != FinalEffect(told)
}
