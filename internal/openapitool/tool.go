// Package openapitool turns the operations of an OpenAPI document into tools for AI agents, and a tool's arguments
// into an HTTP request.
package openapitool

import (
	"cmp"
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"regexp"
	"slices"
	"strings"

	"github.com/getkin/kin-openapi/openapi3"
	"github.com/google/jsonschema-go/jsonschema"
)

const (
	// MaxTools bounds the tools of one upstream.
	MaxTools = 256
	// maxName is the longest tool name that the common hosts accept.
	maxName = 64

	bodyArgument, justificationArgument = "body", "justification"
	// JustificationHelp describes the argument that every tool has.
	JustificationHelp = "Why you need this call. The people who approve it read this."
)

// Tool is one operation. It is safe for concurrent use.
type Tool struct {
	Name, Description string
	// InputSchema is the JSON Schema of the arguments.
	InputSchema json.RawMessage
	// Method and Path are the operation's. Path has its {placeholders}.
	Method, Path string

	parameters map[string]*openapi3.Parameter // by argument name
	mediaType  string                         // of the body; "" if the operation has none
	validator  *jsonschema.Resolved
}

// Selection says which operations become tools.
type Selection struct {
	// Prefix starts each tool's name.
	Prefix string
	// Operations lists operation IDs. If it is empty, every operation with one of Methods is selected.
	Operations []string
	// Methods are the methods that the upstream allows.
	Methods []string
}

// Load returns the selected operations of an OpenAPI 3 document, sorted by name. It follows no reference to another
// file or address.
func Load(document []byte, s Selection) ([]*Tool, error) {
	doc, err := openapi3.NewLoader().LoadFromData(document)
	switch {
	case err != nil:
		return nil, fmt.Errorf("it is not a valid OpenAPI document: %w", err)
	case !strings.HasPrefix(doc.OpenAPI, "3."):
		return nil, errors.New("it is not an OpenAPI 3 document")
	}
	selected, err := s.of(operationsOf(doc))
	if err != nil {
		return nil, err
	}
	tools := make(map[string]*Tool)
	for _, op := range selected {
		t, err := newTool(s.Prefix, op)
		if err != nil {
			return nil, fmt.Errorf("operation %q: %w", op.id, err)
		}
		if tools[t.Name] != nil {
			return nil, fmt.Errorf("two operations have the tool name %q; list only one of them in operations", t.Name)
		}
		tools[t.Name] = t
	}
	return slices.SortedFunc(maps.Values(tools), func(a, b *Tool) int { return cmp.Compare(a.Name, b.Name) }), nil
}

type operation struct {
	*openapi3.Operation
	id, method, path string
	shared           openapi3.Parameters // of the path
}

// operationsOf lists a document's operations. One without an ID is known as "METHOD /path".
func operationsOf(doc *openapi3.T) []operation {
	var out []operation
	for path, item := range doc.Paths.Map() {
		if item == nil {
			continue
		}
		for method, op := range item.Operations() {
			out = append(out, operation{Operation: op, id: cmp.Or(op.OperationID, method+" "+path), method: method, path: path, shared: item.Parameters})
		}
	}
	slices.SortFunc(out, func(a, b operation) int { return cmp.Compare(a.id, b.id) })
	return out
}

func (s Selection) of(all []operation) ([]operation, error) {
	for _, id := range s.Operations {
		i := slices.IndexFunc(all, func(op operation) bool { return op.id == id })
		switch {
		case i < 0:
			return nil, fmt.Errorf("it has no operation %q", id)
		case !slices.Contains(s.Methods, all[i].method):
			return nil, fmt.Errorf("operation %q needs the method %s, which the upstream does not allow", id, all[i].method)
		}
	}
	selected := slices.DeleteFunc(all, func(op operation) bool {
		return !slices.Contains(s.Methods, op.method) || len(s.Operations) > 0 && !slices.Contains(s.Operations, op.id)
	})
	switch {
	case len(selected) == 0:
		return nil, errors.New("it has no operation with a method that the upstream allows")
	case len(selected) > MaxTools:
		return nil, fmt.Errorf("it has %d operations; list at most %d of them in operations", len(selected), MaxTools)
	}
	return selected, nil
}

