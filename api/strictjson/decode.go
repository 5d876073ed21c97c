// Package strictjson decodes request bodies, and refuses JSON that two parsers could read differently.
package strictjson

import (
	"bytes"
	"encoding/json"
	"encoding/json/jsontext"
	jsonv2 "encoding/json/v2"
	"errors"
	"fmt"
	"reflect"
	"slices"
	"strconv"
	"strings"
	"unicode/utf8"

	"countersign/api/problem"
	"countersign/internal/text/boundedjson"
	"countersign/internal/text/jsonedit"
	"countersign/internal/text/lenient"
	"countersign/internal/text/shorten"
)

// maxDepth bounds how deep a request body may nest.
const maxDepth = 64

// Document is a strictly decoded request body.
type Document struct {
	// Raw is the body in UTF-8.
	Raw []byte
	// inexact are the byte ranges of numbers that may not fit a double.
	inexact [][2]int
}

// Decode decodes one JSON value into dst, which points at a struct. It refuses what
// encoding/json accepts and another reader of the same bytes may read differently:
// duplicate and unknown names, names in other case, data after the value, invalid UTF-8,
// unpaired surrogates and deep nesting. Every unknown, missing and mistyped field is
// reported at once, with its JSON pointer.
//
// It accepts what has only one meaning: a byte order mark, UTF-16 that has one, null for an
// optional field or an entry of a map, and a number or boolean where a string is expected.
func Decode(raw []byte, dst any) (Document, error) {
	raw = lenient.UTF8(raw)
	if !utf8.Valid(raw) {
		return Document{}, problem.New(problem.MalformedJSON, "the request body is not valid UTF-8")
	}
	if err := boundedjson.Check(raw, dst); err != nil {
		return Document{}, problem.New(problem.MalformedJSON, "the request body has too many values for its size, or is nested deeper than %d levels", maxDepth)
	}
	doc, err := decodeWalked(raw, dst)
	if err != nil && !json.Valid(raw) { // a syntax error takes precedence
		return Document{}, syntaxFailure(json.Unmarshal(raw, new(json.RawMessage)))
	}
	return doc, err
}

func decodeWalked(raw []byte, dst any) (Document, error) {
	// The walker refuses duplicate names itself, so that it can report their position.
	w := &walker{dec: jsontext.NewDecoder(bytes.NewBuffer(raw), jsontext.AllowDuplicateNames(true), jsontext.AllowInvalidUTF8(true))}
	if err := w.value(reflect.TypeOf(dst).Elem(), "#", 0); err != nil {
		return Document{}, err
	}
	if len(w.items) > 0 {
		return Document{}, problem.List(problem.InvalidBody, w.items)
	}
	if len(w.nullEntries) > 0 && json.Valid(raw) { // editing would drop data after the value
		without, err := jsonedit.WithoutMembers(raw, w.nullEntries)
		if err != nil {
			return Document{}, syntaxFailure(err)
		}
		return decodeWalked(without, dst)
	}
	if len(w.unquoted) > 0 {
		return decodeWalked(quoteRanges(raw, w.unquoted, ""), dst)
	}
	if err := jsonv2.Unmarshal(raw, dst); err != nil {
		return Document{}, problem.New(problem.InvalidBody, "the request body does not fit the schema").Because(err)
	}
	return Document{Raw: raw, inexact: w.inexact}, nil
}

// quoteRanges turns the numbers and booleans at these byte ranges into strings that start with prefix.
func quoteRanges(raw []byte, ranges [][2]int, prefix string) []byte {
	out := make([]byte, 0, len(raw)+(len(prefix)+2)*len(ranges))
	last := 0
	for _, r := range ranges {
		out = append(append(out, raw[last:r[0]]...), '"')
		out = append(append(out, prefix...), raw[r[0]:r[1]]...)
		out, last = append(out, '"'), r[1]
	}
	return append(out, raw[last:]...)
}

func syntaxFailure(err error) *problem.Error {
	var syntax *json.SyntaxError
	if errors.As(err, &syntax) {
		return problem.New(problem.MalformedJSON, "%s, at byte %d", syntax.Error(), syntax.Offset)
	}
	return problem.New(problem.MalformedJSON, "the request body is not JSON").Because(err)
}

// walker compares a document, token by token, with the type it is to be decoded into.
type walker struct {
	dec     *jsontext.Decoder
	items   []problem.Item
	inexact [][2]int
	// unquoted are the byte ranges of numbers and booleans that stand where a string is expected.
	unquoted [][2]int
	// nullEntries are the entries of maps that are null, and so absent.
	nullEntries []jsonedit.Path
}

// value checks the next value against t. A nil type accepts any JSON.
func (w *walker) value(t reflect.Type, at string, depth int) error {
	next := w.dec.PeekKind()
	if next != '{' && next != '[' {
		return w.scalar(t, at)
	}
	if depth++; depth > maxDepth {
		return &problem.Error{Code: problem.MalformedJSON, Detail: fmt.Sprintf("nested deeper than %d levels", maxDepth)}
	}
	if _, err := w.dec.ReadToken(); err != nil {
		return syntaxFailure(err)
	}
	if next == '{' {
		return w.object(w.expect(t, isObject, at), at, depth)
	}
	return w.array(w.expect(t, isArray, at), at, depth)
}

