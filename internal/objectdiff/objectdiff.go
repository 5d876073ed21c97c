// Package objectdiff lists the fields of a JSON object, and those that a PUT or PATCH changes.
package objectdiff

import (
	"bytes"
	"encoding/json"
	"strings"

	"countersign/approvals"
	"countersign/internal/display"
)

const redacted = `"` + display.Marker + `"`

// Fields returns the values of a JSON object or list. Strings are re-encoded, so that equal strings have equal text. It
// returns false for anything else.
func Fields(object []byte) (out []display.Field, ok bool) {
	ok = display.JSONFields(object, func(f display.Field) {
		var text string
		if f.Value[0] == '"' && json.Unmarshal([]byte(f.Value), &text) == nil {
			f.Value = quote(text)
		}
		out = append(out, f)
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

// Changes compares the body of a call with the fields of its object. Both must be redacted already. A redacted field of
// the body counts as changed. It returns false unless the call is a PUT or PATCH of a JSON object or a form.
func Changes(object []display.Field, call approvals.Call) (out []approvals.FieldChange, ok bool) {
	sent, ok := sentFields(call)
	if !ok {
		return nil, false
	}
	old := make(map[string]string, len(object))
	for _, f := range object {
		old[key(f.Path)] = f.Value
	}
	// set has the paths that the call sets, and lists the names of the lists that it replaces.
	set, lists := make(map[string]bool), make(map[string]bool)
	for _, f := range sent {
		before, repeated := old[key(f.Path)], set[key(f.Path)]
		same := before == f.Value || display.IsForm(call) && quote(before) == f.Value // a form sends numbers as text
		if !same || repeated || f.Value == redacted {
			out = append(out, approvals.FieldChange{Name: f.Name, Old: before, New: f.Value})
		}
		set[key(f.Path)], lists[listOf(f)] = true, true
	}
	for _, f := range object {
		dropped := call.Method == "PUT" || listOf(f) != "" && lists[listOf(f)] || hasParent(f.Path, set)
		if dropped && !set[key(f.Path)] {
			out = append(out, approvals.FieldChange{Name: f.Name, Old: f.Value})
		}
	}
	return out, true
}

var formSteps = strings.NewReplacer("][", "\x00", "[", "\x00", "]", "")

func sentFields(call approvals.Call) ([]display.Field, bool) {
	switch {
	case call.Method != "PUT" && call.Method != "PATCH":
		return nil, false
	case display.IsForm(call):
		fields, ok := display.FormFields(call.Body)
		for i, f := range fields {
			fields[i].Path = strings.Split(formSteps.Replace(f.Name), "\x00")
			if f.Value != redacted {
				fields[i].Value = quote(f.Value)
			}
		}
		return fields, ok
	case display.IsJSON(call) && bytes.HasPrefix(bytes.TrimSpace(call.Body), []byte("{")):
		return Fields(call.Body)
	}
	return nil, false
}

func key(path []string) string { return strings.Join(path, "\x00") }

// listOf returns the name of the outermost list that contains a field, or "".
func listOf(f display.Field) string {
	if name, _, found := strings.Cut(f.Name, "["); found {
		return name
	}
	return ""
}

// hasParent reports whether set has a path that encloses path.
func hasParent(path []string, set map[string]bool) bool {
	for n := 1; n < len(path); n++ {
		if set[key(path[:n])] {
			return true
		}
	}
	return false
}
