package openapitool

import (
	"bytes"
	"cmp"
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"net/url"
	"slices"
	"strings"

	"countersign/internal/openapi/openapidoc"
	"countersign/internal/text/boundedjson"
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

// Request checks arguments, a JSON object, against the operation's schemas and builds the request. A JSON body is sent
// as it is written in arguments, except that a null which the schema forbids counts as absent.
func (t *Tool) Request(arguments []byte) (Request, error) {
	var instance map[string]any
	if err := boundedjson.Unmarshal(arguments, &instance); err != nil {
		return Request{}, err
	}
	arguments, err := t.checker.check(arguments, "", true)
	if err != nil {
		return Request{}, err
	}
	var raw map[string]json.RawMessage
	if err := json.Unmarshal(arguments, &raw); err != nil {
		return Request{}, err
	}
	r := Request{Headers: map[string]string{}}
	r.Query, _ = url.ParseQuery(t.query) // it keeps the pairs that are valid
	r.Justification, _ = instance[justificationArgument].(string)
	inPath := make(map[string]string)
	for _, a := range t.arguments {
		value := decode(raw[a.name])
		if raw[a.name] == nil {
			value = decode(a.standard)
		}
		if err := r.setParameter(a, value, inPath); err != nil {
			return Request{}, fmt.Errorf("%s: %w", a.name, err)
		}
	}
	r.Path = expand(t.Path, inPath)
	if instance[bodyArgument] != nil || t.needsBody {
		chosen, _ := instance[t.typeArgument].(string)
		if err := t.setBody(&r, raw[bodyArgument], chosen); err != nil {
			return Request{}, err
		}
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

func (r *Request) setParameter(a argument, value any, inPath map[string]string) (err error) {
	p := a.parameter
	if value == nil && !p.Required {
		return nil
	}
	if a.isString && openapidoc.TakesJSON(p.MediaType) {
		value = jsonText(value)
	} else if p.MediaType != "" {
		value = text(value)
	}
	switch p.In {
	case "path":
		inPath[p.Name], err = pathValue(p, value)
	case "header":
		r.Headers[p.Name] = strings.Join(parts(value, p.Explode, strings.Clone), separator(p.Style))
		err = checkItems(value, separator(p.Style), p.Explode)
	default:
		err = addStyled(r.Query, p.Name, p.Encoding, value)
	}
	return err
}

// checkItems refuses a list or an object that a server would split differently. A delimiter of "" is one that escaping
// keeps apart from the items. With explode, a member is written as name=value.
func checkItems(value any, delimiter string, explode bool) error {
	items, _ := value.([]any)
	for name, member := range openapidoc.AsObject(value) {
		if explode && strings.Contains(name, "=") {
			return errors.New(`a name must not contain "=", which separates it from its value`)
		}
		items = append(items, name, member)
	}
	if delimiter != "" && slices.ContainsFunc(items, func(item any) bool { return !isNested(item) && strings.Contains(text(item), delimiter) }) {
		return fmt.Errorf("an item must not contain %q, which separates the items", delimiter)
	}
	return nil
}

// pathValue writes a parameter for the path, escaped.
func pathValue(p openapidoc.Parameter, value any) (string, error) {
	items := parts(value, p.Explode, url.PathEscape)
	delimiter := separator(p.Style)
	out := strings.Join(items, url.PathEscape(delimiter))
	if delimiter == "," {
		out, delimiter = strings.Join(items, ","), ""
	}
	if p.Style == "label" && p.Explode {
		delimiter = "."
	}
	if err := checkItems(value, delimiter, p.Explode); err != nil {
		return "", err
	}
	if p.MultiSegment {
		out = strings.ReplaceAll(out, "%2F", "/")
	}
	for segment := range strings.SplitSeq(strings.TrimSuffix(out, "/"), "/") {
		if segment == "" || segment == "." || segment == ".." { // the path would be another operation's
			return "", errors.New(`must not be empty, "." or "..", or have such a segment`)
		}
	}
	_, isObject := value.(map[string]any)
	switch name := ";" + url.PathEscape(p.Name) + "="; {
	case p.Style == "label" && p.Explode:
		return "." + strings.Join(items, "."), nil
	case p.Style == "label":
		return "." + out, nil
	case p.Style == "matrix" && p.Explode && isObject:
		return ";" + strings.Join(items, ";"), nil
	case p.Style == "matrix" && p.Explode:
		return name + strings.Join(items, name), nil
	case p.Style == "matrix":
		return name + out, nil
	}
	return out, nil
}

// expand puts the escaped values into a path, and escapes the text between them where a URL needs it.
func expand(path string, values map[string]string) string {
	var out strings.Builder
	placeholders := openapidoc.Placeholder.FindAllString(path, -1)
	for i, literal := range openapidoc.Placeholder.Split(path, -1) {
		for _, c := range []byte(literal) {
			if c <= ' ' || c > '~' {
				fmt.Fprintf(&out, "%%%02X", c)
			} else {
				out.WriteByte(c)
			}
		}
		if i < len(placeholders) {
			out.WriteString(values[openapidoc.PlaceholderName(placeholders[i])])
		}
	}
	return out.String()
}

// addStyled writes a query parameter or a field of a form in its OpenAPI style.
func addStyled(values url.Values, name string, e openapidoc.Encoding, value any) error {
	object, isObject := value.(map[string]any)
	list, isList := value.([]any)
	switch {
	case e.Style == "deepObject":
		addNested(values, name, value)
	case e.Explode && isList:
		for _, item := range list {
			values.Add(name, text(item))
		}
	case e.Explode && isObject:
		for key, item := range object {
			items, isList := item.([]any)
			if !isList {
				items = []any{item}
			}
			for _, item := range items {
				values.Add(key, text(item))
			}
		}
	default:
		values.Add(name, strings.Join(parts(value, false, strings.Clone), separator(e.Style)))
		return checkItems(value, separator(e.Style), false) // the delimiter is escaped like the items
	}
	return nil
}

func separator(style string) string {
	return cmp.Or(map[string]string{"spaceDelimited": " ", "pipeDelimited": "|", "tabDelimited": "\t"}[style], ",")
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

// parts returns the items of a list, or the names and values of an object. With explode, a member is one name=value.
func parts(value any, explode bool, escape func(string) string) (out []string) {
	switch v := value.(type) {
	case []any:
		for _, item := range v {
			out = append(out, escape(text(item)))
		}
	case map[string]any:
		for _, name := range slices.Sorted(maps.Keys(v)) {
			if explode {
				out = append(out, escape(name)+"="+escape(text(v[name])))
			} else {
				out = append(out, escape(name), escape(text(v[name])))
			}
		}
	default:
		out = []string{escape(text(v))}
	}
	return out
}

// text returns a string as it is, null as "", and any other value as JSON.
func text(value any) string {
	if s, isString := value.(string); isString || value == nil {
		return s
	}
	return jsonText(value)
}

func jsonText(value any) string {
	encoded, _ := json.Marshal(value) // it was decoded from JSON
	return string(encoded)
}
