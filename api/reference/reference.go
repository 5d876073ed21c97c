// Package reference renders openapi.yaml as one HTML page. The page has no script, because a script on the console's
// origin could approve as the visitor.
package reference

import (
	"bytes"
	"cmp"
	"crypto/sha256"
	"embed"
	"encoding/base64"
	"encoding/json"
	"fmt"
	"html/template"
	"path"
	"slices"
	"strings"
	"sync"

	"github.com/goccy/go-yaml"

	"countersign"
)

//go:embed page.html
var files embed.FS

//go:embed page.css
var css string

// Policy returns the page's Content-Security-Policy, which allows only its style sheet.
func Policy() string {
	sum := sha256.Sum256([]byte(css))
	return "default-src 'none'; style-src 'sha256-" + base64.StdEncoding.EncodeToString(sum[:]) + "'; base-uri 'none'; form-action 'none'; frame-ancestors 'none'"
}

// Page returns the page, which is rendered on first use.
var Page = sync.OnceValues(func() ([]byte, error) {
	var root node
	if err := yaml.UnmarshalWithOptions(countersign.OpenAPI, &root.Value, yaml.UseOrderedMap()); err != nil {
		return nil, err
	}
	root.root = root.Value
	page := template.Must(template.New("page.html").Funcs(template.FuncMap{
		"markdown": markdown, "anchor": anchor, "upper": strings.ToUpper, "split": strings.Split,
		"headings": func(text string) [][]string { return heading.FindAllStringSubmatch(text, -1) },
		"css":      func() template.CSS { return template.CSS(css) }, //nolint:gosec // our own file
	}).ParseFS(files, "page.html"))
	var b bytes.Buffer
	err := page.Execute(&b, root)
	return b.Bytes(), err
})

// node is a value of the document, with its key. A missing value is a node too, so that lookups can be chained.
type node struct {
	Name     string
	Value    any
	Required bool   // of a field
	Path     string // of an operation; empty for a request that Countersign sends
	root     any
}

// Items returns the entries of a mapping or a sequence, in the document's order.
func (n node) Items() (items []node) {
	entries, _ := n.Value.(yaml.MapSlice)
	for _, entry := range entries {
		items = append(items, node{Name: fmt.Sprint(entry.Key), Value: entry.Value, root: n.root})
	}
	list, _ := n.Value.([]any)
	for _, value := range list {
		items = append(items, node{Name: fmt.Sprint(value), Value: value, root: n.root})
	}
	return items
}

// Get follows keys. It looks for a missing key in the target of $ref.
func (n node) Get(keys ...string) node {
	if len(keys) == 0 {
		return n
	}
	items, first, rest := n.Items(), keys[0], keys[1:] //nolint:gosec // keys is not empty
	if i := slices.IndexFunc(items, named(first)); i >= 0 {
		return items[i].Get(rest...)
	}
	if i := slices.IndexFunc(items, named("$ref")); i >= 0 {
		target := strings.Split(fmt.Sprint(items[i].Value), "/")[1:]
		return node{Value: n.root, root: n.root}.Get(append(target, keys...)...)
	}
	return node{}
}

func named(name string) func(node) bool { return func(n node) bool { return n.Name == name } }

// Text returns the scalar under a key, or "".
func (n node) Text(key string) string { return fmt.Sprint(cmp.Or(n.Get(key).Value, any(""))) }

// Ref returns the name of the schema that n refers to, or "".
func (n node) Ref() string { return strings.TrimPrefix(path.Base(n.Text("$ref")), ".") }

// JSON formats an example.
func (n node) JSON() (string, error) {
	compact, err := yaml.MarshalWithOptions(n.Value, yaml.JSON())
	var b bytes.Buffer
	err = cmp.Or(err, json.Indent(&b, bytes.TrimSpace(compact), "", "  "))
	return b.String(), err
}

// Examples returns the examples of the JSON body of a request or a response.
func (n node) Examples() (all []node) {
	media := n.Get("content", "application/json")
	if example := media.Get("example"); example.Value != nil {
		return []node{{Value: example.Value}}
	}
	for _, example := range media.Get("examples").Items() {
		all = append(all, node{Name: example.Text("summary"), Value: example.Get("value").Value})
	}
	return all
}

// Fields returns the properties of a schema and of its parts, each once.
func (n node) Fields() (fields []node) {
	for _, part := range n.Get("allOf").Items() {
		fields = append(fields, slices.DeleteFunc(part.Fields(), func(f node) bool { return slices.ContainsFunc(fields, named(f.Name)) })...)
	}
	for _, field := range n.Get("properties").Items() {
		field.Required = slices.ContainsFunc(n.Get("required").Items(), named(field.Name))
		fields = append(fields, field)
	}
	return fields
}

// Has reports whether a sequence contains a text.
func (n node) Has(text string) bool { return slices.ContainsFunc(n.Items(), named(text)) }

// startIDs are the operations with which the page starts: submit, poll and webhook.
var startIDs = []string{"submitTicket", "getTicket", "ticketEventWebhook"}

func startsPage(op node) bool { return slices.Contains(startIDs, op.Text("operationId")) }

// Start returns the operations of startIDs.
func (n node) Start() []node {
	all := slices.Concat(n.operations("tickets"), n.operations("callbacks"))
	return slices.DeleteFunc(all, func(op node) bool { return !startsPage(op) })
}

// Others returns the remaining operations with a tag.
func (n node) Others(tag string) []node { return slices.DeleteFunc(n.operations(tag), startsPage) }

// example is the example of a request.
type example struct{ Operation, Body node }

// Of pairs the example of a body with its operation.
func (n node) Of(operation node) example { return example{operation, n} }

// operations returns the operations with a tag. The tag callbacks also has the requests that Countersign sends.
func (n node) operations(tag string) (all []node) {
	for _, item := range slices.Concat(n.Get("paths").Items(), n.Get("webhooks").Items()) {
		for _, op := range item.Items() {
			if strings.HasPrefix(item.Name, "/") {
				op.Path = item.Name
			}
			if op.Get("tags").Has(tag) || op.Path == "" && tag == "callbacks" {
				all = append(all, op)
			}
		}
	}
	return all
}

// Parameters returns those of an operation and of its path.
func (n node) Parameters() []node {
	shared := node{Value: n.root, root: n.root}.Get("paths", n.Path, "parameters")
	return slices.Concat(shared.Items(), n.Get("parameters").Items())
}
