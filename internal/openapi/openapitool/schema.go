package openapitool

import (
	"encoding/json"
	"fmt"
	"maps"
	"regexp"
	"slices"

	"countersign/internal/openapi/openapidoc"
)

// Limits on a schema as JSON. References are inlined, so a small document could expand without end.
const (
	// MaxSchema bounds the InputSchema of a tool, which takes room in an agent's context.
	MaxSchema = 32 << 10
	// maxChecked bounds a schema that arguments are checked against.
	maxChecked = 256 << 10
)

// levels says how far a schema goes. An argument is at level 0, and its properties are at level 1.
type levels struct {
	properties   int // the last level whose properties are listed; values below the next have only their types
	descriptions int // the last level that has descriptions
}

// A schema gets the first levels with which it fits.
var (
	shownLevels   = []levels{{32, 32}, {32, 3}, {32, 2}, {32, 1}, {7, 1}, {6, 1}, {5, 1}, {4, 1}, {3, 1}, {2, 1}, {1, 1}, {0, 1}, {0, 0}, {-1, 0}, {-1, -1}, {-2, -1}}
	checkedLevels = []levels{{32, -1}, {8, -1}, {5, -1}, {3, -1}, {1, -1}, {0, -1}, {-1, -1}, {-2, -1}}
)

// schema is a JSON Schema.
type schema = map[string]any

// fit returns the most detailed schema that is within a limit.
func (b *builder) fit(attempts []levels, limit int, build func(*converter) schema) (json.RawMessage, error) {
	for _, l := range attempts {
		c := &converter{doc: b.doc, levels: l, left: limit}
		s := build(c)
		if c.left < 0 {
			continue
		}
		if c.fault != nil && !slices.Contains(b.warnings, c.fault.Error()) {
			b.warnings = append(b.warnings, c.fault.Error())
		}
		if text, err := json.Marshal(s); err != nil || len(text) <= limit {
			return text, err
		}
	}
	return nil, fmt.Errorf("its arguments need more than %d KiB to list", limit>>10)
}

// converter turns an OpenAPI schema into JSON Schema without references, which many hosts cannot follow. Where it
// cannot translate a constraint, it leaves it out: the upstream still checks the request.
type converter struct {
	doc *openapidoc.Document
	levels
	left    int      // bytes, estimated from below
	parents []string // the references that are being converted
	fault   error
}

func (c *converter) convert(in openapidoc.Object, level int) schema {
	return c.member(in, level, nil)
}

// member converts a schema. siblings are the schemas that describe the same value through allOf, or nil.
func (c *converter) member(in openapidoc.Object, level int, siblings []openapidoc.Object) schema {
	if c.left -= 10; c.left < 0 {
		return schema{}
	}
	in, ref, err := c.doc.Resolve(in)
	if err != nil {
		c.fault = fmt.Errorf("%w, so a part of its arguments is not checked", err)
	}
	out := c.constraints(in, level)
	if ref != "" && slices.Contains(c.parents, ref) || len(c.parents) > 100 {
		return out
	}
	c.parents = append(c.parents, ref)
	defer func() { c.parents = c.parents[:len(c.parents)-1] }()
	if siblings == nil {
		siblings = c.doc.Members(in, "allOf")
	}
	if level <= c.properties {
		c.addProperties(out, in, level, siblings)
	}
	if in.Child("items") != nil && in["prefixItems"] == nil {
		out["items"] = c.convert(in.Child("items"), level)
	} else if out["type"] == "array" { // some hosts refuse a list without items
		out["items"] = schema{}
	}
	var all, some []schema
	for _, item := range in.List("allOf") {
		all = append(all, c.member(openapidoc.AsObject(item), level, siblings))
	}
	// oneOf becomes anyOf, because a value may fit two alternatives once a constraint is left out.
	for _, item := range slices.Concat(in.List("anyOf"), in.List("oneOf")) {
		alternative := openapidoc.AsObject(item)
		some = append(some, c.member(alternative, level, slices.Concat(siblings, c.doc.Members(alternative, "allOf"))))
	}
	if all != nil {
		out["allOf"] = all
	}
	if some != nil {
		out["anyOf"] = some
	}
	if nullable(in) && len(all)+len(some) > 0 {
		return schema{"anyOf": []schema{out, {"type": "null"}}}
	}
	return out
}

func nullable(in openapidoc.Object) bool { return in.Flag("nullable") || in.Flag("x-nullable") }

