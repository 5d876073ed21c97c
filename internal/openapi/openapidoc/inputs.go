package openapidoc

import (
	"cmp"
	"maps"
	"slices"
	"strings"
)

// FormType is the media type of a form.
const FormType = "application/x-www-form-urlencoded"

// Inputs are what an operation takes, in the terms of OpenAPI 3. Schemas may still have references.
type Inputs struct {
	// Parameters has the operation's own first. Every placeholder of the path has one.
	Parameters []Parameter
	// Bodies has one entry for each media type, sorted.
	Bodies          []Body
	BodyRequired    bool
	BodyDescription string
}

// Parameter is a value in the path, the query, a header or a cookie.
type Parameter struct {
	Name, In, Description string
	Required              bool
	// MultiSegment is set for a value in the path that may have slashes.
	MultiSegment bool
	Schema       Object
	Encoding
}

// Encoding says how a parameter or a field of a form is written.
type Encoding struct {
	// Style is one of OpenAPI's, or tabDelimited. It is "" if MediaType decides.
	Style     string
	Explode   bool
	MediaType string
}

// Body is a request body in one media type.
type Body struct {
	MediaType string
	Schema    Object
	// Fields has the encodings that the document gives for the fields of a form.
	Fields map[string]Encoding
}

// Inputs resolves the operation's parameters and body. After an error, it still returns the parts that it could read.
func (op Operation) Inputs() (in Inputs, err error) {
	var fields []Object // of a form in Swagger 2
	seen := make(map[[2]string]bool)
	for _, item := range slices.Concat(op.own.List("parameters"), op.item.List("parameters")) {
		p, _, failed := op.doc.Resolve(AsObject(item))
		err = cmp.Or(err, failed)
		key := [2]string{p.Text("in"), p.Text("name")}
		switch {
		case p == nil || seen[key]:
		case p.Text("in") == "formData":
			fields = append(fields, p)
		case p.Text("in") != "body":
			in.Parameters = append(in.Parameters, op.parameter(p))
		case in.Bodies == nil:
			in.BodyRequired, in.BodyDescription = p.Flag("required"), p.Text("description")
			for _, mediaType := range op.consumes("application/json") {
				in.Bodies = append(in.Bodies, Body{MediaType: mediaType, Schema: p.Child("schema")})
			}
		}
		seen[key] = true
	}
	path, _, _ := strings.Cut(op.Path, "#")
	for _, placeholder := range Placeholder.FindAllString(path, -1) {
		if name := PlaceholderName(placeholder); !seen[[2]string{"path", name}] {
			seen[[2]string{"path", name}] = true
			in.Parameters = append(in.Parameters, op.parameter(Object{"in": "path", "name": name}))
		}
	}
	if fields != nil {
		op.addForm(&in, fields)
	}
	body, _, failed := op.doc.Resolve(op.own.Child("requestBody"))
	in.addBody(body)
	return in, cmp.Or(err, failed)
}

// PlaceholderName returns the name in {name}, or in {name+}, which is how AWS marks a value with slashes.
func PlaceholderName(placeholder string) string {
	return strings.TrimSuffix(strings.Trim(placeholder, "{}"), "+")
}

func (op Operation) parameter(p Object) Parameter {
	out := Parameter{Name: p.Text("name"), In: p.Text("in"), Description: p.Text("description"), Required: p.Flag("required"), Schema: p.Child("schema")}
	style := "simple"
	if out.In == "query" {
		style = "form"
	}
	out.Encoding = styleOf(p, style)
	if out.In == "path" {
		greedy := strings.Contains(op.Path, "{"+out.Name+"+}")
		out.Required = greedy || strings.Contains(op.Path, "{"+out.Name+"}")
		out.MultiSegment = greedy || p.Flag("x-multi-segment") || p.Flag("x-ms-skip-url-encoding") || p.Flag("allowReserved")
	}
	if content := p.Child("content"); len(content) > 0 {
		mediaType := slices.Min(slices.Collect(maps.Keys(content)))
		out.Schema, out.Encoding = content.Child(mediaType).Child("schema"), Encoding{MediaType: mediaType}
	} else if out.Schema == nil && p["type"] != nil { // in Swagger 2, a parameter is its own schema
		out.Schema, out.Encoding = p, collectionFormat(p, style)
	}
	return out
}

