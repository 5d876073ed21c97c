package policy

import (
	"countersign/approvals"
	"countersign/internal/form"
	"countersign/internal/text/shorten"
)

// formSummary describes the call of a form with the form's own words. It returns nil for any other call. The summary's
// Shows is empty, so a card still has all values of the call.
func (c *Config) formSummary(plan approvals.Plan, s approvals.Submission) *approvals.Summary {
	if s.RequesterProof == nil || plan.Action != approvals.ActionApprove {
		return nil
	}
	f, known := c.Form(s.RequesterProof.Form)
	if !known {
		return nil
	}
	out := &approvals.Summary{Title: f.Title, Redactions: len(plan.Redact)}
	if form.Hidden(plan) {
		return out
	}
	for _, field := range f.summarized {
		text := s.Call.FormValues[field.Name]
		if text == "" || len(out.Fields) == maxSummaryFields {
			continue
		}
		label, value := shorten.Runes(field.Label, maxSummaryLabel), form.Phrase(field, text)
		if field.Type == form.Choice && value != text {
			value += " (" + text + ")" // approvers must also see what is sent
		}
		out.Fields = append(out.Fields, approvals.SummaryField{Label: label, Value: shorten.Runes(value, maxFieldValue)})
		if field.Type == form.Money || field.Type == form.Integer {
			out.Numbers = append(out.Numbers, approvals.SummaryNumber{Label: label, Value: text, Currency: field.Currency})
		}
	}
	return out
}
