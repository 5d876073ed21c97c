package secrets

import (
	"cmp"
	"encoding/json"
	"slices"
	"strings"

	"countersign/internal/call/request"
)

// Limits of a search: the nesting of JSON, the nesting of texts within texts, and the secrets that are remembered.
const (
	maxDepth  = 100
	maxNested = 3
	maxValues = 1000
)

// finder masks the secrets in texts, and remembers them.
type finder struct {
	// known are secrets under any name, because a form's field has them.
	known []string
	// values are the decoded secrets. count goes on beyond maxValues.
	values []string
	count  int
	nested int
	// names caches [finder.namesSecret], because a large body repeats its names.
	names map[string]bool
}

// edit replaces a part of a text.
type edit struct {
	from, to int
	with     string
}

func apply(text string, edits []edit) string {
	if len(edits) == 0 {
		return text
	}
	slices.SortFunc(edits, func(a, b edit) int { return cmp.Or(a.from-b.from, b.to-a.to) })
	var out strings.Builder
	at := 0
	for _, e := range edits {
		if e.from >= at { // otherwise it is inside the last edit
			out.WriteString(text[at:e.from])
			out.WriteString(e.with)
			at = e.to
		}
	}
	return out.String() + text[at:]
}

func (f *finder) remember(value string) {
	f.count++
	if len(f.values) < maxValues {
		f.values = append(f.values, value)
	}
}

// namesSecret reports whether a field with this name can hold a secret.
func (f *finder) namesSecret(name string) bool {
	secret, known := f.names[name]
	if known {
		return secret
	}
	if f.names == nil || len(f.names) >= maxValues {
		f.names = make(map[string]bool)
	}
	f.names[name] = isSecret(name, "any")
	return f.names[name]
}

// holdsSecret reports whether a field must be masked, and then remembers its value.
func (f *finder) holdsSecret(name, value string) bool {
	named := f.namesSecret(name) && isSecret(name, value)
	secret := named || slices.ContainsFunc(f.known, func(known string) bool { return quotes(value, known) })
	if secret {
		f.remember(value)
	}
	return secret
}

// text masks the secrets in JSON, or in any other text.
func (f *finder) text(text string) string {
	if f.nested >= maxNested || !strings.ContainsAny(text, ":=>") {
		return text
	}
	f.nested++
	defer func() { f.nested-- }()
	if start := strings.TrimLeft(text, " \t\r\n"); strings.HasPrefix(start, "{") || strings.HasPrefix(start, "[") {
		w := jsonWalker{finder: f, source: text, tokens: request.Tokenize([]byte(text))}
		if first, ok := w.tokens.Next(); ok && w.value(first, "") && w.tokens.AtEnd() {
			return apply(text, w.edits)
		}
	}
	return apply(text, f.inLines(text))
}

// pairs masks the secrets in a query or a form.
func (f *finder) pairs(raw string) string {
	pairs := strings.Split(raw, "&")
	for i, pair := range pairs {
		name, value, _ := strings.Cut(pair, "=")
		decoded := request.UnescapeLoosely(value)
		if f.holdsSecret(request.UnescapeLoosely(name), decoded) || f.text(decoded) != decoded {
			pairs[i] = name + "=" + Marker
		}
	}
	return strings.Join(pairs, "&")
}

// jsonWalker finds the secrets of a JSON text by their offsets, so that the rest stays exactly as it is sent.
type jsonWalker struct {
	*finder
	source string
	tokens request.Tokenizer
	edits  []edit
	// end is where the last value ended.
	end int
}

// value reads the value that starts with a token. name is that of its member, or of an enclosing one that is secret.
func (w *jsonWalker) value(first request.Token, name string) bool {
	if first.Kind == '{' || first.Kind == '[' {
		return w.tokens.Depth() <= maxDepth && w.children(first.Kind == '{', name)
	}
	w.end = first.To
	value := w.decoded(first.From, first.To)
	if w.holdsSecret(name, value) {
		w.edits = append(w.edits, edit{first.From, first.To, quotedMarker})
	} else if masked := w.text(value); masked != value {
		quoted, _ := json.Marshal(masked) // a string always marshals
		w.edits = append(w.edits, edit{first.From, first.To, string(quoted)})
	}
	return true
}

// children reads the rest of an object or a list.
func (w *jsonWalker) children(object bool, name string) bool {
	inSecret := w.namesSecret(name)
	var pairName, flag string
	var pairValue edit
	for {
		token, ok := w.tokens.Next()
		if !ok {
			return false
		}
		if token.Kind == '}' || token.Kind == ']' {
			w.end = token.To
			break
		}
		var member string
		if object {
			member = w.decoded(token.From, token.To)
			token, ok = w.tokens.Next()
		} else {
			member, flag = afterFlag(flag, w.decoded(token.From, token.To))
		}
		inherited := member
		if inSecret {
			inherited = name
		}
		if !ok || !w.value(token, inherited) {
			return false
		}
		switch {
		case !object || inSecret:
		case isOneOf(pairValues, member):
			pairValue = edit{token.From, w.end, quotedMarker}
		case isOneOf(pairNames, member) && token.Kind == '"':
			pairName += "." + w.decoded(token.From, token.To)
		}
	}
	if value := w.decoded(pairValue.from, pairValue.to); w.namesSecret(pairName) && isSecret(pairName, value) {
		w.remember(value)
		w.edits = append(w.edits, pairValue)
	}
	return true
}

// afterFlag reads an item of a list, which can be a command line. There a flag such as --password names the next word.
func afterFlag(flag, item string) (name, nextFlag string) {
	switch {
	case !strings.HasPrefix(item, "--"):
		return flag, ""
	case strings.Contains(item, "="):
		return "", ""
	}
	return "", item
}

func (w *jsonWalker) decoded(from, to int) string { return unquoted(w.source[from:to]) }

// unquoted returns the text of a JSON string, and any other value as it is.
func unquoted(value string) string {
	if len(value) < 2 || value[0] != '"' {
		return value
	}
	if text, ok := request.Unquote(value); ok {
		return text
	}
	return strings.Trim(value, `"`) // it was cut
}
