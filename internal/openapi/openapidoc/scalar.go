package openapidoc

import (
	"encoding/json"
	"fmt"
	"regexp"
	"slices"

	"go.yaml.in/yaml/v4"
)

var leadingZeros = regexp.MustCompile(`^(?:\+|(-))?0+(\d+)$`)

// spelled is a number or boolean that YAML writes differently from JSON, such as 01234 or True.
type spelled struct {
	text  string
	value any
}

func (s spelled) String() string { return s.text }

func (s spelled) MarshalJSON() ([]byte, error) { return json.Marshal(s.value) }

// withSpelling adds the written text to the value of a node, or to its items.
func withSpelling(n *yaml.Node, value any) any {
	if n.Kind == yaml.AliasNode {
		n = n.Alias
	}
	switch v := value.(type) {
	case []any:
		for i, item := range v {
			v[i] = withSpelling(n.Content[i], item)
		}
	case json.Number, bool:
		if fmt.Sprint(v) != n.Value {
			return spelled{n.Value, v}
		}
	}
	return value
}

// Value returns a schema's default, const or enum value, ready to be encoded as JSON. If the schema takes only text, a
// number or boolean becomes the text that the document has, because authors often omit the quotes.
func (d *Document) Value(schema Object, value any) any {
	switch v := value.(type) {
	case []any:
		var items Object
		for _, member := range d.Members(schema, "allOf") {
			if items == nil {
				items = member.Child("items")
			}
		}
		out := make([]any, len(v))
		for i, item := range v {
			out[i] = d.Value(items, item)
		}
		return out
	case json.Number, bool, spelled:
		if slices.ContainsFunc(d.Members(schema, "allOf"), takesOnlyText) {
			return fmt.Sprint(v)
		}
	}
	return value
}

func takesOnlyText(schema Object) bool {
	return slices.Equal(slices.DeleteFunc(schema.Texts("type"), func(name string) bool { return name == "null" }), []string{"string"})
}