// addProperties converts an object's properties, except those that only responses have.
func (c *converter) addProperties(out schema, in openapidoc.Object, level int, siblings []openapidoc.Object) {
	readOnly := func(name string) bool {
		return slices.ContainsFunc(siblings, func(s openapidoc.Object) bool {
			return slices.ContainsFunc(c.doc.Members(s.Child("properties").Child(name), "allOf"), func(p openapidoc.Object) bool { return p.Flag("readOnly") })
		})
	}
	if required := slices.DeleteFunc(in.Texts("required"), readOnly); len(required) > 0 {
		out["required"] = slices.Compact(slices.Sorted(slices.Values(required)))
		c.left -= len(jsonText(out["required"]))
	}
	properties := schema{}
	for _, name := range slices.Sorted(maps.Keys(in.Child("properties"))) {
		if c.left >= 0 && !readOnly(name) {
			c.left -= len(name)
			properties[name] = c.convert(in.Child("properties").Child(name), level+1)
		}
	}
	if len(properties) > 0 {
		out["properties"] = properties
	}
	switch {
	case in["patternProperties"] != nil:
	case in.Child("additionalProperties") != nil:
		out["additionalProperties"] = c.convert(in.Child("additionalProperties"), level+1)
	case in["additionalProperties"] == false:
		out["additionalProperties"] = false
	}
}

func (c *converter) describe(out schema, description string, level int) {
	if description != "" && level <= c.descriptions {
		c.left -= len(description)
		out["description"] = description
	}
}

var jsonTypes = []string{"array", "boolean", "integer", "null", "number", "object", "string"}

// constraints converts the keywords that contain no schema. It drops those with a value of the wrong type.
func (c *converter) constraints(in openapidoc.Object, level int) schema {
	out := schema{}
	c.describe(out, in.Text("description"), level)
	var types []string
	for _, name := range jsonTypes {
		if slices.Contains(in.Texts("type"), name) || name == "null" && nullable(in) && in["type"] != nil {
			types = append(types, name)
		}
	}
	if len(types) > 1 {
		out["type"] = types
	} else if len(types) == 1 && (types[0] != "null" || !nullable(in)) {
		out["type"] = types[0]
	}
	if level > c.properties+1 {
		return out
	}
	c.addValues(out, in)
	addLimits(out, in)
	for _, key := range []string{"format", "contentEncoding"} {
		if in.Text(key) != "" {
			c.left -= len(in.Text(key))
			out[key] = in[key]
		}
	}
	if pattern := in.Text("pattern"); pattern != "" {
		if _, err := regexp.Compile(pattern); err == nil {
			c.left -= len(pattern)
			out["pattern"] = pattern
		}
	}
	if in.Flag("uniqueItems") {
		out["uniqueItems"] = true
	}
	return out
}

// addValues converts enum, const and default.
func (c *converter) addValues(out schema, in openapidoc.Object) {
	values := slices.Clone(in.List("enum"))
	if value, set := in["const"]; set {
		values = []any{value}
	}
	// Some documents list the values of a list's items on the list itself, which no value could satisfy.
	if len(values) > 0 && (in.Text("type") != "array" || slices.ContainsFunc(values, isNested)) {
		for i, value := range values {
			values[i] = c.doc.Value(in, value)
		}
		if nullable(in) && !slices.Contains(values, nil) {
			values = append(values, nil)
		}
		c.left -= len(jsonText(values))
		out["enum"] = values
	}
	if in["default"] != nil && c.descriptions >= 0 {
		c.left -= len(jsonText(in["default"]))
		out["default"] = c.doc.Value(in, in["default"])
	}
}

func addLimits(out schema, in openapidoc.Object) {
	for _, key := range []string{"minLength", "maxLength", "minItems", "maxItems"} {
		number, _ := in[key].(json.Number)
		if n, err := number.Int64(); err == nil && n >= 0 && n < 1<<31 {
			out[key] = n
		}
	}
	// OpenAPI 3.0 marks a limit as exclusive with a flag, and 3.1 gives a second number.
	for inclusive, exclusive := range map[string]string{"minimum": "exclusiveMinimum", "maximum": "exclusiveMaximum"} {
		for _, key := range []string{inclusive, exclusive} {
			number, _ := in[key].(json.Number)
			if _, err := number.Float64(); err == nil && in.Flag(exclusive) {
				out[exclusive] = number
			} else if err == nil {
				out[key] = number
			}
		}
	}
}
