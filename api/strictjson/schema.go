package strictjson

import (
	"encoding/json"
	"fmt"
	"reflect"
	"strings"
	"sync"
)

// jsonKind is the type of a JSON value, as error messages name it.
type jsonKind string

const (
	isObject   jsonKind = "an object"
	isArray    jsonKind = "an array"
	isString   jsonKind = "a string"
	isBool     jsonKind = "true or false"
	isWhole    jsonKind = "a whole number"
	isFraction jsonKind = "a number"
	isNull     jsonKind = "null"
)

var anyJSON = reflect.TypeFor[json.RawMessage]()

// isStringList reports whether a type is a list of strings that also decodes from one string, as api.QueryValues does.
func isStringList(t reflect.Type) bool {
	return t.Kind() == reflect.Slice && t.Elem().Kind() == reflect.String && reflect.PointerTo(t).Implements(reflect.TypeFor[json.Unmarshaler]())
}

func isNumber(n json.Number) jsonKind {
	if strings.ContainsAny(n.String(), ".eE") {
		return isFraction
	}
	return isWhole
}

// expect reports a value of the wrong kind. It returns the type for checking the value's children, or nil if they need
// no check.
func (w *walker) expect(t reflect.Type, got jsonKind, at string) reflect.Type {
	if t == nil {
		return nil
	}
	if t.Kind() == reflect.Pointer {
		t = t.Elem()
	}
	if t == anyJSON {
		return nil
	}
	want := kindOf(t)
	if got == want || (isStringList(t) && got == isString) {
		return t
	}
	detail := fmt.Sprintf("must be %s, not %s", want, got)
	if isStringList(t) {
		detail = fmt.Sprintf("must be a string or an array of strings, not %s", got)
	}
	w.report(at, detail)
	return nil
}

// takesString reports whether a string is valid for the type. It is false for a field that takes any JSON.
func takesString(t reflect.Type) bool {
	if t != nil && t.Kind() == reflect.Pointer {
		t = t.Elem()
	}
	return t != nil && (t.Kind() == reflect.String || isStringList(t))
}

func kindOf(t reflect.Type) jsonKind {
	switch t.Kind() { //nolint:exhaustive // request bodies use only these
	case reflect.Struct, reflect.Map:
		return isObject
	case reflect.Slice:
		return isArray
	case reflect.Bool:
		return isBool
	case reflect.Int, reflect.Int64:
		return isWhole
	default:
		return isString
	}
}

// field is an object member, as a generated struct declares it.
type field struct {
	name     string
	typ      reflect.Type
	required bool
}

var fieldCache sync.Map // reflect.Type → []field

// fieldsOf lists the fields of a struct, none for other types. A field without omitempty
// is required.
func fieldsOf(t reflect.Type) []field {
	if t == nil || t.Kind() != reflect.Struct {
		return nil
	}
	if known, ok := fieldCache.Load(t); ok {
		return known.([]field) //nolint:forcetypeassert // only this function stores
	}
	out := make([]field, 0, t.NumField())
	for i := range t.NumField() {
		f := t.Field(i)
		name, options, _ := strings.Cut(f.Tag.Get("json"), ",")
		out = append(out, field{name: name, typ: f.Type, required: !strings.Contains(options, "omitempty")})
	}
	fieldCache.Store(t, out)
	return out
}
