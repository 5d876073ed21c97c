// Package openapitool turns the operations of an OpenAPI document into tools for AI agents, and a tool's arguments
// into an HTTP request.
package openapitool

import (
	"cmp"
	"crypto/sha256"
	"encoding/json"
	"errors"
	"fmt"
	"net/url"
	"reflect"
	"regexp"
	"slices"
	"strings"

	"countersign/internal/call/callcheck"
	"countersign/internal/lru"
	"countersign/internal/openapi/openapidoc"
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
	// Method and Path are the operation's. Path is below the base URL, and has its {placeholders}.
	Method, Path string

	operation string // "METHOD /path", as the document writes it
	query     string // fixed by the document's path
	arguments []argument
	checker   checker // of every argument but the body
	bodies    []body  // in the order of preference
	needsBody bool
	// typeArgument names the argument that chooses among several bodies.
	typeArgument string
}

// argument is a parameter as a tool offers it. It holds no part of the document, so that the document can be freed.
type argument struct {
	name      string
	parameter openapidoc.Parameter // without its schema
	standard  json.RawMessage      // the default of a required parameter
	isString  bool
}

// Options say which operations become tools, and for which upstream.
type Options struct {
	// Prefix starts each tool's name.
	Prefix string
	// Operations are selectors for [openapidoc.Document.Select].
	Operations []string
	// Methods are the methods that the upstream allows.
	Methods []string
	// BaseURL is the upstream's. If it is nil, the document's servers are ignored.
	BaseURL *url.URL
	// Allowed says which headers a caller may send, and which the gate sets.
	Allowed callcheck.Allowlist
}

// Set is the tools of one upstream.
type Set struct {
	// Tools is sorted by name, and is never nil.
	Tools []*Tool
	// Warnings name the operations that are left out or cannot work fully.
	Warnings []string
}

// loaded has the last result for each file and prefix. A configuration is loaded again after every edit.
var loaded = lru.New[[2]string, result](1024)

type result struct {
	digest [sha256.Size]byte // of the file's content
	inputs string
	set    *Set
	err    error
}

// Load returns the tools of the document in a file. It parses the file again only if its content or the options change.
func Load(path string, o Options) (*Set, error) {
	text, err := openapidoc.ReadFile(path)
	if err != nil {
		return nil, err
	}
	inputs, err := json.Marshal(o)
	if err != nil {
		return nil, err
	}
	key, r := [2]string{path, o.Prefix}, result{digest: sha256.Sum256(text), inputs: string(inputs)}
	if last, _ := loaded.Get(key); last.digest == r.digest && last.inputs == r.inputs {
		return last.set, last.err
	}
	var doc *openapidoc.Document
	if doc, r.err = openapidoc.Parse(text); r.err == nil {
		r.set, r.err = newSet(doc, o)
	}
	loaded.Add(key, r)
	return r.set, r.err
}

func newSet(doc *openapidoc.Document, o Options) (*Set, error) {
	selected, warnings, err := doc.Select(o.Operations, o.Methods)
	switch {
	case err != nil:
		return nil, err
	case len(selected) == 0:
		return nil, errors.New(strings.Join(append([]string{"it has no operation with a method that the upstream allows"}, warnings[:min(len(warnings), 1)]...), "; "))
	case len(selected) > MaxTools:
		return nil, fmt.Errorf(`it has %d operations to offer; choose at most %d in operations, by ID, by tag ("tag:NAME") or by pattern ("GET /orders/*")`, len(selected), MaxTools)
	}
	set, uses := &Set{Tools: []*Tool{}, Warnings: warnings}, make(map[string]int)
	for _, op := range selected {
		b := builder{Options: o, doc: doc}
		if err := b.build(op); err != nil {
			set.Warnings = append(set.Warnings, fmt.Sprintf("operation %q is left out: %s", op.ID, err))
			continue
		}
		for _, warning := range b.warnings {
			set.Warnings = append(set.Warnings, fmt.Sprintf("operation %q: %s", op.ID, warning))
		}
		set.Tools = append(set.Tools, b.tool)
		uses[b.tool.Name]++
	}
	for _, t := range set.Tools {
		if uses[t.Name] > 1 { // none keeps the name, so that it never passes to another operation
			t.Name = withSuffix(t.Name, fmt.Sprintf("_%.4x", sha256.Sum256([]byte(t.operation))))
		}
	}
	slices.SortFunc(set.Tools, func(a, b *Tool) int { return cmp.Compare(a.Name, b.Name) })
	return set, nil
}

