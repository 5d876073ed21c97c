package history

import (
	"encoding/json"
	"maps"
	"slices"
	"strings"

	"github.com/goccy/go-yaml"
)

// YAML returns a JSON value of a version as lines of YAML.
func YAML(value any) []string {
	out, err := yaml.MarshalWithOptions(namesFirst(value), yaml.AutoInt())
	if err != nil {
		return []string{text(value)} // JSON is YAML too
	}
	return strings.Split(strings.TrimSpace(string(out)), "\n")
}

// plainList is a list of plain values, which takes one line.
type plainList []any

// MarshalYAML writes the list in brackets.
func (l plainList) MarshalYAML() ([]byte, error) {
	return yaml.MarshalWithOptions([]any(l), yaml.AutoInt(), yaml.Flow(true))
}

// namesFirst orders the fields of each object by key, with the name first.
func namesFirst(value any) any {
	switch v := value.(type) {
	case []any:
		if !slices.ContainsFunc(v, isObject) {
			return plainList(v)
		}
		items := make([]any, 0, len(v))
		for _, item := range v {
			items = append(items, namesFirst(item))
		}
		return items
	case map[string]any:
		var fields yaml.MapSlice
		for _, key := range slices.Sorted(maps.Keys(v)) {
			at := len(fields)
			if key == "name" {
				at = 0
			}
			fields = slices.Insert(fields, at, yaml.MapItem{Key: key, Value: namesFirst(v[key])})
		}
		return fields
	}
	return value
}

// Removed returns the setting as it was, in YAML, or nil if it was off.
func (c Change) Removed() []string {
	was, _ := c.shown()
	return c.asYAML(was)
}

// Added returns the setting as it is now, in YAML, or nil if it is off.
func (c Change) Added() []string {
	_, is := c.shown()
	return c.asYAML(is)
}

// asYAML puts a value below its key, unless it is an object, whose key is in [Change.Setting] anyway.
func (c Change) asYAML(value any) []string {
	var masked any
	if value == nil || json.Unmarshal([]byte(text(value)), &masked) != nil {
		return nil
	}
	if !isObject(masked) {
		masked = map[string]any{c.Path[len(c.Path)-1]: masked}
	}
	return YAML(masked)
}
