package describe

import (
	"slices"
	"strings"

	"countersign/approvals"
	"countersign/internal/call/display"
)

// Sheet is a whole call and the requester's texts, in parts for a web page to lay out. It is redacted and escaped by
// the same code as the card.
type Sheet struct {
	// Method and Address are the request line without the query.
	Method, Address string
	Query           []Piece
	Headers         []SheetHeader
	Body            []Piece
	// BodyBytes is the length of the body as it will be sent.
	BodyBytes int
	// Words are the requester's texts: the justification, on_behalf_of and the callback URL.
	Words []SheetWords
	// Account says what is hidden and spelled out.
	Account []string
	// Obstacle is why the call cannot be approved, or "". It completes "it cannot be approved, because …".
	Obstacle string

	body []display.Part
}

// Piece is a run of text, or a redacted value if Hidden is true.
type Piece struct {
	Text   string
	Hidden bool
}

// SheetHeader is a header of the call.
type SheetHeader struct {
	Name  string
	Value Piece
}

// SheetWords is one of the requester's texts, with a heading.
type SheetWords struct {
	Heading, Text string
	// Minor is true for a text that belongs after the call, or after the terms of a run.
	Minor bool
}

// maxSheet is more than any call takes when every byte of it is spelled out.
const maxSheet = 12 * (approvals.MaxBody + 1<<20)

// NewSheet lays out the call of s.Ticket. obstacle becomes [Sheet.Obstacle].
func NewSheet(s Subject, obstacle string) Sheet {
	e, call := s.begin(maxSheet, exactly), s.Ticket.Call
	e.literal = true // a page has room for both
	e.headers()
	e.body()
	out := Sheet{
		Method: spelled(Verb(call), asciiLine), Address: spelled(s.Address(), asciiLine),
		BodyBytes: e.call.BodySize(), Account: e.account(), Obstacle: obstacle,
	}
	if s.isRun() { // its call is not shown
		out.BodyBytes = display.Mask(s.Ticket).BodySize()
	}
	if query := e.call.Query(); query != nil {
		out.Query = pieces(query, asciiLine)
	}
	for _, h := range e.listed {
		value := Piece{Text: DataLine(h.Value.Text), Hidden: h.Value.Hidden}
		out.Headers = append(out.Headers, SheetHeader{Name: spelled(h.Name, asciiLine), Value: value})
	}
	if e.call.BodySize() > 0 {
		out.body = slices.Clone(e.parts)
		for i := 0; e.crlf && i < len(out.body); i++ {
			out.body[i].Text = strings.ReplaceAll(out.body[i].Text, "\r\n", "\n")
		}
		out.Body = pieces(out.body, lines)
	}
	for _, w := range s.Writings() {
		out.Words = append(out.Words, SheetWords{Heading: w.Heading, Text: spelled(w.text, w.keep), Minor: w.Heading == HeadingResultTo || s.isRun()})
	}
	return out
}

// Readable returns a JSON body with its \u escapes decoded; see [display.Letters].
func (s Sheet) Readable() []Piece {
	read := make([]display.Part, 0, len(s.body))
	for _, p := range s.body {
		read = append(read, display.Part{Text: display.Letters(p.Text), Hidden: p.Hidden})
	}
	return pieces(read, lines)
}

func pieces(parts []display.Part, keep charset) []Piece {
	out := make([]Piece, 0, len(parts))
	for _, p := range parts {
		switch {
		case p.Hidden:
			out = append(out, Piece{Hidden: true})
		case p.Text != "":
			out = append(out, Piece{Text: inOrder(p.Text, keep)})
		}
	}
	return out
}