var notInName = regexp.MustCompile(`[^A-Za-z0-9_-]+`)

// safeName replaces the characters that some hosts refuse in the name of a tool or an argument.
func safeName(text string) string {
	return withSuffix(strings.TrimRight(notInName.ReplaceAllString(text, "_"), "_"), "")
}

func withSuffix(name, suffix string) string {
	return name[:min(len(name), maxName-len(suffix))] + suffix
}

// builder makes one tool.
type builder struct {
	Options
	doc      *openapidoc.Document
	in       openapidoc.Inputs
	tool     *Tool
	schemas  map[string]openapidoc.Object // by argument name; the keys are the names that are taken
	bodies   []openapidoc.Object          // the schemas of tool.bodies
	warnings []string
}

func (b *builder) build(op openapidoc.Operation) (err error) {
	b.tool = &Tool{
		Name: safeName(b.Prefix + "_" + op.ID), Method: op.Method, operation: op.String(),
		Description: strings.TrimSpace(op.Summary + "\n\n" + op.Description),
	}
	if b.tool.Path, b.tool.query, err = op.Target(b.BaseURL); err != nil {
		return err
	}
	if b.in, err = op.Inputs(); err != nil {
		return err
	}
	for _, p := range b.in.Parameters {
		if p.In == "cookie" && p.Required && !b.Allowed.IsCredential("Cookie") && !b.Allowed.IsReplaced("Cookie") {
			return fmt.Errorf("it needs the cookie %q, which a tool cannot send; set the header Cookie in credentials", p.Name)
		}
	}
	b.addArguments()
	if err := b.addBodies(); err != nil {
		return err
	}
	checked, err := b.fit(checkedLevels, maxChecked, b.parameterSchema)
	if err != nil {
		return err
	}
	b.tool.checker = newChecker(checked)
	b.tool.InputSchema, err = b.fit(shownLevels, MaxSchema, b.inputSchema)
	return err
}

// addArguments adds an argument for each parameter that a caller can set. Released names must keep their meaning. The
// first pass therefore gives them as the first release did, and the second names the parameters that had none.
func (b *builder) addArguments() {
	owners := map[string]int{bodyArgument: -1, justificationArgument: -1}
	names := make([]string, len(b.in.Parameters))
	for i, p := range b.in.Parameters {
		if p.In == "cookie" || p.In == "header" && !p.Required {
			continue
		}
		names[i] = safeName(p.Name)
		if _, taken := owners[names[i]]; taken || names[i] == "" {
			names[i] = safeName(p.In + "_" + p.Name)
		}
		owners[names[i]] = i
	}
	b.schemas = make(map[string]openapidoc.Object)
	for name := range owners {
		b.schemas[name] = nil
	}
	for i, p := range b.in.Parameters {
		if !b.offers(&p) {
			continue
		}
		a := argument{name: names[i], parameter: p}
		if a.name == "" || owners[a.name] != i {
			a.name = b.freeName(strings.NewReplacer("<=", "_lte", ">=", "_gte", "<", "_lt", ">", "_gt").Replace(p.Name))
		}
		schema, _, _ := b.doc.Resolve(p.Schema)
		if standard := schema["default"]; p.Required && standard != nil {
			a.standard, _ = json.Marshal(b.doc.Value(schema, standard)) // it was decoded from JSON
		}
		a.isString, a.parameter.Schema = schema.Text("type") == "string", nil
		b.schemas[a.name], b.tool.arguments = p.Schema, append(b.tool.arguments, a)
	}
}

