package request

import (
	"bytes"
	"net/url"
	"regexp"
	"strings"
	"unicode/utf8"
)

const (
	// maxFields bounds the fields of a form, and the names that are collected from any body.
	maxFields = 10_000
	// reliablePairs is how many pairs every server reads. Express and PHP ignore the rest without an error.
	reliablePairs = 1000
)

// params holds query parameters, form fields or headers.
type params struct {
	names    []string
	values   map[string][]string
	variants variantSet
	// unreadable holds the names that servers decode differently or drop. unclear is the error for reading one.
	unreadable variantSet
	unclear    error
}

func newParams(unclear error) *params {
	return &params{values: make(map[string][]string), variants: newVariantSet(), unreadable: newVariantSet(), unclear: unclear}
}

func (p *params) add(name, value string) {
	if _, again := p.values[name]; !again {
		p.names = append(p.names, name)
		p.variants.add(name)
	}
	p.values[name] = append(p.values[name], value)
}

// addName records a name whose value is not known.
func (p *params) addName(name string) {
	p.unreadable.add(cutBrackets(name))
	if root, stray := strayBrackets(name); stray {
		p.unreadable.add(root)
	}
}

// parseForm parses a URL-encoded body.
func (r *Reading) parseForm() (*params, error) {
	body := r.call.Body
	switch err := r.unreadableBody(); {
	case len(body) == 0:
	case err != nil:
		return nil, err
	case !r.IsForm():
		return nil, errNoForm
	case bytes.Count(body, []byte("&"))+bytes.Count(body, []byte(";")) >= maxFields:
		return nil, errLarge
	}
	return parseParams(string(body), errForm)
}

// parseParams parses a query or a form. A pair that servers read in different ways makes only its own names unreadable.
// It fails when a name cannot be decoded, because a server could take that name for any other.
func parseParams(text string, unclear error) (*params, error) {
	p, n := newParams(unclear), 0
	for pair := range strings.SplitSeq(text, "&") {
		if n++; pair == "" {
			continue
		}
		name, value, ok := DecodePair(pair)
		switch {
		case ok && n <= reliablePairs && strings.Count(name, "[") <= maxBrackets && !strings.Contains(name, "__proto__"):
			p.add(name, value)
			if root, stray := strayBrackets(name); stray {
				p.unreadable.add(root)
			}
		case !p.markUnreadable(pair):
			return nil, unclear
		}
	}
	return p, nil
}

// DecodePair decodes one name=value of a query or a form. It returns false if servers split or decode it in different
// ways: for a semicolon, a broken escape, invalid UTF-8, or a "]=" in the value, at which Express ends the name.
func DecodePair(pair string) (name, value string, ok bool) {
	rawName, rawValue, _ := strings.Cut(pair, "=")
	name, nameOK := unescape(rawName)
	value, valueOK := unescape(rawValue)
	return name, value, nameOK && valueOK && !strings.Contains(pair, ";") && bracketName(pair) == ""
}

// bracketName returns the raw name that Express finds in a pair if that is not the text before the first =, or "".
func bracketName(pair string) string {
	end := len(pair)
	for _, mark := range []string{"]=", "%5D=", "%5d="} {
		if i := strings.Index(pair, mark); i >= 0 {
			end = min(end, i+len(mark)-1)
		}
	}
	if end == len(pair) || strings.HasSuffix(pair[:strings.IndexByte(pair, '=')], "]") || strings.IndexByte(pair, '=') == end {
		return ""
	}
	return pair[:end]
}

// markUnreadable marks every name that a server could find in a pair, with and without splitting at semicolons. It
// returns false when a name cannot be decoded.
func (p *params) markUnreadable(pair string) bool {
	for _, reading := range append(strings.Split(pair, ";"), pair) {
		rawName, _, _ := strings.Cut(reading, "=")
		name, ok := unescape(rawName)
		if !ok {
			return false
		}
		p.addName(name)
	}
	if name := bracketName(pair); name != "" {
		p.addName(UnescapeLoosely(name))
	}
	return true
}

func unescape(raw string) (string, bool) {
	text, err := url.QueryUnescape(raw)
	return text, err == nil && utf8.ValidString(text)
}

func (p *params) empty() bool { return len(p.names) == 0 && p.unreadable.empty() }

// mayHave reports whether a server could find a name among the parameters, in any spelling.
func (p *params) mayHave(name string) bool {
	return p.variants.others(name, false) || p.unreadable.others(name, false)
}

// view returns the parameters as an object. convert makes one value of all values of a name.
func (p *params) view(convert func([]string) Value) *object {
	o := &object{names: p.names}
	o.member = func(name string) Value {
		if values, present := p.values[name]; present {
			return convert(values)
		}
		return Value{}
	}
	o.ambiguity = func(name string) error {
		_, present := p.values[name]
		if err := spellingError(p.variants.others(name, present), present); err != nil || !p.unreadable.others(name, false) {
			return err
		}
		return p.unclear
	}
	if !p.unreadable.empty() {
		o.incomplete = p.unclear
	}
	return o
}

func single(values []string) Value {
	if len(values) > 1 {
		return ambiguous(ErrRepeated)
	}
	return textValue(values[0])
}

func all(values []string) Value {
	return Value{kind: List, list: &list{len(values), func(i int) Value { return textValue(values[i]) }}}
}

// listIndex matches an index in a name, and implicitIndex one whose position only the server knows.
var listIndex, implicitIndex = regexp.MustCompile(`\[\d*\]`), regexp.MustCompile(`\[(0\d+)?\]`)

// checkIndexes returns a copy in which a list element is ambiguous when the form may also address it in another way:
// items[][price] and items[00][price] can both be items[0][price].
func (o *object) checkIndexes() *object {
	shape := func(name string) string { return listIndex.ReplaceAllString(common(name), "[]") }
	indexed, implicit := make(map[string]int), make(map[string]int)
	for _, name := range o.names {
		if !strings.Contains(name, "[") {
			continue
		}
		indexed[shape(name)]++
		if implicitIndex.MatchString(name) {
			implicit[shape(name)]++
		}
	}
	out := *o
	out.ambiguity = func(name string) error {
		if err := o.check(name); err != nil || len(indexed) == 0 {
			return err
		}
		present := o.get(name).kind != Absent
		others := implicit[shape(name)]
		if implicitIndex.MatchString(name) {
			if others = indexed[shape(name)]; present {
				others--
			}
		}
		return spellingError(others > 0, present)
	}
	return &out
}
