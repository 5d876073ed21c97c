// Package objectdiff lists the fields of a JSON object, and those that a PUT or PATCH changes.
package objectdiff

import (
	"bytes"
	"encoding/json"
	"strings"

	"countersign/approvals"
	"countersign/internal/call/display"
	"countersign/internal/call/request"
)

const (
	redacted = `"` + display.Marker + `"`
	// separator joins the steps of a path. It is not UTF-8, so no step contains it.
	separator = "\xff"
	// maxBytes bounds the memory for the fields of one object. Each field repeats the names around it, so they can take
	// a thousand times the size of their text. fieldBytes is what one takes besides those names, with its map entries.
	maxBytes   = 4 << 20
	fieldBytes = 200
)

// Field is one value of an object. Name is its path for people, such as items[0].sku, and Value is JSON.
type Field struct {
	Name, Value string

	key string
}

// Object holds the first fields of a JSON object or list. More counts those that did not fit into memory.
type Object struct {
	Fields []Field
	More   int
}

// Read returns the values of a JSON object or list. Strings are re-encoded, so that equal strings have equal text. It
// returns false for anything else.
func Read(text []byte) (out Object, ok bool) {
	used := 0
	ok = display.JSONLeaves(text, func(leaf display.Leaf) {
		if used > maxBytes {
			out.More++
			return
		}
		f := Field{Name: leaf.Name(), Value: leaf.Value, key: strings.Join(leaf.Path, separator)}
		if f.Value[0] == '"' {
			if value, valid := request.Unquote(f.Value); valid {
				f.Value = quote(value)
			}
		}
		out.Fields, used = append(out.Fields, f), used+fieldBytes+len(f.Name)+len(f.key)
	})
	return out, ok
}

func quote(text string) string {
	var b strings.Builder
	e := json.NewEncoder(&b)
	e.SetEscapeHTML(false)
	_ = e.Encode(text) // a string always encodes
	return strings.TrimSuffix(b.String(), "\n")
}

// Changes compares the body of a call with its object. Both must be redacted already. A redacted field of the body
// counts as changed. Changes returns false unless the call is a PUT or PATCH of a JSON object or a form. It also returns
// false if either side has too many fields, or if the query may override a field of the body.
func Changes(object Object, call approvals.Call) (out []approvals.FieldChange, ok bool) {
	r := request.Read(call)
	sent, ok := sentFields(r, call)
	if !ok || object.More > 0 || r.SharedNames() > 0 {
		return nil, false
	}
	old := make(map[string]string, len(object.Fields))
	for _, f := range object.Fields {
		old[f.key] = f.Value
	}
	// set has the paths that the call sets, and lists the names of the lists that it replaces.
	set, lists, form := make(map[string]bool), make(map[string]bool), r.IsForm()
	for _, f := range sent {
		before, repeated := old[f.key], set[f.key]
		same := !repeated && (before == f.Value || form && quote(before) == f.Value) // a form sends numbers as text
		if !same || f.Value == redacted {
			out = append(out, approvals.FieldChange{Name: f.Name, Old: before, New: f.Value})
		}
		set[f.key], lists[listOf(f)] = true, true
	}
	for _, f := range object.Fields {
		dropped := call.Method == "PUT" || listOf(f) != "" && lists[listOf(f)] || hasParent(f.key, set)
		if dropped && !set[f.key] {
			out = append(out, approvals.FieldChange{Name: f.Name, Old: f.Value})
		}
	}
	return out, true
}

var formSteps = strings.NewReplacer("][", separator, "[", separator, "]", "")

func sentFields(r *request.Reading, call approvals.Call) (out []Field, ok bool) {
	switch {
	case call.Method != "PUT" && call.Method != "PATCH":
	case r.IsForm():
		fields, ok := display.FormFields(call.Body)
		for _, f := range fields {
			if f.Value != redacted {
				f.Value = quote(f.Value)
			}
			out = append(out, Field{Name: f.Name, Value: f.Value, key: formSteps.Replace(f.Name)})
		}
		return out, ok
	case r.IsJSON() && bytes.HasPrefix(bytes.TrimSpace(call.Body), []byte("{")):
		sent, ok := Read(call.Body)
		return sent.Fields, ok && sent.More == 0
	}
	return nil, false
}

// listOf returns the name of the outermost list that contains a field, or "".
func listOf(f Field) string {
	if name, _, found := strings.Cut(f.Name, "["); found {
		return name
	}
	return ""
}

// hasParent reports whether set has a path that encloses the one with this key.
func hasParent(key string, set map[string]bool) bool {
	for end := range len(key) {
		if key[end] == separator[0] && set[key[:end]] {
			return true
		}
	}
	return false
}
