package display

import (
	"encoding/json"
	"net/url"
	"slices"
	"strings"

	"countersign/approvals"
	"countersign/internal/call/request"
)

// Marker replaces a redacted value. The card states the number of redactions, so a caller cannot fake one by
// sending this text.
const Marker = "[redacted]"

// Redaction is the parsed form of a plan's Redact rules. Names are case-insensitive.
type Redaction struct {
	headers, query []string
	// body holds paths of member names into a JSON body. An empty path is all of it.
	body [][]string
	// preview holds paths into the preview, which [Redaction.Preview] applies.
	preview [][]string
	// Unclear is set if a rule cannot be parsed. Everything it might cover is then hidden.
	Unclear bool
}

// NewRedaction reads rules such as "headers.x-token", "query.token", "body.users.ssn" or
// "body". A "*" stands for every name; list indexes may be left out.
func NewRedaction(rules []string) Redaction {
	var r Redaction
	for _, rule := range rules {
		root, rest, _ := strings.Cut(rule, ".")
		if i := strings.IndexByte(root, '['); i >= 0 {
			root, rest = root[:i], root[i:]+"."+rest
		}
		switch strings.ToLower(root) {
		case "headers", "header":
			r.headers = append(r.headers, orAll(rest))
		case "query":
			r.query = append(r.query, orAll(rest))
		case "body":
			r.body = append(r.body, path(rest))
		case "preview":
			r.preview = append(r.preview, path(rest))
		default:
			r.Unclear = true
		}
	}
	return r
}

func orAll(name string) string {
	if name == "" {
		return "*"
	}
	return name
}

// path splits "users[0].ssn", with or without a leading "$.", into users, 0 and ssn.
func path(s string) []string {
	steps := strings.FieldsFunc(s, func(r rune) bool { return r == '.' || r == '[' || r == ']' })
	if len(steps) > 0 && steps[0] == "$" {
		return steps[1:]
	}
	return steps
}

// sensitive are the words that make a header's value a secret whatever the plan says.
var sensitive = []string{"authorization", "cookie", "token", "secret", "key", "password", "credential"}

// HidesHeader reports whether the value of a header is hidden.
func (r Redaction) HidesHeader(name string) bool {
	low := strings.ToLower(name)
	return r.Unclear || slices.ContainsFunc(sensitive, func(word string) bool { return strings.Contains(low, word) }) ||
		slices.ContainsFunc(r.headers, func(rule string) bool { return rule == "*" || strings.EqualFold(rule, name) })
}

// Part is a run of bytes that is either shown or hidden.
type Part struct {
	Text   string
	Hidden bool
}

// QueryParts splits a raw query. It hides the value of a name that cannot be decoded, because a rule might cover it.
func (r Redaction) QueryParts(raw string) []Part {
	if r.Unclear && raw != "" {
		return []Part{{raw, true}}
	}
	spans, _ := pairSpans(raw, r.query) // a query is too short to have too many
	return cutSpans(raw, spans)
}

// Query returns a raw query with [Marker] in place of each hidden value.
func (r Redaction) Query(raw string) string { return join(r.QueryParts(raw), Marker) }

// maxSpans bounds the hidden values in a text of some size, and so the memory for showing it.
func maxSpans(size int) int { return 10_000 + size/16 }

// pairSpans returns the values of the named parameters in a query or a form. It returns false if there are too many.
func pairSpans(text string, names []string) (spans []span, ok bool) {
	for at := 0; at < len(text) && len(names) > 0 && len(spans) <= maxSpans(len(text)); {
		pair := text[at:]
		if end := strings.IndexAny(pair, "&;"); end >= 0 {
			pair = pair[:end]
		}
		if name, _, found := strings.Cut(pair, "="); found && matchesName(name, names) {
			spans = append(spans, span{at + len(name) + 1, at + len(pair)})
		}
		at += len(pair) + 1
	}
	return spans, len(spans) <= maxSpans(len(text))
}

// matchesName also sees through the brackets that some frameworks read as lists and maps.
func matchesName(raw string, names []string) bool {
	name, err := url.QueryUnescape(raw)
	if err != nil {
		return true
	}
	root := request.Root(name)
	return slices.ContainsFunc(names, func(rule string) bool {
		return rule == "*" || strings.EqualFold(rule, name) || strings.EqualFold(strings.ReplaceAll(rule, ".", "_"), root)
	})
}

// BodyParts splits a body. If a rule covers the body but the body cannot be parsed, it hides all of it and returns
// false.
func (r Redaction) BodyParts(call approvals.Call) ([]Part, bool) {
	body := string(call.Body)
	switch {
	case body == "" || (len(r.body) == 0 && !r.Unclear):
		return []Part{{body, false}}, true
	case r.Unclear:
		return []Part{{body, true}}, false
	case slices.ContainsFunc(r.body, func(p []string) bool { return len(p) == 0 }):
		return []Part{{body, true}}, true
	}
	spans, ok := jsonSpans(call.Body, r.body)
	if !ok && request.Read(call).HasPairs() && !json.Valid(call.Body) {
		spans, ok = pairSpans(body, firsts(r.body))
	}
	if !ok {
		return []Part{{body, true}}, false
	}
	return cutSpans(body, spans), true
}

// firsts returns the form field names that match paths: each dotted path, and its first step.
func firsts(paths [][]string) []string {
	var out []string
	for _, p := range paths {
		out = append(out, p[0], strings.Join(p, "."))
	}
	return out
}

type span struct{ from, to int }

func cutSpans(body string, spans []span) []Part {
	out := make([]Part, 0, 2*len(spans)+1)
	at := 0
	for _, s := range spans {
		out = append(out, Part{body[at:s.from], false}, Part{body[s.from:s.to], true})
		at = s.to
	}
	return append(out, Part{body[at:], false})
}

// Call returns a copy of a call with [Marker] in place of each hidden value. complete is false if a value could not be
// located, so that more was hidden.
func (r Redaction) Call(call approvals.Call) (out approvals.Call, complete bool) {
	out = call
	out.Query, out.Headers = r.Query(call.Query), nil
	for _, h := range call.Headers {
		if r.HidesHeader(h.Name) {
			h.Value = Marker
		}
		out.Headers = append(out.Headers, h)
	}
	parts, understood := r.BodyParts(call)
	out.Body = []byte(join(parts, `"`+Marker+`"`))
	return out, understood && !r.Unclear
}

// Preview returns the JSON of a previewed object with [Marker] in place of each hidden value. The rules for the body
// apply too, because the object has the same fields. It returns false if it had to hide everything.
func (r Redaction) Preview(object []byte) ([]byte, bool) {
	r.body = slices.Concat(r.body, r.preview)
	parts, understood := r.BodyParts(approvals.Call{Body: object})
	return []byte(join(parts, `"`+Marker+`"`)), understood
}

func join(parts []Part, marker string) string {
	var b strings.Builder
	for _, p := range parts {
		if p.Hidden {
			p.Text = marker
		}
		b.WriteString(p.Text)
	}
	return b.String()
}
