package openapitool

import (
	"maps"
	"math"
	"math/rand/v2"
	"regexp/syntax"
	"slices"
	"strings"

	"github.com/getkin/kin-openapi/openapi3"
)

// sampler makes values from the schemas as kin-openapi reads them, so it shares no code with the tools.
type sampler struct{ *rand.Rand }

// valid returns a value that kin-openapi accepts for a schema. Later attempts have fewer optional parts.
func (g sampler) valid(ref *openapi3.SchemaRef, texts []string) (any, bool) {
	if ref == nil {
		return map[string]any{"a": "b"}, true
	}
	for attempt := range 30 {
		value := g.value(ref.Value, attempt/8, texts)
		if ref.Value.VisitJSON(value, openapi3.VisitAsRequest(), openapi3.DisablePatternValidation()) == nil {
			return value, true
		}
	}
	return nil, false
}

func (g sampler) value(s *openapi3.Schema, depth int, texts []string) any {
	switch kind := strings.Join(s.Type.Slice(), ""); {
	case depth > 12:
		return nil
	case len(s.Enum) > 0:
		return s.Enum[g.IntN(len(s.Enum))]
	case len(s.AllOf)+len(s.AnyOf)+len(s.OneOf) > 0:
		return g.combined(s, depth, texts)
	case kind == "boolean":
		return g.IntN(2) == 0
	case kind == "integer" || kind == "number":
		n := float64(1 + g.IntN(9))
		if s.Min != nil {
			n += math.Ceil(*s.Min)
		}
		if s.Max != nil {
			n = min(n, *s.Max)
		}
		return n
	case kind == "array":
		list := []any{}
		for range max(int(s.MinItems), 1+g.IntN(2)) { //nolint:gosec // a small number
			if s.Items != nil {
				list = append(list, g.value(s.Items.Value, depth+1, texts))
			}
		}
		return list
	case kind == "object" || len(s.Properties)+len(s.Required) > 0:
		return g.object(s, depth, texts)
	}
	return g.text(s, texts)
}

func (g sampler) combined(s *openapi3.Schema, depth int, texts []string) any {
	parts := slices.Clone(s.AllOf)
	if some := slices.Concat(s.AnyOf, s.OneOf); len(some) > 0 {
		parts = append(parts, some[g.IntN(len(some))])
	}
	out := g.object(s, depth, texts)
	for _, part := range parts {
		own := *part.Value
		if len(own.Properties) == 0 {
			own.Properties = s.Properties
		}
		value := g.value(&own, depth, texts)
		object, isObject := value.(map[string]any)
		if !isObject {
			return value
		}
		maps.Copy(out, object)
	}
	return out
}

func (g sampler) object(s *openapi3.Schema, depth int, texts []string) map[string]any {
	out := map[string]any{}
	for _, name := range s.Required {
		if s.Properties[name] == nil {
			out[name] = "a"
		}
	}
	for i, name := range slices.Sorted(maps.Keys(s.Properties)) {
		needed := slices.Contains(s.Required, name) || depth > 0 && depth < 7 && i == len(s.Properties)-1 && len(out) == 0 // a form has no empty objects
		if p := s.Properties[name].Value; !p.ReadOnly && (needed || depth < 3 && g.IntN(2+2*depth) == 0) {
			out[name] = g.value(p, depth+1, texts)
		}
	}
	if more := s.AdditionalProperties.Schema; more != nil && len(out) == 0 {
		out["k"] = g.value(more.Value, depth+1, texts)
	} else if len(s.Properties)+len(out) == 0 && s.AdditionalProperties.Has == nil && len(s.AllOf)+len(s.AnyOf)+len(s.OneOf) == 0 {
		out["k"] = "v"
	}
	return out
}

func (g sampler) text(s *openapi3.Schema, texts []string) string {
	if re, err := syntax.Parse(s.Pattern, syntax.Perl); err == nil && s.Pattern != "" {
		return g.matching(re.Simplify())
	}
	if text, known := map[string]string{"date": "2026-01-02", "date-time": "2026-01-02T03:04:05Z", "byte": "aGk=", "binary": "aGk="}[s.Format]; known {
		return text
	}
	text := []rune(texts[g.IntN(len(texts))] + strings.Repeat("x", int(s.MinLength))) //nolint:gosec // a small number
	if s.MaxLength != nil && uint64(len(text)) > *s.MaxLength {
		text = text[:*s.MaxLength]
	}
	return string(text)
}

func (g sampler) matching(re *syntax.Regexp) (out string) {
	switch re.Op { //nolint:exhaustive // the others can match no text
	case syntax.OpLiteral:
		return string(re.Rune)
	case syntax.OpCharClass:
		for _, c := range "a1A" {
			for i := 0; i < len(re.Rune); i += 2 {
				if re.Rune[i] <= c && c <= re.Rune[i+1] {
					return string(c)
				}
			}
		}
		return string(re.Rune[0])
	case syntax.OpAnyChar, syntax.OpAnyCharNotNL:
		return "a"
	case syntax.OpAlternate:
		return g.matching(re.Sub[g.IntN(len(re.Sub))])
	case syntax.OpConcat, syntax.OpCapture, syntax.OpPlus, syntax.OpStar:
		for _, sub := range re.Sub {
			out += g.matching(sub)
		}
	}
	return out
}