func styleOf(o Object, standard string) Encoding {
	style := cmp.Or(o.Text("style"), standard)
	return Encoding{Style: style, Explode: o.Flag("explode") || o["explode"] == nil && style == "form"}
}

func collectionFormat(p Object, standard string) Encoding {
	styles := map[string]string{"ssv": "spaceDelimited", "tsv": "tabDelimited", "pipes": "pipeDelimited"}
	return Encoding{Style: cmp.Or(styles[p.Text("collectionFormat")], standard), Explode: p.Text("collectionFormat") == "multi"}
}

// consumes returns the media types of an operation in Swagger 2.
func (op Operation) consumes(standard string) []string {
	for _, part := range []Object{op.own, op.doc.root} {
		if types := part.Texts("consumes"); len(types) > 0 {
			return slices.Compact(slices.Sorted(slices.Values(types)))
		}
	}
	return []string{standard}
}

// addForm makes a body of Swagger 2's formData parameters.
func (op Operation) addForm(in *Inputs, fields []Object) {
	const multipart = "multipart/form-data"
	body := Body{MediaType: FormType, Fields: make(map[string]Encoding)}
	if types := op.consumes(FormType); slices.Contains(types, multipart) && !slices.Contains(types, FormType) {
		body.MediaType = multipart
	}
	properties, required := make(map[string]any), []any(nil)
	for _, p := range fields {
		name := p.Text("name")
		properties[name], body.Fields[name] = map[string]any(p), collectionFormat(p, "form")
		if p.Flag("required") {
			required = append(required, name)
		}
		if p.Text("type") == "file" {
			body.MediaType = multipart
		}
	}
	body.Schema = Object{"type": "object", "properties": properties, "required": required}
	in.Bodies, in.BodyRequired = []Body{body}, required != nil
}

func (in *Inputs) addBody(body Object) {
	content := body.Child("content")
	for _, mediaType := range slices.Sorted(maps.Keys(content)) {
		media := content.Child(mediaType)
		b := Body{MediaType: mediaType, Schema: media.Child("schema"), Fields: make(map[string]Encoding)}
		for name, value := range media.Child("encoding") {
			if e := AsObject(value); e["style"] != nil || e["explode"] != nil || e["allowReserved"] != nil {
				b.Fields[name] = styleOf(e, "form")
			} else if e.Text("contentType") != "" {
				b.Fields[name] = Encoding{MediaType: e.Text("contentType")}
			}
		}
		in.Bodies, in.BodyRequired, in.BodyDescription = append(in.Bodies, b), body.Flag("required"), body.Text("description")
	}
}

// Essence returns a media type in lower case, without parameters.
func Essence(mediaType string) string {
	name, _, _ := strings.Cut(strings.ToLower(mediaType), ";")
	return strings.TrimSpace(name)
}

// TakesJSON reports whether a media type is JSON, or a range that includes it.
func TakesJSON(mediaType string) bool {
	name := Essence(mediaType)
	return name == "application/json" || name == "*/*" || name == "application/*" || strings.HasSuffix(name, "+json")
}

// Members returns a schema and the schemas that it includes through the given keywords, such as allOf, all resolved.
func (d *Document) Members(schema Object, keywords ...string) (out []Object) {
	seen := make(map[string]bool)
	for queue := []Object{schema}; len(queue) > 0; queue = queue[1:] {
		s, ref, _ := d.Resolve(queue[0])
		if s == nil || seen[ref] {
			continue
		}
		seen[ref], out = ref != "", append(out, s)
		for _, keyword := range keywords {
			for _, item := range s.List(keyword) {
				queue = append(queue, AsObject(item))
			}
		}
	}
	return out
}
