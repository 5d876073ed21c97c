package display

import (
	"encoding/json"
	"slices"

	"countersign/approvals"
	"countersign/internal/call/request"
)

// Masked is the query, the headers and the body of a call as people may see them. No method returns a hidden value.
// Code that shows a call must use it: the linter forbids that code to read those fields of [approvals.Call].
//
// Each part is masked when it is asked for. A Masked is not safe for concurrent use.
type Masked struct {
	call    approvals.Call
	reading *request.Reading
	rules   Redaction
}

// Mask returns a ticket's call as people may see it.
func Mask(t approvals.Ticket) Masked { return NewRedaction(t.Plan.Redact).Mask(t.Call) }

// Mask returns a call as people may see it.
func (r Redaction) Mask(call approvals.Call) Masked {
	return Masked{call: call, reading: request.Read(call), rules: r}
}

// WithHeaders adds the headers that the upstream's configuration sets.
func (m Masked) WithHeaders(set map[string]string) Masked {
	return m.rules.Mask(request.WithHeaders(m.call, set))
}

// Unclear reports whether everything is hidden, because a rule cannot be parsed.
func (m Masked) Unclear() bool { return m.rules.Unclear }

// Query splits the raw query. It returns nil if the call has none.
func (m Masked) Query() []Part {
	if m.call.Query == "" {
		return nil
	}
	return m.rules.queryParts(m.call.Query)
}

// QueryText returns the raw query with [Marker] in place of each hidden value.
func (m Masked) QueryText() string { return m.rules.Query(m.call.Query) }

// GuardsQuery reports whether the call has a query, and a rule names the query or hides a value in it.
func (m Masked) GuardsQuery() bool {
	return m.call.Query != "" && (len(m.rules.query) > 0 || slices.ContainsFunc(m.Query(), isHidden))
}

// HidesAny reports whether the query, a header or the body has a hidden value.
func (m Masked) HidesAny() bool {
	body, _ := m.Body()
	inHeader := slices.ContainsFunc(m.Headers(), func(h Header) bool { return h.Value.Hidden })
	return inHeader || slices.ContainsFunc(m.Query(), isHidden) || slices.ContainsFunc(body, isHidden)
}

// RedactsAny is [Masked.HidesAny] without the headers that are hidden under any plan.
func (m Masked) RedactsAny() bool {
	m.call.Headers = slices.DeleteFunc(slices.Clone(m.call.Headers), func(h approvals.Header) bool {
		return m.rules.hidesHeader(h.Name) && !m.rules.namesHeader(h.Name)
	})
	return m.HidesAny()
}

func isHidden(p Part) bool { return p.Hidden }

// Header is a header whose value may be hidden.
type Header struct {
	Name  string
	Value Part
}

// Headers returns the headers in order.
func (m Masked) Headers() (out []Header) {
	for _, h := range m.call.Headers {
		value := Part{Text: h.Value}
		if m.rules.hidesHeader(h.Name) {
			value = Part{Hidden: true}
		}
		out = append(out, Header{h.Name, value})
	}
	return out
}

// HeaderTexts returns the headers with [Marker] in place of each hidden value.
func (m Masked) HeaderTexts() (out []approvals.Header) {
	for _, h := range m.Headers() {
		out = append(out, approvals.Header{Name: h.Name, Value: join([]Part{h.Value})})
	}
	return out
}

// Body splits the body. If a hidden value cannot be located, it hides all of the body and returns false.
func (m Masked) Body() ([]Part, bool) { return m.rules.bodyParts(m.call) }

// BodyText returns the body with the [Marker] in place of each hidden value. complete is false if more was hidden.
func (m Masked) BodyText() (text []byte, complete bool) {
	parts, located := m.Body()
	text = make([]byte, 0, m.BodySize())
	for _, p := range parts {
		text = append(text, p.InBody()...)
	}
	return text, located && !m.rules.Unclear
}

// BodySize returns the size of the body as it is sent, in bytes.
func (m Masked) BodySize() int { return len(m.call.Body) }

// IsJSON is [request.Reading.IsJSON].
func (m Masked) IsJSON() bool { return m.reading.IsJSON() }

// IsForm is [request.Reading.IsForm].
func (m Masked) IsForm() bool { return m.reading.IsForm() }

// SharedNames is [request.Reading.SharedNames].
func (m Masked) SharedNames() int { return m.reading.SharedNames() }

// ValidJSON reports whether the body is JSON, whatever type the call declares.
func (m Masked) ValidJSON() bool { return json.Valid(m.call.Body) }

// Binary returns the [BinaryRuns] and the [ProtobufText] of a body that has binary data, unless a rule names a part of it.
func (m Masked) Binary() (runs []Run, text string) {
	if runs = BinaryRuns(m.call); runs == nil {
		return nil, ""
	}
	parts, _ := m.Body()
	if slices.ContainsFunc(parts, func(p Part) bool { return p.Hidden && !p.Inner }) {
		return nil, ""
	}
	if len(parts) > 1 { // a multipart form with a file and a secret
		m.call.Body, _ = m.BodyText()
		runs = BinaryRuns(m.call)
	}
	return runs, ProtobufText(m.call)
}
