package display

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
	// cards are the values that are numbers of payment cards.
	cards []string
	// plain has the short numbers of the fields that are not secret.
	plain  map[string]bool
	nested int
	// singles are the secrets that can be hidden from everyone, by their offsets in the current text.
	singles []span
	// contentType is that of the outermost text.
	contentType string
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

// field returns what replaces the value of a field, if it is a secret. It then remembers the value.
func (f *finder) field(name, value string) (masked string, secret bool) {
	named := (namesSecret(name) && seemsSecret(name, value)) || hasSecretForm(name, value) || f.confirms(name, value)
	switch {
	case !named && isCardNumber(name, value):
		f.remember(value)
		if len(f.cards) < maxValues {
			f.cards = append(f.cards, value)
		}
		return lastFour(value), true
	case named, slices.ContainsFunc(f.known, func(known string) bool { return value == known || quotes(value, known) }):
		f.remember(value)
		return maskOf(value, f.cards), true
	case isShortNumber(value):
		if f.plain == nil {
			f.plain = make(map[string]bool)
		}
		f.plain[value] = true
	}
	return value, false
}

// confirms reports whether a field repeats an earlier secret, as a form for a new password does.
func (f *finder) confirms(name, value string) bool {
	return len(f.values) > 0 && isOneOf([]string{"confirm", "confirmation", "repeat"}, name) && slices.Contains(f.values, value)
}

// maskOf returns what replaces a secret.
func maskOf(secret string, cards []string) string {
	if slices.Contains(cards, secret) {
		return lastFour(secret)
	}
	return MaskMarker
}

// quoted writes a text as JSON. Unlike json.Marshal, it keeps &, < and >.
func quoted(text string) string {
	var out strings.Builder
	encoder := json.NewEncoder(&out)
	encoder.SetEscapeHTML(false)
	_ = encoder.Encode(text) // a string always encodes
	return strings.TrimSuffix(out.String(), "\n")
}

// text masks the secrets in JSON, or in any other text.
func (f *finder) text(text string) string {
	mayHaveSecret := strings.ContainsAny(text, ":=>") || mayHaveCommand(text)
	if f.nested >= maxNested || !mayHaveSecret {
		return text
	}
	f.nested++
	defer func() { f.nested-- }()
	if start := strings.TrimLeft(text, " \t\r\n"); strings.HasPrefix(start, "{") || strings.HasPrefix(start, "[") {
		w := jsonWalker{finder: f, source: text, tokens: request.Tokenize([]byte(text))}
		before := len(f.singles)
		if first, ok := w.tokens.Next(); ok && w.value(first, fieldName{}) && w.tokens.AtEnd() {
			return apply(text, w.edits)
		}
		f.singles = f.singles[:before]
	}
	return apply(text, append(f.inLines(text), f.inCommands(text)...))
}

// pairs masks the secrets in a query or a form.
func (f *finder) pairs(raw string) string {
	pairs := strings.Split(raw, "&")
	secretPairs := make(map[string]string)
	for _, pair := range pairs {
		name, value, _ := strings.Cut(pair, "=")
		parent, member := lastStep(request.UnescapeLoosely(name))
		if isOneOf(pairNames, member) && namesSecret(request.UnescapeLoosely(value)) {
			secretPairs[parent] = "." + endOf(request.UnescapeLoosely(value))
		}
	}
	end := -1
	for i, pair := range pairs {
		end += len("&") + len(pair)
		escapedName, value, _ := strings.Cut(pair, "=")
		name, decoded := nameInForm(request.UnescapeLoosely(escapedName), secretPairs), request.UnescapeLoosely(value)
		if masked, secret := f.field(name.path, decoded); secret {
			f.locateField(name, decoded, span{from: end - len(value), to: end})
			pairs[i] = escapedName + "=" + masked
			if value != decoded { // a text can quote either
				f.remember(value)
			}
		} else if f.encodedText(decoded, value, end-len(value), percentUnit) != decoded {
			pairs[i] = escapedName + "=" + MaskMarker
		}
	}
	return strings.Join(pairs, "&")
}

// nameInForm reads the name of a form's field. secretPairs has the secret names that siblings give, by their parent.
func nameInForm(name string, secretPairs map[string]string) fieldName {
	parent, member := lastStep(strings.TrimRight(name, "[].0123456789")) // the items of a list have its name
	if given := secretPairs[parent]; given != "" && isOneOf(pairValues, member) {
		return fieldName{path: name + given, given: given[1:]}
	}
	return fieldName{path: name, own: member}
}

// lastStep splits the name of a form's field, such as variables[0][key] or Parameters.1.Name, before its last step.
func lastStep(name string) (parent, member string) {
	at := strings.LastIndexAny(name, ".[") + 1
	return name[:at], strings.TrimSuffix(name[at:], "]")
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

// value reads the value that starts with a token.
func (w *jsonWalker) value(first request.Token, name fieldName) bool {
	if first.Kind == '{' || first.Kind == '[' {
		return w.tokens.Depth() <= maxDepth && w.children(first.Kind == '{', name)
	}
	w.end = first.To
	value := w.decoded(first.From, first.To)
	masked, secret := w.field(name.path, value)
	if secret {
		w.locateField(name, value, span{from: first.From, to: first.To})
	} else {
		masked = w.encodedText(value, w.source[first.From+1:first.To], first.From+1, jsonUnit)
	}
	if secret || masked != value {
		w.edits = append(w.edits, edit{first.From, first.To, quoted(masked)})
	}
	return true
}

// children reads the rest of an object or a list.
func (w *jsonWalker) children(object bool, name fieldName) bool {
	inSecret := namesSecret(name.path)
	listsNames := !object && strings.HasSuffix(BareName(name.own), "secrets") // a list of secrets usually has their names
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
		var child fieldName
		if object {
			member = endOf(w.decoded(token.From, token.To))
			child = fieldName{path: member, own: member}
			token, ok = w.tokens.Next()
		} else {
			member, flag = afterFlag(flag, w.decoded(token.From, token.To))
			child = name.item(endOf(member), listsNames)
		}
		if inSecret {
			child = name.inherit(child)
		}
		if !ok || !w.value(token, child) {
			return false
		}
		switch {
		case !object || inSecret:
		case isOneOf(pairValues, member):
			pairValue = edit{token.From, w.end, quotedMask}
		case isOneOf(pairNames, member) && token.Kind == '"':
			pairName = endOf(pairName) + "." + endOf(w.decoded(token.From, token.To))
		}
	}
	if value := w.decoded(pairValue.from, pairValue.to); namesSecret(pairName) && seemsSecret(pairName, value) {
		w.remember(value)
		w.edits = append(w.edits, pairValue)
		if w.source[pairValue.from] == '"' {
			w.locateField(fieldName{given: pairName[1:]}, value, span{from: pairValue.from, to: pairValue.to})
		}
	}
	return true
}

// afterFlag reads an item of a list, which can be a command line. There a flag such as --password names the next word.
func afterFlag(flag, item string) (name, nextFlag string) {
	switch {
	case slices.Contains(curlUserFlags, flag) && strings.Contains(item, ":") && strings.Trim(item, "0123456789:") != "": // not uid:gid
		return "password", ""
	case !strings.HasPrefix(item, "--") && item != "-u":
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
