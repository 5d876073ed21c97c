// Package openapidoc reads Swagger 2, OpenAPI 3.0 and OpenAPI 3.1 documents, as JSON or YAML.
//
// Published documents often break the specification. The package therefore validates nothing, and follows a reference
// only when it is needed. It never follows one to another file or address.
package openapidoc

import (
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"maps"
	"net/url"
	"os"
	"strconv"
	"strings"

	"go.yaml.in/yaml/v4"

	"countersign/internal/text/boundedjson"
	"countersign/internal/text/lenient"
)

const (
	maxSize       = 64 << 20
	maxDepth      = 500
	maxReferences = 32 // in a chain, which may be a cycle
)

// Object is a part of a document. Its methods return the zero value for a member that is missing or has another type.
// Numbers are [json.Number].
type Object map[string]any

// AsObject returns nil if the value is not an object.
func AsObject(value any) Object {
	o, _ := value.(map[string]any)
	return o
}

// Child returns a member that is an object.
func (o Object) Child(key string) Object { return AsObject(o[key]) }

// Text returns a member that is a string.
func (o Object) Text(key string) string {
	s, _ := o[key].(string)
	return s
}

// Flag reports whether a member is true.
func (o Object) Flag(key string) bool { return o[key] == true }

// List returns a member that is a list.
func (o Object) List(key string) []any {
	l, _ := o[key].([]any)
	return l
}

// Texts returns the strings in a member that is a list, or the member itself if it is a string.
func (o Object) Texts(key string) (out []string) {
	if s, isString := o[key].(string); isString {
		return []string{s}
	}
	for _, item := range o.List(key) {
		if s, isString := item.(string); isString {
			out = append(out, s)
		}
	}
	return out
}

// Document is a parsed document. Nothing changes it, so it is safe for concurrent use.
type Document struct{ root Object }

// ReadFile returns the text of a document, unless it is too large.
func ReadFile(path string) ([]byte, error) {
	file, err := os.Open(path) //nolint:gosec // the operator names it
	if err != nil {
		return nil, err
	}
	defer file.Close() //nolint:errcheck // only read
	var text bytes.Buffer
	if info, err := file.Stat(); err == nil {
		text.Grow(int(min(info.Size(), maxSize)) + bytes.MinRead)
	}
	if _, err := text.ReadFrom(io.LimitReader(file, maxSize+1)); err != nil {
		return nil, err
	}
	if text.Len() > maxSize {
		return nil, fmt.Errorf("it is larger than %d MiB", maxSize>>20)
	}
	return text.Bytes(), nil
}

// Parse decodes a document.
func Parse(text []byte) (*Document, error) {
	root, err := decode(lenient.UTF8(text))
	if err != nil {
		return nil, fmt.Errorf("it cannot be read as JSON or YAML: %w", err)
	}
	if len(AsObject(root).Child("paths")) == 0 {
		return nil, errors.New("it has no paths; give a Swagger 2 or OpenAPI 3 document")
	}
	return &Document{AsObject(root)}, nil
}

func decode(text []byte) (root any, err error) {
	if json.Valid(text) {
		if err := boundedjson.Check(text, &root); err != nil {
			return nil, err
		}
		d := json.NewDecoder(bytes.NewReader(text))
		d.UseNumber()
		err = d.Decode(&root)
		return root, err
	}
	var node yaml.Node
	if err := yaml.Unmarshal(text, &node); err != nil || len(node.Content) == 0 {
		return nil, err
	}
	c := yamlConverter{left: 8*len(text) + 1<<20}
	if root = c.value(node.Content[0], 0); c.left < 0 {
		return nil, errors.New("it is nested too deeply, or its aliases expand too far")
	}
	return root, nil
}

// yamlConverter gives YAML the types of JSON: keys and dates stay text. Of two equal keys, the last wins.
type yamlConverter struct {
	left int // roughly the bytes that the result may still take as JSON
}

func (c *yamlConverter) value(n *yaml.Node, depth int) any {
	if c.left -= 8 + len(n.Value); c.left < 0 || depth > maxDepth {
		c.left = -1
		return nil
	}
	switch {
	case n.Kind == yaml.AliasNode:
		return c.value(n.Alias, depth+1)
	case n.Kind == yaml.MappingNode:
		return c.mapping(n, depth)
	case n.Kind == yaml.SequenceNode:
		list := make([]any, len(n.Content))
		for i, item := range n.Content {
			list[i] = c.value(item, depth+1)
		}
		return list
	case n.ShortTag() == "!!null":
		return nil
	case n.ShortTag() == "!!bool":
		return strings.EqualFold(n.Value, "true")
	case n.ShortTag() != "!!int" && n.ShortTag() != "!!float":
		return n.Value
	case json.Valid([]byte(n.Value)):
		return json.Number(n.Value)
	}
	if m := leadingZeros.FindStringSubmatch(n.Value); m != nil { // octal only before YAML 1.2
		return json.Number(m[1] + m[2])
	}
	var number float64
	if n.Decode(&number) == nil {
		if text, err := json.Marshal(number); err == nil {
			return json.Number(text)
		}
	}
	return n.Value
}

func (c *yamlConverter) mapping(n *yaml.Node, depth int) map[string]any {
	out := make(map[string]any, len(n.Content)/2)
	for i := 0; i+1 < len(n.Content); i += 2 {
		key, value := n.Content[i], c.value(n.Content[i+1], depth+1)
		if key.Value == "default" || key.Value == "const" || key.Value == "enum" {
			value = withSpelling(n.Content[i+1], value)
		}
		if c.left -= len(key.Value); key.ShortTag() != "!!merge" {
			out[key.Value] = value
			continue
		}
		list, _ := value.([]any)
		for _, merged := range append(list, value) {
			for name, member := range AsObject(merged) {
				if _, set := out[name]; !set {
					out[name] = member
				}
			}
		}
	}
	return out
}

// annotations are the members beside a $ref that override those of its target.
var annotations = []string{"default", "description", "format", "nullable", "readOnly", "x-nullable"}

// Resolve follows references until it reaches an object. It also returns the last reference, or "" if there was none.
func (d *Document) Resolve(part Object) (target Object, ref string, err error) {
	for range maxReferences {
		if part.Text("$ref") == "" {
			return part, ref, nil
		}
		ref = part.Text("$ref")
		if target = d.lookUp(ref); target == nil {
			return nil, ref, fmt.Errorf("the reference %.200q is not in this file", ref)
		}
		for _, key := range annotations {
			if value, set := part[key]; set {
				target = maps.Clone(target)
				target[key] = value
			}
		}
		part = target
	}
	return nil, ref, fmt.Errorf("the reference %.200q leads back to itself", ref)
}

var unescapePointer = strings.NewReplacer("~1", "/", "~0", "~").Replace

func (d *Document) lookUp(ref string) Object {
	pointer, local := strings.CutPrefix(ref, "#/")
	if !local {
		return nil
	}
	if plain, err := url.PathUnescape(pointer); err == nil {
		pointer = plain
	}
	var at any = map[string]any(d.root)
	for key := range strings.SplitSeq(pointer, "/") {
		list, _ := at.([]any)
		if i, err := strconv.Atoi(key); err == nil && i >= 0 && i < len(list) {
			at = list[i]
		} else {
			at = AsObject(at)[unescapePointer(key)]
		}
	}
	if at == true { // the schema that accepts every value
		return Object{}
	}
	return AsObject(at)
}
