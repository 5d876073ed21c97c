package cel

import (
	"bytes"
	"regexp"
	"strings"

	"cel.dev/cel-go/common/types"
)

// maxFormFields bounds the fields of a form.
const maxFormFields = 10_000

var (
	// wellFormed matches a name such as items[0][price].
	wellFormed = regexp.MustCompile(`^[^\[\]]*$|^[^\[\]]+(\[[^\[\]]*\])+$`)
	// listIndex matches an index in a name, and implicitIndex one whose position only the server knows.
	listIndex     = regexp.MustCompile(`\[\d*\]`)
	implicitIndex = regexp.MustCompile(`\[(0\d+)?\]`)
)

// formVariable returns the variable form or form_all, depending on view.
func (q *Input) formVariable(view func(*params) *lookup) any {
	fields, err := q.parseForm()
	if err != nil {
		return types.WrapErr(err)
	}
	out := view(fields)
	checkIndexes(out)
	other, err := parseQuery(q.Call.Query)
	if err != nil {
		return types.WrapErr(err)
	}
	out.mergedWith(other, errInQuery)
	return out
}

// parseForm parses a URL-encoded body with the safeguards of a query. A call without a body has an empty form. Any
// other body is an error, because the server may take the same fields from it.
func (q *Input) parseForm() (*params, error) {
	if len(q.Call.Body) == 0 {
		return newParams(), nil
	}
	switch err := q.unreadableBody(); {
	case err != nil:
		return nil, err
	case q.mediaType() != mediaForm:
		return nil, errNoForm
	case bytes.Count(q.Call.Body, []byte("&"))+bytes.Count(q.Call.Body, []byte(";")) >= maxFormFields:
		return nil, errLarge
	}
	fields, err := parseQuery(string(q.Call.Body))
	if err != nil {
		return nil, errForm
	}
	fields.unclear = errForm
	for _, name := range fields.names {
		if root, stray := strayBrackets(name); stray {
			fields.unreadable.add(root)
		}
	}
	return fields, nil
}

// strayBrackets reports whether a name has misplaced brackets, and returns its first word. Rack reads [amount] and
// amount] as amount.
func strayBrackets(name string) (root string, stray bool) {
	if !strings.ContainsAny(name, "[]") || wellFormed.MatchString(name) {
		return "", false
	}
	root = strings.TrimLeft(name, "[]")
	if end := strings.IndexAny(root, "[]"); end >= 0 {
		root = root[:end]
	}
	return root, true
}

// checkIndexes makes a list element ambiguous when the form may also address it in another way: items[][price] and
// items[00][price] can both be items[0][price].
func checkIndexes(l *lookup) {
	shape := func(name string) string { return listIndex.ReplaceAllString(common(name), "[]") }
	all, implicit := make(map[string]int), make(map[string]int)
	for _, name := range l.names {
		if !strings.Contains(name, "[") {
			continue
		}
		all[shape(name)]++
		if implicitIndex.MatchString(name) {
			implicit[shape(name)]++
		}
	}
	own := l.ambiguity
	l.ambiguity = func(name string) error {
		if err := own(name); err != nil || len(all) == 0 {
			return err
		}
		_, present := l.values[name]
		others := implicit[shape(name)]
		if implicitIndex.MatchString(name) {
			if others = all[shape(name)]; present {
				others--
			}
		}
		return spellingError(others > 0, present)
	}
}
