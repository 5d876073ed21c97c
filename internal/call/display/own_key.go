package display

import (
	"strings"

	"countersign/approvals"
)

// OwnKey returns the Idempotency-Key that a finished call has instead of its ticket's id, or "". Only operators see it, to
// find the call at its upstream. A rule's redact still hides it.
func OwnKey(t approvals.Ticket) string {
	for _, h := range t.Call.Headers {
		if !t.Done() || !strings.EqualFold(h.Name, "Idempotency-Key") {
			continue
		}
		if NewRedaction(t.Plan.Redact).namesHeader(h.Name) {
			return "[redacted]"
		}
		return h.Value
	}
	return ""
}
