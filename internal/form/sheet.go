package form

import (
	"regexp"
	"slices"

	"countersign/approvals"
)

// Why is the name of the input that every form has. No field can have it.
const Why = "_why"

// WhyField returns the input for the justification.
func WhyField() Field {
	return Field{Name: Why, Label: "Why do you need this?", Type: Text, Lines: true}
}

// Defaults returns what a new form has in its inputs, by name.
func Defaults(fields []Field) map[string]string {
	entered := make(map[string]string)
	for _, f := range fields {
		if f.Default != "" {
			entered[f.Name] = f.Default
		}
	}
	return entered
}

// Opening identifies one opened form. It travels with the dialog or the page, and grants nothing.
type Opening struct {
	Form    string `json:"form"`
	Version string `json:"version"`
	// ID is the same in every submit of this opening.
	ID string `json:"id"`
	// Replaces is the ticket that the form changes, or "".
	Replaces string `json:"replaces,omitempty"`
	// Redrawn counts the updates of a dialog in Slack.
	Redrawn uint8 `json:"redrawn,omitempty"`
}

var openingID = regexp.MustCompile(`^[\w-]{16,64}$`)

// Valid reports whether an opening that a client has returned has the right format.
func (o Opening) Valid() bool {
	return openingID.MatchString(o.ID) && (o.Replaces == "" || approvals.ValidTicketID(o.Replaces))
}

// Sheet is an opened form as a screen shows it.
type Sheet struct {
	Opening
	Title  string
	Fields []Field
	// Entered and Mistakes are by the name of the input. The mistake of the form as a whole has the name "".
	Entered, Mistakes map[string]string
	// Sensitive means that the form asks for personal data.
	Sensitive bool
	// Stale means that the screen has other inputs than these, and must be drawn again.
	Stale bool
}

// Inputs returns the fields, and then the input that asks why.
func (s Sheet) Inputs() []Field {
	why := WhyField()
	if s.Sensitive {
		why.Help = "This text can never be erased. Name a case number, and no personal data."
	}
	return append(slices.Clip(s.Fields), why)
}

// MistakeList has all mistakes as text, each on a line with its label.
func (s Sheet) MistakeList() string {
	text := s.Mistakes[""]
	for _, f := range s.Inputs() {
		if mistake := s.Mistakes[f.Name]; mistake != "" {
			text += "\n" + f.Label + ": " + mistake
		}
	}
	return text
}