var notInName = regexp.MustCompile(`[^A-Za-z0-9_-]+`)

// safeName replaces the characters that some hosts refuse in the name of a tool or an argument.
func safeName(text string) string {
	name := strings.TrimRight(notInName.ReplaceAllString(text, "_"), "_")
	return name[:min(len(name), maxName)]
}

func newTool(prefix string, op operation) (*Tool, error) {
	t := &Tool{
		Name: safeName(prefix + "_" + op.id), Method: op.method, Path: op.path, parameters: make(map[string]*openapi3.Parameter),
		Description: strings.TrimSpace(strings.TrimSpace(op.Summary) + "\n\n" + strings.TrimSpace(op.Description)),
	}
	input := &jsonschema.Schema{
		Type: "object", AdditionalProperties: falseSchema(),
		Properties: map[string]*jsonschema.Schema{justificationArgument: {Type: "string", Description: JustificationHelp}},
	}
	t.addParameters(input, op)
	if err := errors.Join(t.checkPlaceholders(), t.addBody(input, op.RequestBody)); err != nil {
		return nil, err
	}
	var err error
	if t.InputSchema, err = json.Marshal(input); err != nil {
		return nil, err
	}
	t.validator, err = input.Resolve(nil)
	return t, err
}

// addParameters adds an argument for each path and query parameter, and for each required header.
func (t *Tool) addParameters(input *jsonschema.Schema, op operation) {
	for i, ref := range slices.Concat(op.Parameters, op.shared) {
		if ref == nil || ref.Value == nil {
			continue
		}
		p := ref.Value
		overridden := i >= len(op.Parameters) && op.Parameters.GetByInAndName(p.In, p.Name) != nil
		if overridden || p.In == openapi3.ParameterInCookie || p.In == openapi3.ParameterInHeader && !p.Required {
			continue
		}
		name := safeName(p.Name)
		if name == "" || name == bodyArgument || input.Properties[name] != nil {
			name = safeName(p.In + "_" + p.Name)
		}
		schema := convert(p.Schema)
		schema.Description = cmp.Or(p.Description, schema.Description)
		t.parameters[name], input.Properties[name] = p, schema
		if p.Required || p.In == openapi3.ParameterInPath {
			input.Required = append(input.Required, name)
		}
	}
}

var placeholder = regexp.MustCompile(`\{[^{}]*\}`)

func (t *Tool) checkPlaceholders() error {
	declared := make(map[string]bool)
	for _, p := range t.parameters {
		if p.In == openapi3.ParameterInPath {
			declared["{"+p.Name+"}"] = true
		}
	}
	for _, name := range placeholder.FindAllString(t.Path, -1) {
		if !declared[name] {
			return fmt.Errorf("its path has %s, but no such parameter", name)
		}
	}
	return nil
}

// addBody adds the argument for the request body. It prefers JSON, then a form. A body of any other type is text.
func (t *Tool) addBody(input *jsonschema.Schema, ref *openapi3.RequestBodyRef) error {
	if ref == nil || ref.Value == nil || len(ref.Value.Content) == 0 {
		return nil
	}
	body := ref.Value
	chosen := slices.MinFunc(slices.Sorted(maps.Keys(body.Content)), func(a, b string) int { return cmp.Compare(encodingOf(a), encodingOf(b)) })
	schema := &jsonschema.Schema{Type: "string"}
	switch media := body.Content[chosen]; {
	case encodingOf(chosen) == unsupported:
		return fmt.Errorf("its body is %s, which a tool cannot send; leave it out of operations", chosen)
	case encodingOf(chosen) != asText && media != nil:
		schema = convert(media.Schema)
	}
	if t.mediaType = chosen; strings.Contains(chosen, "*") {
		t.mediaType = "application/json"
	}
	schema.Description = cmp.Or(body.Description, schema.Description)
	input.Properties[bodyArgument] = schema
	if body.Required {
		input.Required = append(input.Required, bodyArgument)
	}
	return nil
}
