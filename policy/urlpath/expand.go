package urlpath

import (
	"net/url"
	"slices"
	"strings"
)

// IsRest reports whether name is the template's {name...} variable.
func (t Template) IsRest(name string) bool { return t.rest && t.segs[len(t.segs)-1].name == name }

// Expand returns the template's escaped path, with the variables that route takes from the escaped path of a call. The
// values keep their spelling. It returns false if a server could read a value as anything but its own segments, unless
// the result is the call's own path. exactRouting is as for [OtherReadings].
func (t Template) Expand(route Template, escaped string, exactRouting bool) (string, bool) {
	parts := strings.Split(strings.TrimPrefix(escaped, "/"), "/")
	path, plain := "", true
	for _, s := range t.segs {
		if !s.variable {
			path += "/" + url.PathEscape(s.text)
			continue
		}
		i := slices.IndexFunc(route.segs, func(r segment) bool { return r.name == s.name })
		if i < 0 || i >= len(parts) {
			return "", false
		}
		value := "/" + parts[i]
		if route.IsRest(s.name) {
			value = "/" + strings.Join(parts[i:], "/")
		}
		others, bounded := OtherReadings(value, exactRouting)
		plain = plain && bounded && !slices.ContainsFunc(others, func(r Reading) bool { return !r.Alias })
		path += value
	}
	if !plain && path != escaped {
		return "", false
	}
	return path, true
}
