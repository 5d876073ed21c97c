package display

import (
	"encoding/json"
	"slices"
	"strings"

	"countersign/approvals"
	"countersign/internal/call/request"
)

// Marker replaces a redacted value. The card states the number of redactions, so a caller cannot fake one by
// sending this text.
const Marker = "[redacted]"

// Redaction is the parsed form of a plan's Redact rules. It alone decides whether a value is hidden.
//
// Many servers merge the query and the body, so a rule that names a field in one of them also hides it in the other.
// A rule that names no field, such as "body" or "query.*", hides only its own part.
type Redaction struct {
	headers []string
	// query, body and preview hold paths of canonical names. An empty path is all of the part.
	query, body, preview [][]string
	// guess is set by the rule [Guessed].
	guess bool
	// Unclear is set if a rule cannot be parsed. Everything it might cover is then hidden.
	Unclear bool
}

// NewRedaction reads rules such as "headers.x-token", "query.token", "body.users.ssn" or
// "body". A "*" stands for every name; list indexes may be left out.
func NewRedaction(rules []string) Redaction {
	var r Redaction
	for _, rule := range rules {
		switch part, name := cutPart(rule); part {
		case "headers", "header":
			r.headers = append(r.headers, canonical(name))
		case "query":
			r.query = append(r.query, path(name))
		case "body":
			r.body = append(r.body, path(name))
		case "preview":
			r.preview = append(r.preview, path(name))
		case "guessed":
			r.guess = true
		default:
			r.Unclear = true
		}
	}
	return r
}

// cutPart splits "body.users[0].ssn" into the part of the call, in lower case, and the rest.
func cutPart(field string) (part, rest string) {
	end := strings.IndexAny(field, ".[")
	if end < 0 {
		end = len(field)
	}
	return strings.ToLower(field[:end]), strings.TrimPrefix(field[end:], ".")
}

// sensitive are the words that make a header's value a secret whatever the plan says.
var sensitive = []string{"authorization", "cookie", "token", "secret", "key", "password", "credential"}

func (r Redaction) hidesHeader(name string) bool {
	low := strings.ToLower(name)
	return r.namesHeader(name) || slices.ContainsFunc(sensitive, func(word string) bool { return strings.Contains(low, word) })
}

// namesHeader reports whether the plan itself hides a header.
func (r Redaction) namesHeader(name string) bool {
	return r.Unclear || slices.ContainsFunc(r.headers, func(rule string) bool { return rule == "" || rule == "*" || rule == canonical(name) })
}

// Hides reports whether the value of a field is hidden. The field is written as in a condition, such as
// "body.items.0.sku", "args.token" or "form.card[number]".
func (r Redaction) Hides(field string) bool {
	part, name := cutPart(field)
	if _, member := lastStep(name); r.guess && part != "vars" && namesSingle(member, "any") {
		return true
	}
	switch part {
	case "headers":
		return r.hidesHeader(name)
	case "query", "query_all":
		return r.Unclear || r.hidesInQuery(name, "")
	case "form", "form_all":
		return r.Unclear || r.hidesInForm(name, "")
	case "body", "args":
		return r.Unclear || hidesMember(r.bodyPaths(), name)
	case "response":
		inBody, ok := strings.CutPrefix(name, "body")
		return ok && r.OfResponse().Hides("body"+inBody)
	case "preview":
		return r.Unclear || hidesMember(slices.Concat(r.bodyPaths(), r.preview), name)
	}
	return false
}

// maxWrapping is how many objects may lie around a field that a response repeats.
const maxWrapping = 8

// OfResponse returns the redaction of a response's body. A response is likely to repeat the call and the object of the
// preview, and often inside another object, such as "data".
func (r Redaction) OfResponse() Redaction {
	out := Redaction{Unclear: r.Unclear, guess: r.guess}
	for _, p := range slices.Concat(r.bodyPaths(), r.preview) {
		for depth := range maxWrapping + 1 {
			out.body = append(out.body, slices.Concat(slices.Repeat([]string{"*"}, depth), p))
		}
	}
	return out
}

// bodyPaths returns the paths that are hidden in a body.
func (r Redaction) bodyPaths() [][]string { return slices.Concat(r.body, named(r.query)) }

func (r Redaction) hidesInQuery(name, value string) bool {
	return hidesPair(r.query, name, value) || hidesPair(named(r.body), name, value)
}

