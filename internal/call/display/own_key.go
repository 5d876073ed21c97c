package display

import "countersign/approvals"

// DerivedKey returns the idempotency key that a ticket's unique values give, or "". It reveals nothing about the call.
func DerivedKey(t approvals.Ticket) string {
	if t.Plan.DerivedKey == nil {
		return ""
	}
	return t.Plan.DerivedKey.Value
}

// OwnKey returns the idempotency key that a call has instead of its ticket's id, or "". Operators see it, to find the call
// at its upstream. The caller's key is shown only once the call has ended, and a rule's redact still hides it.
func OwnKey(t approvals.Ticket) string {
	h, own := t.Call.OwnKey(t.Plan.KeyHeader)
	switch {
	case !own || !t.Done():
		return DerivedKey(t)
	case NewRedaction(t.Plan.Redact).namesHeader(h.Name):
		return "[redacted]"
	}
	return h.Value
}
