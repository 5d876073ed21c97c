package cel

import (
	"net/url"
	"strings"
	"unicode/utf8"

	"cel.dev/cel-go/common/types"
	"cel.dev/cel-go/common/types/ref"
)

// params collects query parameters, form fields or headers for conditions.
type params struct {
	names    []string
	values   map[string][]string
	variants variantSet
	// unreadable holds the names of parameters that servers decode differently or drop.
	unreadable variantSet
	// unclear is the error for reading one of them.
	unclear error
}

func newParams() *params {
	return &params{values: make(map[string][]string), variants: newRelatives(), unreadable: newRelatives(), unclear: errQuery}
}

func (p *params) add(name, value string) {
	if _, again := p.values[name]; !again {
		p.names = append(p.names, name)
		p.variants.add(name)
	}
	p.values[name] = append(p.values[name], value)
}

// parseQuery parses a query as a form. A semicolon, a broken escape, invalid UTF-8 or too many
// brackets make only the parameters involved unreadable. It fails when a name cannot be
// decoded, because a server could take that name for any other.
func parseQuery(query string) (*params, error) {
	p := newParams()
	for pair := range strings.SplitSeq(query, "&") {
		if pair == "" {
			continue
		}
		rawName, rawValue, _ := strings.Cut(pair, "=")
		name, nameOK := unescapeQuery(rawName)
		value, valueOK := unescapeQuery(rawValue)
		switch {
		case nameOK && valueOK && !strings.Contains(pair, ";") && strings.Count(name, "[") <= maxBrackets:
			p.add(name, value)
		case !p.markUnreadable(pair):
			return nil, errQuery
		}
	}
	return p, nil
}

// markUnreadable marks every name that a server could find in a pair, with and without splitting
// at semicolons. It returns false when a name cannot be decoded.
func (p *params) markUnreadable(pair string) bool {
	for _, reading := range append(strings.Split(pair, ";"), pair) {
		rawName, _, _ := strings.Cut(reading, "=")
		name, ok := unescapeQuery(rawName)
		if !ok {
			return false
		}
		p.unreadable.add(cutBrackets(name))
	}
	return true
}

// cutBrackets cuts a name after maxBrackets brackets. The prefix covers all longer names.
func cutBrackets(name string) string {
	if parts := strings.SplitN(name, "[", maxBrackets+2); len(parts) > maxBrackets+1 {
		return strings.Join(parts[:maxBrackets+1], "[")
	}
	return name
}

func unescapeQuery(raw string) (string, bool) {
	text, err := url.QueryUnescape(raw)
	return text, err == nil && utf8.ValidString(text)
}

func (p *params) anyUnreadable() bool { return len(p.unreadable.same) > 0 }

// ambiguity returns why servers may disagree about a name, or nil.
func (p *params) ambiguity(name string) error {
	_, present := p.values[name]
	if p.anyUnreadable() && p.unreadable.others(name, false) {
		return p.unclear
	}
	return spellingError(p.variants.others(name, present), present)
}

// mayHave reports whether a server could find a name among the parameters, in any spelling.
func (p *params) mayHave(name string) bool {
	return p.variants.others(name, false) || p.unreadable.others(name, false)
}

// spellingError returns the error for a name that has other spellings in the call, or nil if it has none.
func spellingError(others, present bool) error {
	switch {
	case !others:
		return nil
	case present:
		return errTwice
	}
	return errSpelling
}

// single returns a map of single values. An absent name reads as "" and a repeated one is an error.
func (p *params) single() *lookup {
	out := p.lookup(func(values []string) ref.Val {
		if len(values) > 1 {
			return types.WrapErr(errTwice)
		}
		return types.String(values[0])
	})
	out.missing = types.String("")
	return out
}

// lists returns a map from each name to all its values.
func (p *params) lists() *lookup {
	return p.lookup(func(values []string) ref.Val { return types.NewStringList(types.DefaultTypeAdapter, values) })
}

func (p *params) lookup(convert func([]string) ref.Val) *lookup {
	out := &lookup{names: p.names, values: make(map[string]ref.Val, len(p.names)), ambiguity: p.ambiguity}
	for name, values := range p.values {
		out.values[name] = convert(values)
	}
	if p.anyUnreadable() {
		out.incomplete = p.unclear
	}
	return out
}
