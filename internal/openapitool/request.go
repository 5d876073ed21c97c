package openapitool

import (
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"net/url"
	"slices"
	"strings"

	"github.com/getkin/kin-openapi/openapi3"

	"countersign/internal/boundedjson"
)

// Request is the HTTP request for one call of a tool.
type Request struct {
	// Path is escaped.
	Path          string
	Query         url.Values
	Headers       map[string]string
	Body          []byte
	Justification string
}

// encoding is how a body is written. Lower values are preferred.
type encoding int

const (
	asJSON encoding = iota
	asForm
	asText
	unsupported
)

func encodingOf(mediaType string) encoding {
	switch name, _, _ := strings.Cut(strings.ToLower(mediaType), ";"); {
	case name == "application/json", name == "*/*", strings.HasSuffix(name, "+json"):
		return asJSON
	case name == "application/x-www-form-urlencoded":
		return asForm
	case strings.HasPrefix(name, "multipart/"), strings.Contains(name, "*"):
		return unsupported
	}
	return asText
}

// Request checks arguments, a JSON object, against the tool's schema and builds the request. A JSON body is sent as it
// is written in arguments.
func (t *Tool) Request(arguments []byte) (Request, error) {
	var instance map[string]any
	var raw map[string]json.RawMessage
	if err := errors.Join(boundedjson.Unmarshal(arguments, &instance), json.Unmarshal(arguments, &raw)); err != nil {
		return Request{}, err
	}
	if err := t.validator.Validate(instance); err != nil {
		return Request{}, err
	}
	r := Request{Path: t.Path, Query: url.Values{}, Headers: map[string]string{}}
	r.Justification, _ = instance[justificationArgument].(string)
	for _, name := range slices.Sorted(maps.Keys(t.parameters)) {
		if err := r.setParameter(t.parameters[name], decode(raw[name])); err != nil {
			return Request{}, fmt.Errorf("%s %w", name, err)
		}
	}
	if body := raw[bodyArgument]; instance[bodyArgument] != nil {
		r.Headers["Content-Type"], r.Body = t.mediaType, encodeBody(encodingOf(t.mediaType), body)
	}
	return r, nil
}

// decode returns a valid JSON value with its numbers as they are written, or nil for no value.
func decode(raw json.RawMessage) (value any) {
	d := json.NewDecoder(bytes.NewReader(raw))
	d.UseNumber()
	if d.Decode(&value) != nil {
		return nil
	}
	return value
}

func (r *Request) setParameter(p *openapi3.Parameter, value any) error {
	switch {
	case p.In == openapi3.ParameterInPath:
		text := join(value, ",")
		if text == "" { // the path would be another operation's
			return errors.New("must not be empty")
		}
		r.Path = strings.ReplaceAll(r.Path, "{"+p.Name+"}", url.PathEscape(text))
	case value == nil:
	case p.In == openapi3.ParameterInHeader:
		r.Headers[p.Name] = join(value, ",")
	default:
		r.setQuery(p, value)
	}
	return nil
}

// setQuery writes a query parameter in its OpenAPI style.
func (r *Request) setQuery(p *openapi3.Parameter, value any) {
	object, isObject := value.(map[string]any)
	list, isList := value.([]any)
	explode := p.Explode != nil && *p.Explode || p.Explode == nil && (p.Style == "" || p.Style == openapi3.SerializationForm)
	switch {
	case len(p.Content) > 0:
		r.Query.Add(p.Name, text(value))
	case p.Style == openapi3.SerializationDeepObject:
		addNested(r.Query, p.Name, value)
	case explode && isList:
		for _, item := range list {
			r.Query.Add(p.Name, text(item))
		}
	case explode && isObject:
		for name, item := range object {
			r.Query.Add(name, text(item))
		}
	case p.Style == openapi3.SerializationSpaceDelimited:
		r.Query.Add(p.Name, join(value, " "))
	case p.Style == openapi3.SerializationPipeDelimited:
		r.Query.Add(p.Name, join(value, "|"))
	default:
		r.Query.Add(p.Name, join(value, ","))
	}
}

func encodeBody(e encoding, raw json.RawMessage) []byte {
	if e == asJSON {
		return raw
	}
	value := decode(raw)
	object, isObject := value.(map[string]any)
	if !isObject {
		return []byte(text(value))
	}
	form := url.Values{}
	for name, item := range object {
		addNested(form, name, item)
	}
	return []byte(form.Encode())
}

// addNested writes objects and lists with brackets, such as items[0][price].
func addNested(values url.Values, name string, value any) {
	switch v := value.(type) {
	case map[string]any:
		for key, item := range v {
			addNested(values, name+"["+key+"]", item)
		}
	case []any:
		for i, item := range v {
			addNested(values, fmt.Sprintf("%s[%d]", name, i), item)
		}
	default:
		values.Add(name, text(v))
	}
}

// join writes the items of a list, or the names and values of an object, with a separator.
func join(value any, separator string) string {
	var parts []string
	switch v := value.(type) {
	case []any:
		for _, item := range v {
			parts = append(parts, text(item))
		}
	case map[string]any:
		for _, name := range slices.Sorted(maps.Keys(v)) {
			parts = append(parts, name, text(v[name]))
		}
	default:
		return text(v)
	}
	return strings.Join(parts, separator)
}

// text returns a string as it is, null as "", and any other value as JSON.
func text(value any) string {
	if s, isString := value.(string); isString || value == nil {
		return s
	}
	encoded, _ := json.Marshal(value) // it was decoded from JSON
	return string(encoded)
}
