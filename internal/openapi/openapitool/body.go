package openapitool

import (
	"cmp"
	"encoding/base64"
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"net/url"
	"regexp"
	"slices"
	"strings"

	"countersign/internal/openapi/openapidoc"
)

// bodyKind is how a body is written. Lower values are preferred.
type bodyKind int

const (
	asJSON bodyKind = iota
	asForm
	asText
	asBinary
)

const binaryHelp = "The bytes to send, in base64."

// body is one media type that a tool can send.
type body struct {
	mediaType string
	kind      bodyKind
	checker   checker
	// fields has the encoding of each field that the document describes for a form.
	fields map[string]openapidoc.Encoding
}

var (
	textType   = regexp.MustCompile(`^text/|json|xml|yaml|csv|sql|graphql`)
	binaryType = regexp.MustCompile(`^(image|audio|video|font)/|^application/(octet-stream|pdf|g?zip|x-tar)$|protobuf|cbor`)
)

// addBodies adds the media types that a tool can send. If application/json is among them, it is the only one.
func (b *builder) addBodies() error {
	type candidate struct {
		body
		schema openapidoc.Object
	}
	var all []candidate
	for _, in := range b.in.Bodies {
		if body, schema, ok := b.bodyOf(in); ok {
			all = append(all, candidate{body, schema})
		}
	}
	if len(all) == 0 && len(b.in.Bodies) > 0 {
		return fmt.Errorf("its body is %q, which a tool cannot send", b.in.Bodies[0].MediaType)
	}
	slices.SortStableFunc(all, func(a, b candidate) int { return cmp.Compare(a.kind, b.kind) })
	for _, name := range []string{"application/json", "*/*"} {
		if i := slices.IndexFunc(all, func(c candidate) bool { return openapidoc.Essence(c.mediaType) == name && c.kind == asJSON }); i >= 0 {
			all = all[i : i+1]
		}
	}
	for _, c := range all {
		checked, err := b.fit(checkedLevels, maxChecked, func(conv *converter) schema { return conv.convert(c.schema, 0) })
		if err != nil {
			return err
		}
		c.checker = newChecker(checked)
		if strings.Contains(c.mediaType, "*") {
			c.mediaType = "application/json"
		}
		b.tool.bodies, b.bodies = append(b.tool.bodies, c.body), append(b.bodies, c.schema)
	}
	if b.tool.needsBody = b.in.BodyRequired; len(all) > 1 {
		b.tool.typeArgument = b.freeName("content_type")
	}
	return nil
}

// bodyOf returns how a media type is sent, and the schema of its argument.
func (b *builder) bodyOf(in openapidoc.Body) (out body, argument openapidoc.Object, ok bool) {
	out.mediaType = in.MediaType
	name := openapidoc.Essence(in.MediaType)
	s, _, _ := b.doc.Resolve(in.Schema)
	isFile := s.Text("format") == "binary" || s.Text("type") == "file"
	if isFile && (name == "*/*" || name == "application/*") {
		name, out.mediaType = "application/octet-stream", "application/octet-stream"
	}
	switch encoded := s.Text("format") == "byte" || s.Text("format") == "base64" || s["contentEncoding"] != nil; {
	case name == "application/json-patch+json" && s.Text("type") != "array" && len(b.in.Bodies) > 1:
		// A JSON Patch is a list (RFC 6902). Kubernetes gives one schema, an object, for all its kinds of patch.
		return out, openapidoc.Object{"type": "array", "items": map[string]any{"type": "object"}, "description": "A JSON Patch."}, true
	case openapidoc.TakesJSON(name):
		return out, in.Schema, true
	case strings.HasPrefix(name, "multipart/") || strings.Contains(name, "*"):
		return out, nil, false
	case name == openapidoc.FormType:
		out.kind, out.fields = asForm, make(map[string]openapidoc.Encoding)
		for _, member := range b.doc.Members(in.Schema, "allOf", "anyOf", "oneOf") {
			for field := range member.Child("properties") {
				out.fields[field] = openapidoc.Encoding{}
			}
		}
		maps.Copy(out.fields, in.Fields)
		return out, in.Schema, true
	case !encoded && !textType.MatchString(name) && (isFile || binaryType.MatchString(name)):
		out.kind = asBinary
		return out, openapidoc.Object{"type": "string", "contentEncoding": "base64", "description": binaryHelp}, true
	}
	if out.kind = asText; s.Text("type") == "string" && !isFile {
		return out, s, true
	}
	return out, openapidoc.Object{"type": "string", "description": "The text to send as " + in.MediaType + "."}, true
}

// setBody writes the body in the chosen media type, or else in the first that fits its value. A type that takes the body
// with its nulls is preferred to one that takes it without them.
func (t *Tool) setBody(r *Request, raw json.RawMessage, chosen string) error {
	if t.setFittingBody(r, raw, chosen, false) == nil {
		return nil
	}
	return t.setFittingBody(r, raw, chosen, true)
}

func (t *Tool) setFittingBody(r *Request, raw json.RawMessage, chosen string, omitNulls bool) error {
	var faults []string
	for _, b := range t.bodies {
		if chosen != "" && chosen != b.mediaType {
			continue
		}
		nullDeletes := strings.Contains(b.mediaType, "merge-patch") // RFC 7396
		checked, err := b.checker.check(raw, bodyArgument, omitNulls && !nullDeletes)
		if err == nil {
			maps.DeleteFunc(r.Headers, func(name, _ string) bool { return strings.EqualFold(name, "Content-Type") })
			r.Headers["Content-Type"] = b.mediaType
			r.Body, err = b.encode(checked)
			return err
		}
		if len(t.bodies) == 1 {
			return err
		}
		faults = append(faults, fmt.Sprintf("as %s, %s", b.mediaType, err))
	}
	return errors.New(strings.Join(faults, "; "))
}

func (b body) encode(raw json.RawMessage) ([]byte, error) {
	if b.kind == asJSON {
		return raw, nil
	}
	value := decode(raw)
	if b.kind == asBinary {
		data, err := base64.RawStdEncoding.DecodeString(strings.NewReplacer("-", "+", "_", "/").Replace(strings.TrimRight(text(value), "=\r\n")))
		if err != nil {
			return nil, errors.New("body: must be base64, because the operation takes a file")
		}
		return data, nil
	}
	object, isObject := value.(map[string]any)
	if !isObject {
		return []byte(text(value)), nil
	}
	form := url.Values{}
	for _, name := range slices.Sorted(maps.Keys(object)) {
		if err := b.addField(form, name, object[name]); err != nil {
			return nil, fmt.Errorf("body.%.200s: %w", name, err)
		}
	}
	return []byte(form.Encode()), nil
}

// addField writes a field of a form. By default, a list repeats the name and an object is JSON.
func (b body) addField(form url.Values, name string, value any) error {
	e, described := b.fields[name]
	items, isList := value.([]any)
	if !isList {
		items = []any{value}
	}
	switch {
	case e.Style != "":
		return addStyled(form, name, e, value)
	case openapidoc.TakesJSON(e.MediaType):
		form.Add(name, jsonText(value))
	case !described && slices.ContainsFunc(items, isNested): // the document says nothing, and most servers read brackets
		addNested(form, name, value)
	default:
		for _, item := range items {
			form.Add(name, text(item))
		}
	}
	return nil
}

func isNested(value any) bool {
	switch value.(type) {
	case map[string]any, []any:
		return true
	}
	return false
}
