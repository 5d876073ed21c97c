package openapirule

import (
	"maps"
	"regexp"
	"slices"
	"strings"

	"countersign/internal/openapi/openapidoc"
)

const (
	maxRedactions = 100 // in a rule
	// maxSchemas bounds the search of one body. It goes level by level, so it misses only the deepest fields.
	maxSchemas = 20_000
	maxLevels  = 8
)

var (
	// The names are in lower case, without separators.
	secretName = regexp.MustCompile(`(pass(word|wd|phrase)(confirm.*|hash|repeat|\d)?|pwd|secret|token|(api|private|secret|access)key|encryptedvalue|cvc|cvv)$`)
	cursorName = regexp.MustCompile(`(page|next|continuation|sync|idempotency)token$`)
	plainStep  = regexp.MustCompile(`^[^\s.]+$`)
	plainName  = regexp.MustCompile(`^[\w-]+$`)
)

// isSecret reports whether a value is a password or the like. Approvers need to see a flag or an object that only has
// such a name.
func isSecret(name string, schema openapidoc.Object) bool {
	name = strings.ToLower(notInName.ReplaceAllString(name, ""))
	isText := slices.Contains(schema.Texts("type"), "string") || schema["type"] == nil && schema["properties"] == nil && schema["allOf"] == nil
	return schema.Text("format") == "password" || isText && schema["enum"] == nil && secretName.MatchString(name) && !cursorName.MatchString(name)
}

// secrets returns the entries of redact for an operation.
func secrets(doc *openapidoc.Document, in openapidoc.Inputs) (out []string) {
	for _, p := range in.Parameters {
		switch schema, _, _ := doc.Resolve(p.Schema); {
		case !isSecret(p.Name, schema):
		case p.In == "query" && len(strings.Fields(p.Name)) == 1:
			out = append(out, "query."+strings.TrimSpace(p.Name))
		case p.In == "header" && plainName.MatchString(p.Name):
			out = append(out, "headers."+p.Name)
		}
	}
	var fields []string
	readable := false
	for _, b := range in.Bodies {
		fields = append(fields, secretFields(doc, b.Schema)...)
		readable = readable || openapidoc.TakesJSON(b.MediaType) || openapidoc.Essence(b.MediaType) == openapidoc.FormType
	}
	if !readable && len(fields) > 0 { // a call is denied if the fields to hide cannot be located
		fields = []string{"body"}
	}
	return limitRedactions(append(out, fields...))
}

func secretFields(doc *openapidoc.Document, body openapidoc.Object) (out []string) {
	type field struct {
		path, name string
		schema     openapidoc.Object
		level      int
	}
	queue := []field{{path: "body", schema: body}}
	for i := 0; i < len(queue); i++ {
		f := queue[i]
		add := func(step, name string, schema openapidoc.Object) {
			if schema != nil && f.level < maxLevels && len(queue) < maxSchemas {
				queue = append(queue, field{f.path + step, name, schema, f.level + 1})
			}
		}
		for _, s := range doc.Members(f.schema, "allOf", "anyOf", "oneOf") {
			if s.Flag("readOnly") {
				break
			}
			if isSecret(f.name, s) && (s["anyOf"] == nil && s["oneOf"] == nil || s["format"] != nil) {
				out = append(out, f.path)
			}
			add("", f.name, s.Child("items")) // redact needs no list indexes
			add(".*", "", s.Child("additionalProperties"))
			for _, name := range slices.Sorted(maps.Keys(s.Child("properties"))) {
				step := name
				if !plainStep.MatchString(name) {
					step = "*"
				}
				add("."+step, name, s.Child("properties").Child(name))
			}
		}
	}
	return out
}

// limitRedactions sorts the entries. If a rule cannot have so many, it hides the whole body.
func limitRedactions(parts []string) []string {
	slices.Sort(parts)
	if parts = slices.Compact(parts); len(parts) > maxRedactions {
		return append(slices.DeleteFunc(parts, func(part string) bool { return strings.HasPrefix(part, "body") }), "body")
	}
	return parts
}