// hidesInForm hides a nested field of the body with all its siblings, because servers differ in how they nest names.
func (r Redaction) hidesInForm(name, value string) bool {
	root := canonical(request.Root(name))
	sibling := func(p []string) bool { return len(p) > 0 && (p[0] == "*" || p[0] == root) }
	return slices.ContainsFunc(r.body, sibling) || hidesPair(r.bodyPaths(), name, value)
}

// Part is a run of bytes that is shown, or the place of a hidden value. A hidden part has no text.
type Part struct {
	Text   string
	Hidden bool
	// Inner marks a hidden part within a text, where the marker needs no quotes.
	Inner bool
	// Guessed is the name of a value that only the rule [Guessed] hides.
	Guessed string
}

// InBody returns what a body shows for the part.
func (p Part) InBody() string {
	switch {
	case p.Inner:
		return Marker
	case p.Hidden:
		return `"` + Marker + `"`
	}
	return p.Text
}

func (r Redaction) queryParts(raw string) []Part {
	switch {
	case raw == "" || len(r.query)+len(r.body) == 0 && !r.Unclear:
		return cutSpans(raw, r.guessInQuery(raw, nil))
	case r.Unclear:
		return []Part{{Hidden: true}}
	}
	spans, _ := pairSpans(raw, r.hidesInQuery) // a query is too short to have too many
	return cutSpans(raw, r.guessInQuery(raw, spans))
}

// Query returns a raw query with [Marker] in place of each hidden value.
func (r Redaction) Query(raw string) string { return join(r.queryParts(raw)) }

// maxSpans bounds the hidden values in a text of some size, and so the memory for showing it.
func maxSpans(size int) int { return 10_000 + size/16 }

// bodyParts splits a body. If the body may have a hidden value but cannot be parsed, it hides all of it and returns
// false.
func (r Redaction) bodyParts(call approvals.Call) ([]Part, bool) {
	body, paths, reading := string(call.Body), r.bodyPaths(), request.Read(call)
	split := func(spans []span) []Part { return cutSpans(body, r.guessInBody(body, reading, spans)) }
	switch {
	case body == "" || (len(paths) == 0 && !r.Unclear):
		return split(nil), true
	case r.Unclear || slices.ContainsFunc(paths, isEmpty):
		return []Part{{Hidden: true}}, !r.Unclear
	}
	spans, ok := jsonSpans(call.Body, slices.Concat(paths, inPatch(call.Body, paths)))
	if !ok && reading.HasPairs() && !json.Valid(call.Body) {
		spans, ok = pairSpans(body, r.hidesInForm)
	}
	inBody := func(name string) bool {
		name = canonical(name)
		return slices.ContainsFunc(paths, func(p []string) bool { return name == p[0] || name == strings.Join(p, "") })
	}
	switch {
	case ok:
		return split(spans), true
	case len(r.body) == 0 && !reading.BodyMayHave(inBody): // such as an upload with a token in its query
		return split(nil), true
	}
	return []Part{{Hidden: true}}, false
}

// span is the place of a hidden value. guessed and inner are as in [Part], and word marks a guess that is not a whole field.
type span struct {
	from, to    int
	guessed     string
	inner, word bool
}

func cutSpans(body string, spans []span) []Part {
	out := make([]Part, 0, 2*len(spans)+1)
	at := 0
	for _, s := range spans {
		out = append(out, Part{Text: body[at:s.from]}, Part{Hidden: true, Inner: s.inner, Guessed: s.guessed})
		at = s.to
	}
	return append(out, Part{Text: body[at:]})
}

// Call returns a copy of a call with [Marker] in place of each hidden value. complete is false if a value could not be
// located, so that more was hidden.
func (r Redaction) Call(call approvals.Call) (out approvals.Call, complete bool) {
	m := r.Mask(call)
	call.Query, call.Headers = m.QueryText(), m.HeaderTexts()
	call.Body, complete = m.BodyText()
	return call, complete
}

// Preview returns the JSON of a previewed object with [Marker] in place of each hidden value. The rules for the call
// apply too, because the object has the same fields. It returns false if it had to hide everything.
func (r Redaction) Preview(object []byte) ([]byte, bool) {
	r.body, r.query = slices.Concat(r.bodyPaths(), r.preview), nil
	return r.Mask(approvals.Call{Body: object}).BodyText()
}

func join(parts []Part) string {
	var b strings.Builder
	for _, p := range parts {
		if p.Hidden {
			p.Text = Marker
		}
		b.WriteString(p.Text)
	}
	return b.String()
}
