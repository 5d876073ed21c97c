package form

import (
	"encoding/json"
	"slices"

	"countersign/approvals"
	"countersign/approvals/story"
	"countersign/internal/text/plural"
	"countersign/internal/text/shorten"
)

// recordName is the name of a ticket's [Record] among its form values. No field can have it.
const recordName = "_record"

// maxValue bounds a [Value], in characters.
const maxValue = 200

// Record is what a ticket keeps of its form, which may change later. It is encrypted and shredded with the form's values.
type Record struct {
	Title  string  `json:"title"`
	Values []Value `json:"values,omitempty"`
	Result Result  `json:"result,omitzero"`
}

// Value is what a person entered in a field, as they read it.
type Value struct {
	Label string `json:"label"`
	Text  string `json:"text"`
}

// Result says what a form shows its requester of the upstream's response.
type Result struct {
	// Success and Failure are texts with expressions, or "".
	Success string `json:"success,omitempty"`
	Failure string `json:"failure,omitempty"`
	// Download lets the requester read and save the body.
	Download bool `json:"download,omitempty"`
}

// Disclosure is the part of a [Result] that applies to one person and one ticket now.
type Disclosure struct {
	// Text returns the form's words about the response, which are not escaped. It returns false if they have a gap. It
	// is nil if there are no words for the ticket's outcome.
	Text     func(approvals.Result) (string, bool)
	Download bool
}

// Answer is a [Disclosure] with its text filled in.
type Answer struct {
	// Text is not escaped, and may be "". HasGap means that an expression failed or gave null.
	Text     string
	HasGap   bool
	Download bool
}

// Values lists the fields that are not empty. texts come from [Field.Read].
func Values(fields []Field, texts map[string]string) (out []Value) {
	for _, f := range fields {
		if text := texts[f.Name]; text != "" {
			out = append(out, Value{f.Label, shorten.Runes(Phrase(f, text), maxValue)})
		}
	}
	return out
}

// Phrase is [Field.Shown], with money written as an amount.
func Phrase(f Field, text string) string {
	if f.Type == Money {
		return plural.Decimal(text) + " " + f.Currency
	}
	return f.Shown(text)
}

// Keep adds a record to the form values of a call.
func Keep(call *approvals.Call, r Record) {
	if call.FormValues == nil {
		call.FormValues = make(map[string]string)
	}
	text, _ := json.Marshal(r) // strings and booleans always marshal
	call.FormValues[recordName] = string(text)
}

// RecordOf returns a ticket's record. It returns false if the ticket was shredded, or if release 0.7.0 opened it.
func RecordOf(t approvals.Ticket) (r Record, ok bool) {
	text, ok := t.Call.FormValues[recordName]
	ok = ok && json.Unmarshal([]byte(text), &r) == nil
	return r, ok
}

// Reusable returns a ticket's values for the fields that its form has now. It leaves out an amount whose currency has
// changed, because the same number would ask for another sum.
func Reusable(t approvals.Ticket, fields []Field) map[string]string {
	record, kept := RecordOf(t)
	out := make(map[string]string)
	for _, f := range fields {
		text := t.Call.FormValues[f.Name]
		sameSum := slices.ContainsFunc(record.Values, func(v Value) bool { return v.Text == Phrase(f, text) })
		if f.Type != Money || !kept || sameSum {
			out[f.Name] = text
		}
	}
	return out
}

// Hidden reports whether a plan hides a part of its call. No value of its form may then be shown in Slack, because an
// expression can put any of them into that part.
func Hidden(plan approvals.Plan) bool { return len(plan.Redact) > 0 }

// Answered reports whether a ticket has ended with a response that leaves no doubt about the outcome.
func Answered(t approvals.Ticket) bool {
	sent := t.State == approvals.Succeeded || t.State == approvals.Failed
	return sent && t.Result != nil && !story.RecordedDoubt(t) && !story.Overruled(t)
}

// Changeable reports whether a ticket comes from a form, and has a state in which the form can replace it.
func Changeable(t approvals.Ticket) bool {
	return t.Plan.Form() != "" && (t.State.Open() || t.State == approvals.Approved)
}

// Repeatable reports whether a form's ticket has ended without an effect, and still has its values. A replaced request is
// not repeatable, because it goes on as another ticket.
func Repeatable(t approvals.Ticket) bool {
	noEffect := story.FinalEffect(t) == story.NoEffect
	return t.Plan.Form() != "" && noEffect && t.SupersededBy == "" && t.ShreddedAt.IsZero()
}
