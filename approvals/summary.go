package approvals

import "encoding/json"

// Summary says in the operator's words what a call does. It is evaluated once, on the redacted call, and frozen on the
// ticket. It quotes the body, so it is encrypted and shredded with the body, and events hold only its digest.
//
// Its texts are bounded but not escaped. They are the caller's data, so escape them wherever they are shown.
type Summary struct {
	// Title is one line, such as "Refund 42.00 EUR to cus_7". It is empty if Error is set.
	Title  string         `json:"title,omitempty"`
	Fields []SummaryField `json:"fields,omitempty"`
	// Numbers are the values that are numbers or money: first those of the title, then those of the fields.
	Numbers []SummaryNumber `json:"numbers,omitempty"`
	// Shows lists the values of the call that the summary shows whole, such as ["body", "items", "0", "sku"].
	Shows [][]string `json:"shows,omitempty"`
	// Redactions is the length of [Plan.Redact] when the summary was evaluated.
	Redactions int `json:"redactions,omitempty"`
	// Error says why there is no summary although the rule has one. It never quotes the call.
	Error string `json:"error,omitempty"`
}

// SummaryField is a labelled value of a [Summary].
type SummaryField struct {
	Label string `json:"label"`
	Value string `json:"value"`
}

// SummaryNumber is a number that a [Summary] shows.
type SummaryNumber struct {
	// Label is the field's label, or "" for a number in the title.
	Label string `json:"label,omitempty"`
	// Value is a decimal number, such as "-9900.00". Money is in major units.
	Value string `json:"value"`
	// Currency is the upper-case code of an amount of money, or "" for a plain number.
	Currency string `json:"currency,omitempty"`
}

const commitSummary = "countersign-summary/v1"

// Digest returns the summary's digest under a ticket's key, or "" for a nil summary.
func (s *Summary) Digest(key Key) string {
	if s == nil {
		return ""
	}
	text, _ := json.Marshal(s) // strings and integers always encode
	return key.Commit(commitSummary, text)
}

// ShownSummary returns the summary to show to people. It is zero if the ticket has none or was shredded. If a stricter
// policy has since redacted more of the call, the summary may quote a hidden value, so only an Error is returned.
// A summary that uses the preview is returned only after [Ticket.ForApprovers].
func (t Ticket) ShownSummary() Summary {
	if p := t.ShownPreview(); p != nil && p.Summary != nil {
		t.Summary = p.Summary
	}
	switch {
	case t.Plan.Run != nil:
		return Summary{Title: "Run " + t.Plan.Run.Name}
	case t.Summary == nil:
		return Summary{}
	case len(t.Plan.Redact) > t.Summary.Redactions:
		return Summary{Error: "the policy redacts more than when the call was submitted"}
	}
	return *t.Summary
}
