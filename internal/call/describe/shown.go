package describe

import (
	"encoding/base64"
	"unicode/utf8"

	"countersign/approvals"
	"countersign/internal/call/display"
)

// Shown is a whole call with the same redactions as its card, but neither truncated nor escaped. It is for programs
// that display the call themselves.
type Shown struct {
	Query   string
	Headers []approvals.Header
	// Body holds a body that is valid UTF-8. BodyBase64 holds any other body.
	Body, BodyBase64 string
	// Complete is true if only the redacted values are missing. It is false if they could not be located and more was
	// hidden. The call cannot be approved then.
	Complete bool
}

// Show returns a ticket's redacted call. If a redacted value cannot be located, the whole part that may contain it is
// hidden.
func Show(t approvals.Ticket) Shown {
	call := display.Mask(t)
	body, complete := call.BodyText()
	out := Shown{Query: call.QueryText(), Headers: call.HeaderTexts(), Complete: complete}
	if utf8.Valid(body) {
		out.Body = string(body)
	} else {
		out.BodyBase64 = base64.StdEncoding.EncodeToString(body)
	}
	return out
}
