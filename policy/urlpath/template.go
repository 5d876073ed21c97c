package urlpath

import (
	"errors"
	"fmt"
	"net/url"
	"regexp"
	"slices"
	"strings"

	"countersign/policy/phrase"
)

// Template is a parsed path template. The zero template matches any path.
type Template struct {
	IsSet bool
	segs  []segment
	rest  bool // the last segment stands for one or more
}

// segment is a literal, or a variable with a name.
type segment struct {
	text     string
	name     string
	variable bool
}

var (
	variablePattern = regexp.MustCompile(`^\{([A-Za-z_][A-Za-z0-9_-]*)(\.\.\.)?\}$`)
	// ShellVariable matches ${name}, $(name) and $NAME. It leaves OData's $batch and $metadata alone.
	ShellVariable = regexp.MustCompile(`\$\{[^{}/]+\}|\$\([^()/]+\)|\$[A-Z_][A-Z0-9_]*\b`)
	errTemplate   = errors.New(`a path is "/", literals and {name} between slashes, and {name...} at the end`)
)

// strange lists characters that never appear unescaped in a path. In a template they indicate another router's syntax
// (<id>, [0-9]+) or a quoting mistake, and the rule would never match.
const strange = "{}?#* \"<>[]^`|"

// Parse reads a template such as /customers/{id} or /files/{path...}.
func Parse(text string) (Template, error) {
	if name := ShellVariable.FindString(text); name != "" && (strings.HasPrefix(text, name) || name[1] == '{') {
		return Template{}, fmt.Errorf("%s is not expanded in a path: write its value, or {name} to match any segment", phrase.Shorten(name))
	}
	if !strings.HasPrefix(text, "/") {
		return Template{}, errors.New("a path must begin with a slash")
	}
	t := Template{IsSet: true}
	parts, seen := strings.Split(text[1:], "/"), make(map[string]bool)
	for i, part := range parts {
		if m := variablePattern.FindStringSubmatch(part); m != nil {
			if seen[m[1]] {
				return Template{}, errors.New("a path must not use a name twice")
			}
			seen[m[1]] = true
			if t.rest = m[2] != ""; t.rest && i < len(parts)-1 {
				return Template{}, errors.New("{name...} can only be the last part of a path")
			}
			t.segs = append(t.segs, segment{name: m[1], variable: true})
			continue
		}
		literal, ok := unescape(part, i == len(parts)-1)
		if !ok || strings.HasPrefix(part, ":") || strings.ContainsAny(part, strange) {
			return Template{}, errTemplate
		}
		t.segs = append(t.segs, segment{text: literal})
	}
	return t, nil
}

// Matches reports whether the template matches the segments of a path.
func (t Template) Matches(path []string) bool { return t.Fits(path, false) }

// slashed reports whether a template other than "/" ends in a slash.
func (t Template) slashed() bool {
	last := len(t.segs) - 1
	return last > 0 && !t.segs[last].variable && t.segs[last].text == ""
}

// NeedsLooseMatch reports whether the template has capitals, a trailing slash or a format suffix.
func (t Template) NeedsLooseMatch() bool {
	return t.slashed() || slices.ContainsFunc(t.segs, func(s segment) bool { return Fold(s.text) != s.text || MayHaveFormat(s.text) })
}

// DiffersInFormat reports whether a path's last segment is the template's with another format suffix.
func (t Template) DiffersInFormat(path []string) bool {
	last := len(path) - 1
	return len(path) == len(t.segs) && differInFormat(t.segs[last].text, path[last])
}

// Fits is like Matches. With loose it also ignores case, the template's trailing slash, and a format suffix such as
// .json on a final literal.
func (t Template) Fits(path []string, loose bool) bool {
	if !t.IsSet {
		return true
	}
	if loose && t.slashed() && len(path) == len(t.segs)-1 {
		t.segs = t.segs[:len(path)]
	}
	if len(path) < len(t.segs) || len(path) > len(t.segs) && !t.rest {
		return false
	}
	for i, s := range t.segs {
		switch {
		case !s.variable && s.text != path[i] && (!loose || Fold(s.text) != Fold(path[i]) && (i < len(path)-1 || !differInFormat(s.text, path[i]))):
			return false
		case s.variable && path[i] == "" && (!t.rest || i < len(t.segs)-1):
			return false
		}
	}
	return true
}

// Respell returns a path that fits the template loosely, with the template's own spelling of each literal.
func (t Template) Respell(path []string) []string {
	out := slices.Clone(path)
	for i, s := range t.segs {
		switch {
		case i == len(out): // the template's trailing slash
			out = append(out, s.text)
		case !s.variable:
			out[i] = s.text
		}
	}
	return out
}

