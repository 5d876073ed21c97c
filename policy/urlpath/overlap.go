package urlpath

import "strings"

// MayOverlap reports whether one path could match both templates, loosely or exactly. When in doubt, it returns true.
// regrouped means that a server may read one segment as several, so nothing after a variable is compared.
func (t Template) MayOverlap(other Template, regrouped bool) bool {
	if !t.IsSet || !other.IsSet {
		return true
	}
	a, b := t.withoutSlash(), other.withoutSlash()
	for i := range min(len(a), len(b)) {
		x, y := a[i], b[i]
		switch {
		case regrouped && (x.variable || y.variable), strings.Contains(x.text+y.text, "/"):
			return true
		case !x.variable && !y.variable && Fold(x.text) != Fold(y.text) && !differInFormat(x.text, y.text):
			return false
		}
	}
	// {name...} also matches the empty segment after a trailing slash, so each template is compared with its slash.
	return len(a) == len(b) || len(a) < len(b) && t.takes(other) || len(b) < len(a) && other.takes(t)
}

// takes reports whether t matches paths that are as long as those of a longer template.
func (t Template) takes(longer Template) bool {
	return t.rest || longer.rest && len(longer.segs) == len(t.withoutSlash())+1
}

func (t Template) withoutSlash() []segment {
	if t.slashed() {
		return t.segs[:len(t.segs)-1]
	}
	return t.segs
}
