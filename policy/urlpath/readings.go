package urlpath

import (
	"net/url"
	"slices"
	"strings"
)

// maxReadings bounds the work for one path.
const maxReadings = 32

// Reading is one way in which a server may understand a path.
type Reading struct {
	Segments []string
	// Alias marks a reading of a server that routes before it decodes. There an encoded slash stays inside its
	// parameter, but the parameter may name what plain slashes also name. From is the first segment that was split.
	Alias bool
	From  int
}

var (
	decodeSlashes    = strings.NewReplacer("%2F", "/", "%2f", "/").Replace
	decodeSemicolons = strings.NewReplacer("%3B", ";", "%3b", ";").Replace
)

// Segments splits and unescapes a path that package callcheck has accepted. The empty path counts as "/".
func Segments(escaped string) []string {
	parts := strings.Split(strings.TrimPrefix(escaped, "/"), "/")
	for i, part := range parts {
		parts[i], _ = url.PathUnescape(part) // the escapes were checked
	}
	return parts
}

// OtherReadings returns how servers may read an accepted path, other than as [Segments] does. A server, or a chain of
// them, may merge slashes, drop ";parameters", resolve dot segments and decode before it routes, in any order. With
// exactRouting it does not decode first. OtherReadings returns false if there are too many readings.
func OtherReadings(escaped string, exactRouting bool) ([]Reading, bool) {
	if !strings.ContainsAny(escaped, "%;") && !strings.Contains(escaped, "//") && !strings.Contains(escaped, "/.") {
		return nil, true
	}
	steps := []func(string) string{mergeSlashes, dropParameters, cutAtSemicolon, resolveDots}
	if !exactRouting {
		steps = append(steps, decodeSlashes, decodeSemicolons)
	}
	var out []Reading
	spellings := []string{escaped}
	for i := 0; i < len(spellings) && len(out) <= maxReadings; i++ {
		for _, step := range steps {
			if next := step(spellings[i]); !slices.Contains(spellings, next) {
				spellings = append(spellings, next)
				out = append(out, Reading{Segments: Segments(next)})
			}
		}
		if exactRouting {
			out = append(out, aliases(spellings[i])...)
		}
	}
	return out, len(out) <= maxReadings
}

// aliases decodes the slashes from each segment on that has one. It stops when there are too many.
func aliases(escaped string) []Reading {
	var out []Reading
	parts := strings.Split(escaped, "/")
	for i := 1; i < len(parts) && len(out) <= maxReadings; i++ {
		if decodeSlashes(parts[i]) != parts[i] {
			alias := strings.Join(parts[:i], "/") + "/" + decodeSlashes(strings.Join(parts[i:], "/"))
			out = append(out, Reading{Segments: Segments(mergeSlashes(alias)), Alias: true, From: i - 1})
		}
	}
	return out
}

func mergeSlashes(path string) string {
	for strings.Contains(path, "//") {
		path = strings.ReplaceAll(path, "//", "/")
	}
	return path
}

// resolveDots removes the dot segments that an object key may have (RFC 3986 section 5.2.4).
func resolveDots(path string) string {
	var kept []string
	for part := range strings.SplitSeq(path, "/") {
		switch name, _ := url.PathUnescape(part); name {
		case ".":
		case "..":
			kept = kept[:max(1, len(kept)-1)]
		default:
			kept = append(kept, part)
		}
	}
	return strings.Join(kept, "/")
}

// dropParameters removes ";name=value" from each segment, as Java servlet containers do.
func dropParameters(path string) string {
	parts := strings.Split(path, "/")
	for i, part := range parts {
		parts[i], _, _ = strings.Cut(part, ";")
	}
	return strings.Join(parts, "/")
}

// cutAtSemicolon ends the path at a semicolon, as servers do that take it for the start of the query.
func cutAtSemicolon(path string) string {
	path, _, _ = strings.Cut(path, ";")
	return path
}

// HasEncodedSlash reports whether a literal of the template contains a slash.
func (t Template) HasEncodedSlash() bool {
	return slices.ContainsFunc(t.segs, func(s segment) bool { return strings.Contains(s.text, "/") })
}

// Regroup joins the segments of a path where the template has a literal with a slash, so that /refs/heads/main can be
// compared with /refs/heads%2Fmain.
func (t Template) Regroup(path []string) []string {
	var out []string
	for _, s := range t.segs {
		n := 1
		for n < len(path) && strings.Count(strings.Join(path[:n], "/"), "/") < strings.Count(s.text, "/") {
			n++
		}
		if len(path) > 0 {
			out, path = append(out, strings.Join(path[:n], "/")), path[n:]
		}
	}
	return append(out, path...)
}

// TakesRest reports whether the template matches any number of segments from a position on.
func (t Template) TakesRest(at int) bool { return !t.IsSet || t.rest && at >= len(t.segs)-1 }
