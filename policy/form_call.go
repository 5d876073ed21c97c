package policy

import (
	"bytes"
	"cmp"
	"encoding/json"
	"net/url"
	"slices"
	"strconv"
	"strings"

	"countersign/approvals"
	"countersign/internal/call/callcheck"
	"countersign/policy/cel"
)

// textTemplate is a text with expressions between {{ and }}.
type textTemplate struct {
	// literals has the text before each expression, and that after the last.
	literals    []string
	expressions []*cel.Expression
}

// sole returns the expression that is all of the text, or nil.
func (t textTemplate) sole() *cel.Expression {
	if len(t.expressions) == 1 && strings.TrimSpace(t.literals[0]+t.literals[1]) == "" {
		return t.expressions[0]
	}
	return nil
}

// valueTemplate is a value in a form's call: an object, a list, a text, or else a constant.
type valueTemplate struct {
	object, list bool
	// names has the name of each item of an object.
	names    []string
	items    []valueTemplate
	text     *textTemplate
	constant any
}

// members is a JSON object that keeps its order.
type members struct {
	names  []string
	values []any
}

// MarshalJSON implements [json.Marshaler].
func (m members) MarshalJSON() ([]byte, error) {
	parts := make([][]byte, len(m.names))
	for i, name := range m.names {
		parts[i] = slices.Concat(plainJSON(name), []byte(":"), plainJSON(m.values[i]))
	}
	return slices.Concat([]byte("{"), bytes.Join(parts, []byte(",")), []byte("}")), nil
}

// plainJSON encodes a value without escaping <, > and &, so that approvers read what was typed.
func plainJSON(v any) []byte {
	var out bytes.Buffer
	e := json.NewEncoder(&out)
	e.SetEscapeHTML(false)
	if err := e.Encode(v); err != nil {
		panic(err) // templates and expressions give only JSON values
	}
	return bytes.TrimSuffix(out.Bytes(), []byte("\n"))
}

// callBuilder fills the templates of one call. It encodes each value for its place, so no value changes the call's shape.
type callBuilder struct {
	fields    map[string]any
	requester map[string]string
	paths     callcheck.PathOptions
	mistakes  FormMistakes
	// constantsOnly leaves out each value that has an expression.
	constantsOnly bool
}

func (b *callBuilder) build(t FormCall) approvals.Call {
	call := approvals.Call{Upstream: t.Upstream, Method: t.Method, Path: b.join(t.path, b.segment), Query: b.parameters(t.query)}
	switch {
	case t.body != nil:
		body, _ := b.value(*t.body)
		callcheck.SetJSONBody(&call, plainJSON(body))
	case t.form != nil:
		call.Headers = []approvals.Header{{Name: "Content-Type", Value: "application/x-www-form-urlencoded"}}
		call.Body = []byte(b.parameters(t.form))
	}
	return call
}

// blame records a mistake at the first field that an expression reads.
func (b *callBuilder) blame(e *cel.Expression, mistake string) {
	names, _ := e.FormFields()
	name := cmp.Or(names...)
	b.mistakes[name] = cmp.Or(b.mistakes[name], mistake)
}

func (b *callBuilder) evaluate(e *cel.Expression) any {
	names, only := e.FormFields()
	if only {
		if amount, exact := b.fields[names[0]].(json.Number); exact { // CEL would make a float of it
			return amount
		}
	}
	value, err := e.EvalForm(b.fields, b.requester)
	if err == nil {
		return value
	}
	switch empty := slices.IndexFunc(names, func(name string) bool { return b.fields[name] == nil }); {
	case empty >= 0:
		b.mistakes[names[empty]] = "The call cannot be built without this value."
	case b.requester["email"] == "" && slices.Contains(e.Fields, "requester.email"):
		b.mistakes[""] = "This form needs your e-mail address, and Countersign knows no confirmed one. Ask an operator to list it under people."
	default:
		b.blame(e, "The call cannot be built from this: "+e.Explain(err)+".")
	}
	return ""
}

// value fills a template. present is false if it is an empty optional field, whose key is left out.
func (b *callBuilder) value(t valueTemplate) (value any, present bool) {
	switch {
	case t.object || t.list:
		filled := members{values: []any{}}
		for i, item := range t.items {
			value, present := b.value(item)
			if !present {
				continue
			}
			filled.values = append(filled.values, value)
			if t.object {
				filled.names = append(filled.names, t.names[i])
			}
		}
		if t.list {
			return filled.values, true
		}
		return filled, true
	case t.text == nil:
		return t.constant, true
	case b.constantsOnly && len(t.text.expressions) > 0:
		return nil, false
	}
	e := t.text.sole()
	if e == nil {
		return b.join(*t.text, func(_ *cel.Expression, text string) string { return text }), true
	}
	if names, only := e.FormFields(); only && b.fields[names[0]] == nil {
		return nil, false
	}
	return b.evaluate(e), true
}

// join fills a text. encode prepares the value of each expression for its place.
func (b *callBuilder) join(t textTemplate, encode func(*cel.Expression, string) string) string {
	out := []string{t.literals[0]}
	for i, e := range t.expressions {
		out = append(out, encode(e, b.scalar(b.evaluate(e))), t.literals[i+1])
	}
	return strings.Join(out, "")
}

func (b *callBuilder) scalar(value any) string {
	switch v := value.(type) {
	case string:
		return v
	case json.Number:
		return v.String()
	case bool:
		return strconv.FormatBool(v)
	}
	b.mistakes[""] = "This form puts a list, an object or null where text is needed. Tell an operator."
	return ""
}

// segment encodes a value in a path. A slash stays within its segment only if the upstream routes before it decodes.
func (b *callBuilder) segment(e *cel.Expression, text string) string {
	encoded := escapeComponent(text)
	parts := strings.FieldsFunc(text, func(r rune) bool { return r == '/' || r == '\\' })
	climbs := slices.ContainsFunc(parts, func(part string) bool { return strings.Trim(part, ". ") == "" })
	splits := !slices.Equal(parts, []string{text}) && (!b.paths.ExactRouting || b.paths.ObjectKeys)
	switch err := b.paths.Check("/" + encoded); {
	case len(parts) > 0 && splits:
		b.blame(e, "This is a part of an address, so it cannot have a slash or a backslash.")
	case len(parts) == 0 || climbs:
		b.blame(e, "This is a part of an address, so it cannot be empty, or have a part that is only dots.")
	case err != nil:
		b.blame(e, "This is a part of an address, and has a character that is not allowed there.")
	}
	return encoded
}

// parameters fills a query or a URL-encoded form. A list repeats its name, and null leaves it out. t may be nil.
func (b *callBuilder) parameters(t *valueTemplate) string {
	if t == nil {
		return ""
	}
	var pairs []string
	for i, name := range t.names {
		value, _ := b.value(t.items[i])
		values, isList := value.([]any)
		if !isList && value != nil {
			values = []any{value}
		}
		for _, one := range values {
			pairs = append(pairs, escapeComponent(name)+"="+escapeComponent(b.scalar(one)))
		}
	}
	return strings.Join(pairs, "&")
}

// escapeComponent percent-encodes all but letters, digits and -._~.
func escapeComponent(text string) string {
	return strings.ReplaceAll(url.QueryEscape(text), "+", "%20")
}
