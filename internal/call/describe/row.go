package describe

import (
	"strings"

	"countersign/approvals"
)

// maxLeadFields is how many fields of a summary a row shows.
const maxLeadFields = 3

// LeadFields returns the first fields of a ticket's summary that have a value. They tell apart rows with the same title.
func LeadFields(t approvals.Ticket) (out []approvals.SummaryField) {
	for _, f := range t.ShownSummary().Fields {
		if f.Value != "" && len(out) < maxLeadFields {
			out = append(out, f)
		}
	}
	return out
}

// Lead returns the [LeadFields] on one line, escaped, in at most room [Units]. A long value leaves room for the next ones.
func Lead(t approvals.Ticket, room int) string {
	const separator = " · "
	fields := LeadFields(t)
	parts := make([]string, 0, len(fields))
	for i, f := range fields {
		part := ShortInOrder(f.Label+": "+f.Value, room/(len(fields)-i)-Units(separator))
		parts = append(parts, part)
		room -= Units(part + separator)
	}
	return strings.Join(parts, separator)
}