func (w *walker) scalar(t reflect.Type, at string) error {
	text, err := w.dec.ReadValue()
	if err != nil {
		return syntaxFailure(err)
	}
	if end := int(w.dec.InputOffset()); text[0] != '"' && text[0] != 'n' && takesString(t) {
		w.unquoted = append(w.unquoted, [2]int{end - len(text), end})
		return nil
	}
	switch text[0] {
	case '"':
		w.expect(t, isString, at)
		return checkString(text, at)
	case 't', 'f':
		w.expect(t, isBool, at)
	case 'n':
		w.expect(t, isNull, at)
	default:
		w.expect(t, isNumber(json.Number(text)), at)
		if end := int(w.dec.InputOffset()); !exact(string(text)) {
			w.inexact = append(w.inexact, [2]int{end - len(text), end})
		}
	}
	return nil
}

func (w *walker) object(t reflect.Type, at string, depth int) error {
	fields := fieldsOf(t)
	seen := make(map[string]bool)
	for w.dec.PeekKind() != '}' {
		text, err := w.dec.ReadValue()
		if err != nil {
			return syntaxFailure(err)
		}
		unquoted, _ := jsontext.AppendUnquote(nil, text) // checkString reports a bad name
		name := string(unquoted)
		place := childPointer(at, name)
		if err := checkString(text, place); err != nil {
			return err
		}
		if seen[name] {
			return problem.List(problem.MalformedJSON, []problem.Item{{Pointer: shorten.Bytes(place, problem.MaxEcho), Detail: "duplicate name " + problem.Quote(name)}})
		}
		seen[name] = true
		if err := w.value(w.member(t, fields, name, place), place, depth); err != nil {
			return err
		}
	}
	_, err := w.dec.ReadToken()
	for _, f := range fields {
		if f.required && !seen[f.name] {
			w.report(at, "missing field "+problem.Quote(f.name))
		}
	}
	return err
}

// member returns the type of an object's member, and reports an unknown one.
func (w *walker) member(t reflect.Type, fields []field, name, at string) reflect.Type {
	if t == nil {
		return nil
	}
	if t.Kind() == reflect.Map && t.Elem() != anyJSON && w.dec.PeekKind() == 'n' {
		w.nullEntries = append(w.nullEntries, slices.Collect(w.dec.StackPointer().Tokens()))
		return nil
	}
	if t.Kind() == reflect.Map {
		return t.Elem()
	}
	for _, f := range fields {
		switch {
		case f.name != name:
		case !f.required && w.dec.PeekKind() == 'n':
			return nil // null means that the field is absent
		default:
			return f.typ
		}
	}
	if len(w.items) == problem.MaxItems {
		return nil // the list is full, and finding a suggestion is slow
	}
	names := make([]string, 0, len(fields))
	for _, f := range fields {
		names = append(names, f.name)
	}
	detail := "unknown field " + problem.Quote(name)
	if near := problem.Nearest(name, names); near != "" {
		detail += " (did you mean " + problem.Quote(near) + "?)"
	}
	w.report(at, detail)
	return nil
}

func (w *walker) array(t reflect.Type, at string, depth int) error {
	var elem reflect.Type
	if t != nil {
		elem = t.Elem()
	}
	for i := 0; w.dec.PeekKind() != ']'; i++ {
		if err := w.value(elem, childPointer(at, strconv.Itoa(i)), depth); err != nil {
			return err
		}
	}
	_, err := w.dec.ReadToken()
	return err
}

// checkString refuses escapes of half a surrogate pair, which Go replaces silently.
func checkString(quoted []byte, at string) error {
	if bytes.IndexByte(quoted, '\\') < 0 || !loneSurrogate(quoted) {
		return nil
	}
	return problem.List(problem.MalformedJSON, []problem.Item{{Pointer: shorten.Bytes(at, problem.MaxEcho), Detail: "has an unpaired surrogate"}})
}

func (w *walker) report(at, detail string) {
	if len(w.items) < problem.MaxItems {
		w.items = append(w.items, problem.Item{Pointer: shorten.Bytes(at, problem.MaxEcho), Detail: detail})
	}
}

// childPointer returns the JSON pointer of a member or element. It is truncated, or a huge name would be copied for
// each of its children.
func childPointer(at, name string) string {
	return shorten.Bytes(at+"/"+problem.EscapePointer(shorten.Bytes(name, problem.MaxEcho)), problem.MaxEcho)
}

// exact reports whether a number is certain to survive conversion to a double. Every decimal with at most 15 digits and
// a moderate exponent does (IEEE 754).
func exact(number string) bool {
	digits := 0
	for i := range len(number) {
		switch c := number[i]; {
		case c == 'e' || c == 'E':
			return digits <= 15 && len(strings.TrimLeft(number[i+1:], "+-0")) <= 2
		case c == '0' && digits == 0, c == '.', c == '-':
		default:
			digits++
		}
	}
	return digits <= 15
}

func loneSurrogate(raw []byte) bool {
	high := false
	for i := 0; i < len(raw); i++ {
		if raw[i] != '\\' {
			if high {
				return true
			}
			continue
		}
		i++
		unit := uint64(0)
		if i+4 < len(raw) && raw[i] == 'u' {
			unit, _ = strconv.ParseUint(string(raw[i+1:i+5]), 16, 16) // valid JSON has four hex digits here
			i += 4
		}
		low := unit >= 0xDC00 && unit < 0xE000
		if low != high {
			return true
		}
		high = unit >= 0xD800 && unit < 0xDC00
	}
	return high
}

// Distinct returns the document with each number that may not fit a double turned into a string. RFC 8785 rounds
// numbers to doubles, so two requests that differ only in the 17th digit of an account number would otherwise get the
// same ticket.
func (d Document) Distinct() []byte {
	if len(d.inexact) == 0 {
		return d.Raw
	}
	return quoteRanges(d.Raw, d.inexact, `\u0000`)
}