// offers reports whether a parameter becomes an argument.
func (b *builder) offers(p *openapidoc.Parameter) bool {
	switch {
	case p.In != "header":
		return p.In == "path" || p.In == "query" && (b.Allowed.Parameter == "" || p.Name != b.Allowed.Parameter)
	case callcheck.Forbidden(p.Name) || b.Allowed.IsCredential(p.Name) || b.Allowed.Ignores(p.Name):
		return false
	case strings.EqualFold(p.Name, "Content-Type") && len(b.in.Bodies) > 0:
		// The body decides. A required one is a released argument, so a call may still give it.
		released := p.Required
		p.Required, p.Description = false, "Leave this out."
		return released
	case p.Required && !b.Allowed.Accepts(p.Name):
		b.warnings = append(b.warnings, fmt.Sprintf("its calls need the header %q; add it to request_headers, set_headers or credentials", p.Name))
	}
	return p.Required || b.Allowed.Accepts(p.Name)
}

// freeName takes an argument name that is like text.
func (b *builder) freeName(text string) string {
	base := cmp.Or(safeName(text), "parameter")
	for name, n := base, 2; ; name, n = withSuffix(base, fmt.Sprint("_", n)), n+1 {
		if _, taken := b.schemas[name]; !taken {
			b.schemas[name] = nil
			return name
		}
	}
}

// parameterSchema returns the schema of the arguments, in which the body may be anything.
func (b *builder) parameterSchema(c *converter) schema {
	properties, required := schema{justificationArgument: schema{"type": "string", "description": JustificationHelp}}, []string(nil)
	for _, a := range b.tool.arguments {
		p := a.parameter
		s := c.convert(b.schemas[a.name], 0)
		if p.MediaType != "" && !a.isString { // or the text that encodes it
			s = schema{"anyOf": []schema{s, {"type": "string"}}}
		}
		if a.name != p.Name {
			own, _ := s["description"].(string)
			p.Description = strings.TrimSpace(fmt.Sprintf("The %s parameter %q. %s", p.In, p.Name, cmp.Or(p.Description, own)))
		}
		c.describe(s, p.Description, 0)
		if properties[a.name] = s; p.Required && a.standard == nil {
			required = append(required, a.name)
		}
	}
	if len(b.bodies) > 0 {
		properties[bodyArgument] = schema{}
	}
	if b.tool.needsBody {
		required = append(required, bodyArgument)
	}
	if b.tool.typeArgument != "" {
		var types []string
		for _, body := range b.tool.bodies {
			types = append(types, body.mediaType)
		}
		properties[b.tool.typeArgument] = schema{"type": "string", "enum": types, "description": "The body's media type. The default is the first that fits the body."}
	}
	out := schema{"type": "object", "additionalProperties": false, "properties": properties}
	if required != nil {
		out["required"] = required
	}
	return out
}

// inputSchema returns the schema that agents see.
func (b *builder) inputSchema(c *converter) schema {
	out := b.parameterSchema(c)
	var alternatives []schema
	for i, s := range b.bodies {
		if !slices.ContainsFunc(b.bodies[:i], func(earlier openapidoc.Object) bool { return reflect.DeepEqual(earlier, s) }) {
			alternatives = append(alternatives, c.convert(s, 0))
		}
	}
	if len(alternatives) == 0 {
		return out
	}
	body := alternatives[0]
	if len(alternatives) > 1 {
		body = schema{"anyOf": alternatives}
	}
	c.describe(body, b.in.BodyDescription, 0)
	if len(alternatives) == 1 && b.tool.bodies[0].kind == asBinary {
		body["description"] = strings.TrimSpace(fmt.Sprintf("%s %.1000s", binaryHelp, b.in.BodyDescription))
	}
	out["properties"].(schema)[bodyArgument] = body
	return out
}