// differInFormat reports whether two names differ only in a format suffix. Many servers treat /orders.json and
// /orders.xml as /orders. Versions such as 1.2 and 1.3 are different names.
func differInFormat(a, b string) bool {
	a, b = Fold(a), Fold(b)
	ofA, formatA := cutFormat(a)
	ofB, formatB := cutFormat(b)
	return formatB != "" && a == ofB || formatA != "" && ofA == b ||
		formatA >= "a" && formatB >= "a" && ofA == ofB
}

// cutFormat splits a name from its format suffix, which is "" if there is none.
func cutFormat(name string) (plain, format string) {
	if at := strings.LastIndexByte(name, '.'); at > 0 && at < len(name)-1 {
		return name[:at], name[at+1:]
	}
	return name, ""
}

// MayHaveFormat reports whether a name may have a format suffix.
func MayHaveFormat(name string) bool { return strings.LastIndexByte(name, '.') > 0 }

// Variables lists the names of a template's variables, in order.
func (t Template) Variables() []string {
	var out []string
	for _, s := range t.segs {
		if s.variable {
			out = append(out, s.name)
		}
	}
	return out
}

// Values returns the unescaped values of the variables in a matching path. In a {name...} value, a slash or percent
// sign inside a segment stays escaped, so that it cannot look like a separator.
func (t Template) Values(path []string) map[string]string {
	out := make(map[string]string, len(t.segs))
	for i, s := range t.segs {
		switch {
		case !s.variable || i >= len(path):
		case t.rest && i == len(t.segs)-1:
			out[s.name] = Join(path[i:])
		default:
			out[s.name] = path[i]
		}
	}
	return out
}

var inSegment = strings.NewReplacer("%", "%25", "/", "%2F")

// Join joins segments into the form that conditions see. Only a slash or percent sign inside a segment is escaped.
func Join(path []string) string {
	if !slices.ContainsFunc(path, func(s string) bool { return strings.ContainsAny(s, "%/") }) {
		return strings.Join(path, "/")
	}
	out := make([]string, len(path))
	for i, s := range path {
		out[i] = inSegment.Replace(s)
	}
	return strings.Join(out, "/")
}

// LiteralPrefixes returns "" and each prefix of the template up to its first variable, shortest first.
func (t Template) LiteralPrefixes() []string {
	out := []string{""}
	for i, s := range t.segs {
		if s.variable {
			break
		}
		out = append(out, out[i]+"/"+s.text)
	}
	return out
}

// Covers reports whether every path that other matches is matched by t as well.
func (t Template) Covers(other Template) bool {
	switch {
	case !t.IsSet:
		return true
	case !other.IsSet:
		return len(t.segs) == 1 && t.rest
	case other.rest && !t.rest, len(other.segs) < len(t.segs), len(other.segs) > len(t.segs) && !t.rest:
		return false
	}
	for i, s := range t.segs {
		o, last := other.segs[i], t.rest && i == len(t.segs)-1
		switch {
		case last:
			return true
		case !s.variable && (o.variable || o.text != s.text):
			return false
		case s.variable && !o.variable && o.text == "":
			return false
		}
	}
	return true
}

// Split splits an escaped path and unescapes each segment. It returns false when servers
// could read the path in different ways.
func Split(escaped string) ([]string, bool) {
	if !strings.HasPrefix(escaped, "/") || strings.ContainsAny(escaped, "?#\\") {
		return nil, false
	}
	parts := strings.Split(escaped[1:], "/")
	for i, part := range parts {
		text, ok := unescape(part, i == len(parts)-1)
		if !ok {
			return nil, false
		}
		parts[i] = text
	}
	return parts, true
}

// unescape decodes one segment. Only the last may be empty. None may be or hide "." or "..", or contain a backslash or
// a control character.
func unescape(part string, last bool) (string, bool) {
	text := part
	if strings.Contains(part, "%") {
		var err error
		if text, err = url.PathUnescape(part); err != nil {
			return "", false
		}
	}
	if text == "" {
		return "", last
	}
	for i := range len(text) {
		if text[i] < ' ' || text[i] == 0x7f || text[i] == '\\' {
			return "", false
		}
	}
	if text[0] != '.' && !strings.Contains(text, "/") {
		return text, true
	}
	for piece := range strings.SplitSeq(text, "/") {
		if piece == "" || piece == "." || piece == ".." {
			return "", false
		}
	}
	return text, true
}
