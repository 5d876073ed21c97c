// Package boundedjson decodes JSON from outside within a memory limit.
//
// A limit on the size of the text is not enough. Each "0," in a list becomes a whole element of a slice, even if it has
// the wrong type, so a megabyte can take a gigabyte.
package boundedjson

import (
	"bytes"
	"encoding/json"
	"encoding/json/jsontext"
	"errors"
	"reflect"
	"strings"
	"sync"
)

const (
	// The decoded value may take maxRatio times the size of its text, or minBudget bytes if that is more.
	maxRatio  = 24
	minBudget = 4 << 20
	maxDepth  = 500

	// The approximate sizes of a map, of a value in an interface, and of a map's entry besides its value.
	mapBytes   = 400
	boxBytes   = 24
	entryBytes = 48
)

// ErrTooComplex is the error for a text that would take too much memory or time.
var ErrTooComplex = errors.New("the JSON has too many values for its size, or is nested too deeply")

// Unmarshal is [json.Unmarshal] after a [Check].
func Unmarshal(text []byte, into any) error {
	if err := Check(text, into); err != nil {
		return err
	}
	return json.Unmarshal(text, into)
}

// Check returns [ErrTooComplex] if decoding a text into a value would exceed the limits. It decodes nothing, and leaves
// syntax errors to the decoder. With a nil value it checks only the depth.
func Check(text []byte, into any) error {
	e := estimate{
		in:   jsontext.NewDecoder(bytes.NewBuffer(text), jsontext.AllowDuplicateNames(true), jsontext.AllowInvalidUTF8(true)),
		left: max(maxRatio*len(text), minBudget),
	}
	if err := e.value(reflect.TypeOf(into)); errors.Is(err, ErrTooComplex) {
		return err
	}
	return nil
}

// estimate walks a text together with the type that it is decoded into.
type estimate struct {
	in   *jsontext.Decoder
	left int
}

var (
	anyType     = reflect.TypeFor[any]()
	unmarshaler = reflect.TypeFor[json.Unmarshaler]()
	rawTypes    = map[reflect.Type]bool{reflect.TypeFor[json.RawMessage](): true, reflect.TypeFor[jsontext.Value](): true}
)

// value reads one value. A nil type means that the decoder skips or only copies it.
func (e *estimate) value(t reflect.Type) error {
	t = e.allocate(t)
	token, err := e.in.ReadToken()
	switch kind := token.Kind(); {
	case e.left < 0 || e.in.StackDepth() > maxDepth:
		return ErrTooComplex
	case err != nil:
		return err
	case kind == '[':
		return e.list(t)
	case kind == '{':
		return e.object(t)
	}
	return nil
}

// allocate charges for what a pointer or an interface refers to, and returns the type that holds the value.
func (e *estimate) allocate(t reflect.Type) reflect.Type {
	for t != nil && t.Kind() == reflect.Pointer {
		t = t.Elem()
		e.left -= size(t)
	}
	switch {
	case t == nil || rawTypes[t]:
		return nil
	case t.Kind() == reflect.Interface || reflect.PointerTo(t).Implements(unmarshaler):
		e.left -= boxBytes
		return anyType
	}
	return t
}

func size(t reflect.Type) int { return int(t.Size()) } //nolint:gosec // no type is that large

func (e *estimate) list(t reflect.Type) error {
	var element reflect.Type
	if t == anyType {
		element = anyType
	} else if t != nil && t.Kind() == reflect.Slice {
		element = t.Elem()
	}
	for e.in.PeekKind() != ']' {
		if element != nil {
			e.left -= 2 * size(element) // a slice is copied as it grows
		}
		if err := e.value(element); err != nil {
			return err
		}
	}
	_, err := e.in.ReadToken()
	return err
}

func (e *estimate) object(t reflect.Type) error {
	var fields map[string]reflect.Type
	var element reflect.Type
	switch {
	case t == anyType:
		element, e.left = anyType, e.left-mapBytes
	case t == nil:
	case t.Kind() == reflect.Map:
		element, e.left = t.Elem(), e.left-mapBytes
	case t.Kind() == reflect.Struct:
		fields = fieldsOf(t)
	}
	for n := 0; e.in.PeekKind() != '}'; n++ {
		name, err := e.in.ReadToken()
		if err != nil {
			return err
		}
		if fields != nil {
			element = fields[fold(name.String())]
		} else if element != nil && n >= 8 { // mapBytes covers the first entries
			e.left -= entryBytes + 2*size(element)
		}
		if err := e.value(element); err != nil {
			return err
		}
	}
	_, err := e.in.ReadToken()
	return err
}

// fold makes names equal that encoding/json takes for the same field.
func fold(name string) string { return strings.ToLower(strings.ToUpper(name)) }

var knownFields sync.Map

// fieldsOf returns the types of a struct's fields by their folded JSON names.
func fieldsOf(t reflect.Type) map[string]reflect.Type {
	if known, ok := knownFields.Load(t); ok {
		return known.(map[string]reflect.Type)
	}
	fields := make(map[string]reflect.Type)
	for _, f := range reflect.VisibleFields(t) {
		name, _, _ := strings.Cut(f.Tag.Get("json"), ",")
		if name == "" {
			name = f.Name
		}
		if _, taken := fields[fold(name)]; !taken || len(f.Index) == 1 {
			fields[fold(name)] = f.Type
		}
	}
	knownFields.Store(t, fields)
	return fields
}
