package urlpath

import (
	"slices"
	"strings"

	"countersign/internal/call/request"
)

// Fold maps all case variants of a segment to one form, as for the names of parameters.
func Fold(segment string) string { return request.Fold(segment) }

// HasUpper reports whether case folding changes a path.
func HasUpper(path []string) bool {
	return slices.ContainsFunc(path, func(part string) bool { return Fold(part) != part })
}

// ToLower returns a path in lower case.
func ToLower(path []string) []string {
	out := make([]string, len(path))
	for i, part := range path {
		out[i] = strings.ToLower(part)
	}
	return out
}

// TrimSlash removes a path's trailing slash, and reports whether it had one.
func TrimSlash(path []string) ([]string, bool) {
	last := len(path) - 1
	if last == 0 || path[last] != "" {
		return path, false
	}
	return path[:last], true
}
