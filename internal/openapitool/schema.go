package openapitool

import (
	"maps"
	"regexp"
	"slices"

	"github.com/getkin/kin-openapi/openapi3"
	"github.com/google/jsonschema-go/jsonschema"
)

// maxSchemas bounds the schemas in one argument. References are inlined, so a small document could expand without end.
const maxSchemas = 2000

// converter turns an OpenAPI schema into JSON Schema without references, which many hosts cannot follow. Where it
// cannot translate a constraint, it leaves it out: the upstream still checks the request.
type converter struct {
	parents []*openapi3.Schema
	count   int
}

func convert(ref *openapi3.SchemaRef) *jsonschema.Schema { return new(converter).schema(ref) }

func falseSchema() *jsonschema.Schema { return &jsonschema.Schema{Not: &jsonschema.Schema{}} }

func (c *converter) schema(ref *openapi3.SchemaRef) *jsonschema.Schema {
	if ref == nil || ref.Value == nil {
		return &jsonschema.Schema{Description: "Any value."}
	}
	in := ref.Value
	out := constraints(in)
	if c.count++; c.count > maxSchemas || slices.Contains(c.parents, in) {
		return out
	}
	c.parents = append(c.parents, in)
	defer func() { c.parents = c.parents[:len(c.parents)-1] }()
	c.addProperties(out, in)
	if in.Items != nil && len(in.PrefixItems) == 0 {
		out.Items = c.schema(in.Items)
	}
	// oneOf becomes anyOf, because a value may fit two alternatives once a constraint is left out.
	out.AllOf, out.AnyOf = c.schemas(in.AllOf), c.schemas(slices.Concat(in.AnyOf, in.OneOf))
	if in.Nullable && len(out.AllOf)+len(out.AnyOf) > 0 {
		return &jsonschema.Schema{AnyOf: []*jsonschema.Schema{out, {Type: "null"}}}
	}
	return out
}

func (c *converter) schemas(refs openapi3.SchemaRefs) []*jsonschema.Schema {
	var out []*jsonschema.Schema
	for _, ref := range refs {
		out = append(out, c.schema(ref))
	}
	return out
}

// addProperties converts an object's properties, except those that only responses have.
func (c *converter) addProperties(out *jsonschema.Schema, in *openapi3.Schema) {
	out.Required = slices.Clone(in.Required)
	if len(in.Properties) > 0 {
		out.Properties = make(map[string]*jsonschema.Schema)
	}
	for _, name := range slices.Sorted(maps.Keys(in.Properties)) {
		if p := in.Properties[name]; p != nil && p.Value != nil && p.Value.ReadOnly {
			out.Required = slices.DeleteFunc(out.Required, func(required string) bool { return required == name })
			continue
		}
		out.Properties[name] = c.schema(in.Properties[name])
	}
	switch more := in.AdditionalProperties; {
	case len(in.PatternProperties) > 0:
	case more.Schema != nil:
		out.AdditionalProperties = c.schema(more.Schema)
	case more.Has != nil && !*more.Has:
		out.AdditionalProperties = falseSchema()
	}
}

// constraints converts the keywords that contain no schema.
func constraints(in *openapi3.Schema) *jsonschema.Schema {
	out := &jsonschema.Schema{
		Description: in.Description, Format: in.Format, Enum: slices.Clone(in.Enum), UniqueItems: in.UniqueItems,
		MinLength: lowerLimit(in.MinLength), MaxLength: upperLimit(in.MaxLength), MinItems: lowerLimit(in.MinItems), MaxItems: upperLimit(in.MaxItems),
	}
	out.Minimum, out.ExclusiveMinimum = bound(in.Min, in.ExclusiveMin)
	out.Maximum, out.ExclusiveMaximum = bound(in.Max, in.ExclusiveMax)
	if in.Const != nil {
		out.Enum = []any{in.Const}
	}
	if _, err := regexp.Compile(in.Pattern); err == nil {
		out.Pattern = in.Pattern
	}
	switch types := in.Type.Slice(); {
	case len(types) > 0 && in.Nullable && !slices.Contains(types, "null"):
		out.Types = append(slices.Clone(types), "null")
	case len(types) == 1:
		out.Type = types[0]
	case len(types) > 1:
		out.Types = types
	}
	return out
}

// bound converts a limit. OpenAPI 3.0 marks it as exclusive with a flag, and 3.1 gives a second number.
func bound(limit *float64, exclusive openapi3.ExclusiveBound) (inclusiveLimit, exclusiveLimit *float64) {
	if exclusive.Bool != nil && *exclusive.Bool {
		return nil, limit
	}
	return limit, exclusive.Value
}

func lowerLimit(n uint64) *int {
	if n == 0 {
		return nil
	}
	return upperLimit(&n)
}

func upperLimit(n *uint64) *int {
	if n == nil || *n >= 1<<31 {
		return nil
	}
	return new(int(*n))
}
