// Package objectdiff lists the fields of a JSON object, and what a PUT or PATCH changes in it.
package objectdiff

import (
	"encoding/json"
	"strings"

	"countersign/internal/call/display"
	"countersign/internal/call/request"
)

const (
	redacted = `"` + display.Marker + `"`
	// maxBytes bounds the memory for the fields of one object. Each field repeats the names around it, so they can take
	// a thousand times the size of their text. fieldBytes is what one takes besides those names.
	maxBytes   = 4 << 20
	fieldBytes = 200
)

// Field is one value of an object. Name is its path for people, such as items[0].sku, and Value is JSON.
type Field struct{ Name, Value string }

// Object holds the first fields of a JSON object or list. More counts those that did not fit into memory.
type Object struct {
	Fields []Field
	More   int

	text []byte
}

// Read returns the values of a JSON object or list. It returns false for anything else.
func Read(text []byte) (out Object, ok bool) {
	used := 0
	out.text = text
	ok = display.JSONLeaves(text, func(leaf display.Leaf) {
		if used > maxBytes {
			out.More++
			return
		}
		f := Field{Name: leaf.Name(), Value: plain(leaf.Value)}
		out.Fields, used = append(out.Fields, f), used+fieldBytes+2*len(f.Name)
	})
	return out, ok
}

// plain encodes a JSON string again, so that equal strings have equal text. It leaves other values as they are.
func plain(value string) string {
	if value[0] != '"' {
		return value
	}
	if text, valid := request.Unquote(value); valid {
		return quote(text)
	}
	return value
}

func quote(text string) string {
	var b strings.Builder
	e := json.NewEncoder(&b)
	e.SetEscapeHTML(false)
	_ = e.Encode(text) // a string always encodes
	return strings.TrimSuffix(b.String(), "\n")
}
