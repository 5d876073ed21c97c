package mcptool

import (
	"encoding/json"
	"slices"
	"strings"

	"github.com/modelcontextprotocol/go-sdk/mcp"
)

// WrapperProperty holds a structured result that is not an object, for a client older than [Stateless]. The official
// SDKs use the same name.
const WrapperProperty = "result"

// Offer returns a definition that [Read] has accepted, in a form that a client of a revision accepts. Clients reject a
// whole list for one bad definition. The schemas of the result are [json.RawMessage].
func Offer(definition json.RawMessage, revision string) *mcp.Tool {
	fields := decodeObject(definition)
	tool := &mcp.Tool{}
	tool.Name, _ = fields["name"].(string)
	tool.Title, _ = fields["title"].(string)
	tool.Description, _ = fields["description"].(string)
	tool.Meta, _ = fields["_meta"].(map[string]any)
	if json.Unmarshal(Encode(fields["annotations"]), &tool.Annotations) != nil {
		tool.Annotations = nil
	}
	if json.Unmarshal(Encode(fields["icons"]), &tool.Icons) != nil {
		tool.Icons = nil
	}
	// The schemas that need no repair stay as the server wrote them, because models read properties in order.
	var written struct{ InputSchema, OutputSchema json.RawMessage }
	_ = json.Unmarshal(definition, &written) // it is an object
	tool.InputSchema = repaired(written.InputSchema, objectSchema)
	if output := repaired(written.OutputSchema, func(s map[string]any) map[string]any { return outputSchema(s, revision) }); output != nil {
		tool.OutputSchema = output
	}
	return tool
}

// repaired applies a repair to a schema. It returns nil if the repair does.
func repaired(written json.RawMessage, repair func(map[string]any) map[string]any) json.RawMessage {
	schema := decodeObject(written)
	before := Encode(schema)
	if schema = repair(schema); schema == nil {
		return nil
	}
	if after := Encode(schema); string(after) != string(before) {
		return after
	}
	return written
}

// allowsObject reports whether a schema's type includes objects. A missing schema allows anything, and so does the
// empty list that PHP writes for an empty object.
func allowsObject(schema any) bool {
	switch s := schema.(type) {
	case map[string]any:
		types, _ := s["type"].([]any)
		return s["type"] == nil || s["type"] == "object" || slices.Contains(types, any("object"))
	case []any:
		return len(s) == 0
	}
	return schema == nil || schema == true
}

// objectSchema gives a schema the root that all revisions require: the type object, an object for each property, and a
// list of names as required.
func objectSchema(schema map[string]any) map[string]any {
	if schema == nil {
		schema = make(map[string]any)
	}
	schema["type"] = "object"
	properties, ok := schema["properties"].(map[string]any)
	if !ok {
		delete(schema, "properties")
	}
	for name, property := range properties {
		if property == false {
			properties[name] = map[string]any{"not": map[string]any{}}
		} else if _, isObject := property.(map[string]any); !isObject {
			properties[name] = map[string]any{}
		}
	}
	required, ok := schema["required"].([]any)
	if !ok || slices.ContainsFunc(required, func(name any) bool { _, isText := name.(string); return !isText }) {
		delete(schema, "required")
	}
	return schema
}

// outputSchema returns nil for a schema that the client could not use. Results then pass without one.
func outputSchema(schema map[string]any, revision string) map[string]any {
	if schema["type"] == "object" {
		schema = objectSchema(schema)
	}
	switch {
	case schema == nil || hasBrokenReference(schema):
		return nil
	case schema["type"] == "object" || revision >= Stateless:
		return schema
	case allowsObject(schema) || schema["$id"] != nil: // only some results would be wrapped, or references have another base
		return nil
	}
	walk(schema, func(s map[string]any) {
		if ref, _ := s["$ref"].(string); ref == "#" || strings.HasPrefix(ref, "#/") {
			s["$ref"] = "#/properties/" + WrapperProperty + ref[1:]
		}
	})
	wrapper := map[string]any{"type": "object", "properties": map[string]any{WrapperProperty: schema}, "required": []string{WrapperProperty}}
	if dialect := schema["$schema"]; dialect != nil {
		wrapper["$schema"] = dialect
		delete(schema, "$schema")
	}
	return wrapper
}

// hasBrokenReference reports whether a schema has references and does not compile. Clients compile each output schema
// while they list the tools.
func hasBrokenReference(schema map[string]any) bool {
	text := Encode(schema)
	if !strings.Contains(string(text), `"$ref"`) {
		return false
	}
	_, err := new(validation).compile(text)
	return err != nil
}
