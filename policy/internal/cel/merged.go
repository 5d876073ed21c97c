package cel

import (
	"bytes"
	"encoding/json"
	"errors"
	"io"
	"mime"
	"mime/multipart"
	"strings"

	"cel.dev/cel-go/common/types"
)

// Many servers merge the query and the form into one set of parameters. A condition that reads a name from one of
// them therefore fails when the other has that name.

// mergedWith makes a lookup fail with elsewhere for each name that other has, in any spelling.
func (l *lookup) mergedWith(other *params, elsewhere error) {
	if len(other.names) == 0 && !other.anyUnreadable() {
		return
	}
	l.unlisted = elsewhere
	own := l.ambiguity
	l.ambiguity = func(name string) error {
		if err := own(name); err != nil || !other.mayHave(name) {
			return err
		}
		if _, present := l.values[name]; present {
			return errTwice
		}
		return elsewhere
	}
}

// queryVariable returns the variable query or query_all, depending on view.
func (q *Input) queryVariable(view func(*params) *lookup) any {
	values, err := parseQuery(q.Call.Query)
	if err != nil {
		return types.WrapErr(err)
	}
	other, err := q.bodyNames()
	if err != nil {
		return types.WrapErr(err)
	}
	out := view(values)
	out.mergedWith(other, errInForm)
	return out
}

// bodyNames returns the form fields that a server could find in the body. Only their names are meaningful.
func (q *Input) bodyNames() (*params, error) {
	switch {
	case len(q.Call.Body) == 0:
	case q.mentionsType(mediaForm):
		if fields, err := q.parseForm(); err == nil {
			return fields, nil
		}
		return nil, errHiddenForm
	case q.mentionsType("multipart/"):
		return q.partNames()
	case q.Call.Method == "POST" && strings.TrimSpace(strings.Join(q.contentTypes(), "")) == "":
		return q.untypedNames()
	}
	return newParams(), nil
}

// untypedNames reads a POST without a Content-Type as a form, as Rack does. It skips names that are not text, so that
// a binary upload does not make the query unreadable.
func (q *Input) untypedNames() (*params, error) {
	out := newParams()
	if q.declaresJSON() && json.Valid(q.Call.Body) {
		return out, nil
	}
	for pair := range bytes.FieldsFuncSeq(q.Call.Body, func(r rune) bool { return r == '&' || r == ';' }) {
		raw, _, _ := bytes.Cut(pair, []byte("="))
		if name, ok := unescapeQuery(string(raw)); ok && !out.addName(name) {
			return nil, errHiddenForm
		}
	}
	return out, nil
}

// partNames returns the field names of a multipart body.
func (q *Input) partNames() (*params, error) {
	if q.mediaType() == "" || q.encoded() {
		return nil, errHiddenForm
	}
	_, attributes, _ := mime.ParseMediaType(q.contentTypes()[0]) // mediaType has parsed it
	parts, out := multipart.NewReader(bytes.NewReader(q.Call.Body), attributes["boundary"]), newParams()
	for {
		part, err := parts.NextRawPart()
		if errors.Is(err, io.EOF) && errors.Unwrap(err) == nil { // a wrapped EOF means that the body is cut off
			return out, nil
		}
		if err != nil {
			return nil, errHiddenForm
		}
		for _, disposition := range part.Header.Values("Content-Disposition") {
			_, field, err := mime.ParseMediaType(disposition)
			if err != nil || !out.addName(field["name"]) {
				return nil, errHiddenForm
			}
		}
	}
}

// addName records a name without its value. It returns false when there are too many.
func (p *params) addName(name string) bool {
	if root, stray := strayBrackets(name); stray {
		p.unreadable.add(root)
	}
	if name = cutBrackets(name); p.values[name] == nil {
		p.add(name, "")
	}
	return len(p.names)+len(p.unreadable.same) <= maxFormFields
}
