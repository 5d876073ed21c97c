package api

import "countersign/approvals"

// callSummary renders a rule's summary of a call. It returns nil if there is none.
func callSummary(s approvals.Summary) *CallSummary {
	if s.Title == "" && s.Error == "" {
		return nil
	}
	out := &CallSummary{Title: s.Title, Error: s.Error, Fields: make([]SummaryField, 0, len(s.Fields))}
	for _, f := range s.Fields {
		out.Fields = append(out.Fields, SummaryField(f))
	}
	return out
}
