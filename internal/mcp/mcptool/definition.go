// Package mcptool reads the definitions of an MCP server's tools: their digests, the form in which each revision of the
// protocol can carry them, and what they require of a call.
package mcptool

import (
	"bytes"
	"crypto/sha256"
	"encoding/hex"
	"encoding/json"
	"errors"
	"maps"
	"slices"
	"strings"

	"countersign/internal/mcp/toolcall"
	"countersign/internal/text/boundedjson"
)

// Revisions of the protocol. They are dates, so they compare as strings.
const (
	// Stateless has no handshake. It adds extensions, routing headers, and structured results that are not objects.
	Stateless = "2026-07-28"
	// ResourceLinks adds resource links to results. From it on, clients name their revision in a header.
	ResourceLinks = "2025-06-18"
)

// ownTools are served by Countersign at every endpoint.
var ownTools = []string{"wait_for_ticket", "answer_question", "cancel_ticket"}

// Read checks a definition and computes its digests. The error says why the tool cannot be offered; the Name is set even then.
func Read(definition json.RawMessage) (toolcall.Tool, error) {
	fields := decodeObject(definition)
	tool := toolcall.Tool{Definition: definition}
	tool.Name, _ = fields["name"].(string)
	execution, _ := fields["execution"].(map[string]any)
	_, isText := fields["description"].(string)
	switch {
	case fields == nil:
		return tool, errors.New("its definition is not an object, or has too many values for its size")
	case !toolcall.ValidName(tool.Name):
		return tool, errors.New("its name is missing, too long, or cannot be part of a path")
	case slices.Contains(ownTools, tool.Name):
		return tool, errors.New("one of Countersign's own tools has that name")
	case execution["taskSupport"] == "required":
		return tool, errors.New("it runs only as a task of the server")
	case !isText && fields["description"] != nil:
		return tool, errors.New("its description is not a string")
	case !allowsObject(fields["inputSchema"]):
		return tool, errors.New("its inputSchema does not describe an object")
	}
	delete(fields, "_meta")
	delete(fields, "icons")
	tool.ExactDigest = digest(fields)
	normalize(fields)
	tool.Digest = digest(fields)
	return tool, nil
}

func digest(fields map[string]any) string {
	sum := sha256.Sum256(Encode(fields))
	return hex.EncodeToString(sum[:])
}

// normalize removes the differences that have no meaning: members that are null, the order of sets, and 1.0 for 1.
func normalize(fields map[string]any) {
	annotations, _ := fields["annotations"].(map[string]any)
	for _, object := range []map[string]any{fields, annotations} {
		maps.DeleteFunc(object, func(_ string, value any) bool { return value == nil })
	}
	trimNumbers(fields)
	for _, root := range []string{"inputSchema", "outputSchema"} {
		walk(fields[root], func(schema map[string]any) {
			sets := []any{schema["required"], schema["enum"], schema["type"]}
			dependent, _ := schema["dependentRequired"].(map[string]any)
			for _, set := range slices.AppendSeq(sets, maps.Values(dependent)) {
				sortSet(set)
			}
			if required, isList := schema["required"].([]any); isList && len(required) == 0 {
				delete(schema, "required")
			}
		})
	}
}

// sortSet sorts a list in place. Its items become their encoding.
func sortSet(set any) {
	items, _ := set.([]any)
	encoded := make([][]byte, len(items))
	for i, item := range items {
		encoded[i] = Encode(item)
	}
	slices.SortFunc(encoded, bytes.Compare)
	for i := range items {
		items[i] = json.RawMessage(encoded[i])
	}
}

// trimNumbers removes the zeros at the end of each fraction.
func trimNumbers(value any) any {
	switch v := value.(type) {
	case map[string]any:
		for name, member := range v {
			v[name] = trimNumbers(member)
		}
	case []any:
		for i, item := range v {
			v[i] = trimNumbers(item)
		}
	case json.Number:
		if text := string(v); strings.Contains(text, ".") && !strings.ContainsAny(text, "eE") {
			return json.Number(strings.TrimSuffix(strings.TrimRight(text, "0"), "."))
		}
	}
	return value
}

// The keywords whose value is a schema or a list of them, and those whose value maps names to schemas.
var (
	schemaKeywords = []string{
		"additionalItems", "additionalProperties", "allOf", "anyOf", "contains", "contentSchema", "else", "if", "items", "not",
		"oneOf", "prefixItems", "propertyNames", "then", "unevaluatedItems", "unevaluatedProperties",
	}
	schemaMapKeywords = []string{"$defs", "definitions", "dependencies", "dependentSchemas", "patternProperties", "properties"}
)

// walk visits a schema and those within it. It does not enter data, such as a default or a const.
func walk(node any, visit func(schema map[string]any)) {
	switch v := node.(type) {
	case []any:
		for _, item := range v {
			walk(item, visit)
		}
	case map[string]any:
		visit(v)
		for _, keyword := range schemaKeywords {
			walk(v[keyword], visit)
		}
		for _, keyword := range schemaMapKeywords {
			named, _ := v[keyword].(map[string]any)
			for _, schema := range named {
				walk(schema, visit)
			}
		}
	}
}

// Message is a JSON-RPC request, notification or response.
type Message struct {
	Version string          `json:"jsonrpc"`
	ID      json.RawMessage `json:"id,omitempty"`
	Method  string          `json:"method,omitempty"`
	Params  json.RawMessage `json:"params,omitempty"`
	Result  json.RawMessage `json:"result,omitempty"`
	Error   json.RawMessage `json:"error,omitempty"`
}

// Encode writes decoded JSON. It does not escape HTML, so that arguments are sent as they were approved.
func Encode(v any) []byte {
	var out bytes.Buffer
	encoder := json.NewEncoder(&out)
	encoder.SetEscapeHTML(false)
	_ = encoder.Encode(v) // all values are valid JSON
	return bytes.TrimSuffix(out.Bytes(), []byte("\n"))
}

// decodeObject keeps numbers as they are written. It returns nil for anything but an object, and for one that is too
// complex.
func decodeObject(data []byte) (fields map[string]any) {
	if boundedjson.Check(data, &fields) != nil {
		return nil
	}
	decoder := json.NewDecoder(bytes.NewReader(data))
	decoder.UseNumber()
	if decoder.Decode(&fields) != nil {
		return nil
	}
	return fields
}
