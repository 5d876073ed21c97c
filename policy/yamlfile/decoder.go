package yamlfile

import (
	"cmp"
	"fmt"
	"slices"
	"strings"

	"github.com/goccy/go-yaml/ast"

	"countersign/policy/phrase"
)

// Decoder decodes YAML files and collects all their problems. It does not stop at the first one.
type Decoder struct {
	Src      *Source // the file being decoded
	Label    string  // the field being decoded
	Problems Problems
	Warnings Problems
	// Unread is set when a file could not be parsed. Checks for missing parts are then skipped.
	Unread bool
	// Fixture is set when the file is a fixture, not a configuration.
	Fixture bool
	// Observe, if set, gets the fields that each object may have, and nil for each list. path has the names of the fields
	// that lead there. make reference builds the configuration's JSON Schema from that.
	Observe func(path []string, known Fields)
	path    []string
	// variables are the placeholders found in values; see warnVariable.
	variables map[Pos]string
}

// Word is a string with its position. Empty Text means that the value was absent, or invalid and already reported.
type Word struct {
	Text string
	At   Pos
}

// Field decodes the value of one field into a destination that it closes over.
type Field func(ast.Node)

// Fields maps the names that an object may have to their decoders.
type Fields map[string]Field

// Problem records a mistake that stops the configuration from loading.
func (d *Decoder) Problem(at Pos, hint, format string, args ...any) {
	if name, ok := d.variables[at]; ok {
		hint = fmt.Sprintf("%q is taken literally: variables and templates are not expanded", name)
	}
	d.Problems = append(d.Problems, newProblem(at, hint, format, args...))
}

func newProblem(at Pos, hint, format string, args ...any) Problem {
	message, _ := blankPatterns(fmt.Sprintf(format, args...), 0)
	p := Problem{Message: message, Hint: hint}
	if at.Src != nil {
		p.File, p.Line, p.Column, p.Excerpt = at.Src.Name, at.Line, at.Col, at.excerpt()
	}
	return p
}

// At returns where a node begins.
func (d *Decoder) At(n ast.Node) Pos {
	if m, ok := n.(*ast.MappingNode); ok && len(m.Values) > 0 && !m.IsFlowStyle {
		n = m.Values[0].Key
	}
	tk := n.GetToken()
	if tk == nil || tk.Position == nil {
		return Pos{Src: d.Src, Line: 1, Col: 1}
	}
	return Pos{Src: d.Src, Line: tk.Position.Line, Col: tk.Position.Column}
}

// Object decodes a mapping that may have only the known fields. what names it in messages, with its article. Empty
// optional fields are removed from the mapping, as if they were absent.
func (d *Decoder) Object(n ast.Node, what string, known Fields, required ...string) {
	d.observe(known)
	m, ok := n.(*ast.MappingNode)
	if !ok {
		d.Problem(d.At(n), examples[what], "%s must be a mapping of fields, not %s", what, Kind(n))
		return
	}
	seen := make(map[string]Pos, len(m.Values))
	var kept []*ast.MappingValueNode
	for _, entry := range m.Values {
		key, at, ok := d.Key(entry)
		if !ok {
			continue
		}
		if before, twice := seen[key]; twice {
			d.Problem(at, "", "duplicate field %q, already set on line %d", key, before.Line)
			continue
		}
		seen[key] = at
		if known[key] != nil && !slices.Contains(required, key) && d.omitted(what, key, at, entry.Value) {
			continue
		}
		kept = append(kept, entry)
		d.value(key, at, entry.Value, what, known)
	}
	for _, key := range required {
		if _, ok := seen[key]; !ok {
			d.Problem(d.At(m), "", "%s needs the field %q", what, key)
		}
	}
	m.Values = kept
}

func (d *Decoder) observe(known Fields) {
	if d.Observe != nil {
		d.Observe(d.path, known)
	}
}

// Key returns the name and position of a field. It reports a name that is not a scalar.
func (d *Decoder) Key(entry *ast.MappingValueNode) (string, Pos, bool) {
	at := d.At(entry.Key)
	switch key := entry.Key.(type) {
	case *ast.StringNode:
		return key.Value, at, true
	case *ast.IntegerNode, *ast.BoolNode:
		return key.GetToken().Value, at, true
	}
	d.Problem(at, "", "a field name must be a plain word")
	return "", at, false
}

func (d *Decoder) value(key string, at Pos, n ast.Node, what string, known Fields) {
	decode, ok := known[key]
	switch {
	case ok && IsEmpty(n):
		hint := "remove the field or give it a value"
		if commentedOut(at.text()) {
			hint = commentHint
		}
		d.Problem(at, hint, "the field %q is empty", key)
	case ok:
		d.Label = key
		d.warnVariable(n)
		d.path = append(d.path, key)
		decode(n)
		d.path = d.path[:len(d.path)-1]
	default:
		names := phrase.SortedKeys(known)
		hint := cmp.Or(phrase.DidYouMean(key, names), "the valid fields are "+strings.Join(names, ", "))
		d.Problem(at, hint, "unknown field %q in %s", phrase.Shorten(key), what)
	}
}

// WrongType reports a value of an unexpected type, without repeating it.
func (d *Decoder) WrongType(n ast.Node, message string) {
	d.Problem(d.At(n), "", "%s, not %s", message, Kind(n))
}

// Kind names the type of a value, for messages.
func Kind(n ast.Node) string {
	switch n.(type) {
	case *ast.MappingNode, *ast.MappingValueNode:
		return "a mapping"
	case *ast.SequenceNode:
		return "a list"
	case *ast.IntegerNode:
		return "a number"
	case *ast.FloatNode, *ast.InfinityNode, *ast.NanNode:
		return "a decimal number"
	case *ast.BoolNode:
		return "true or false"
	case *ast.NullNode, nil:
		return "nothing"
	default:
		return "text"
	}
}

// List decodes each item of a sequence of at least one. A single value counts as a list of one.
func (d *Decoder) List(what string, item Field) Field {
	return func(n ast.Node) {
		d.observe(nil)
		seq, ok := n.(*ast.SequenceNode)
		switch {
		case !ok && isCommaList(n):
			d.Problem(d.At(n), "write [first, second]", "%s has a comma but no brackets", what)
		case !ok:
			item(n)
		case len(seq.Values) == 0:
			d.Problem(d.At(n), "remove the field or give it a value", "%s is an empty list", what)
		case len(seq.Values) > maxItems:
			d.Problem(d.At(n), "", "%s has %d items, at most %d are allowed", what, len(seq.Values), maxItems)
		default:
			d.items(seq, what, item)
		}
	}
}

func isCommaList(n ast.Node) bool {
	text, ok := n.(*ast.StringNode)
	return ok && strings.Contains(text.Value, ",")
}

// CappedList is like List, with at most so many items.
func (d *Decoder) CappedList(what string, most int, item Field) Field {
	return func(n ast.Node) {
		if seq, ok := n.(*ast.SequenceNode); ok && len(seq.Values) > most {
			d.Problem(d.At(n), "", "%s has %d items, at most %d are allowed", what, len(seq.Values), most)
			return
		}
		d.List(what, item)(n)
	}
}

// OneOrMore decodes one item, or a list of at most so many.
func (d *Decoder) OneOrMore(what string, most int, item Field) Field {
	return func(n ast.Node) {
		d.observe(nil)
		if _, many := n.(*ast.SequenceNode); many {
			d.CappedList(what, most, item)(n)
			return
		}
		item(n)
	}
}

// maxItems bounds every list.
const maxItems = 5000

func (d *Decoder) items(seq *ast.SequenceNode, what string, item Field) {
	for _, n := range seq.Values {
		if IsEmpty(n) {
			d.Problem(d.At(seq), "", "%s has an empty item", what)
			continue
		}
		d.warnVariable(n)
		item(n)
	}
}

// Texts returns the text of each word.
func Texts(words []Word) []string {
	if len(words) == 0 {
		return nil
	}
	out := make([]string, len(words))
	for i, w := range words {
		out[i] = w.Text
	}
	return out
}

// Each decodes a value, or every value of a list.
func (d *Decoder) Each(n ast.Node, item Field) {
	d.observe(nil)
	seq, ok := n.(*ast.SequenceNode)
	if !ok {
		item(n)
		return
	}
	for _, value := range seq.Values {
		item(value)
	}
}

// Mapping decodes an object with arbitrary field names.
func (d *Decoder) Mapping(n ast.Node, entry func(name string, at Pos, value ast.Node)) {
	m, ok := n.(*ast.MappingNode)
	if !ok {
		d.WrongType(n, d.Label+" must be a mapping")
		return
	}
	seen := make(map[string]bool)
	for _, e := range m.Values {
		name, at, ok := d.Key(e)
		switch {
		case !ok:
		case seen[name]:
			d.Problem(at, "", "duplicate field %q", phrase.Shorten(name))
		default:
			seen[name] = true
			entry(name, at, e.Value)
		}
	}
}

// HasField reports whether a mapping has a field.
func HasField(m *ast.MappingNode, name string) bool {
	return slices.ContainsFunc(m.Values, func(v *ast.MappingValueNode) bool {
		key, ok := v.Key.(*ast.StringNode)
		return ok && key.Value == name
	})
}

// WithPos wraps a field's decoder and records the field's position.
func (d *Decoder) WithPos(at *Pos, decode Field) Field {
	return func(n ast.Node) {
		*at = d.At(n)
		decode(n)
	}
}
