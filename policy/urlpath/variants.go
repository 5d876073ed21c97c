package urlpath

import (
	"slices"
	"strings"
	"unicode"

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

// Toward returns the spellings of a path that a server may treat as the same, and that could be closer to a text: with
// the text's letter case, and with the format suffix and the trailing slash of its last segment.
func Toward(path []string, text string) (out [][]string) {
	name := text[strings.LastIndexByte(strings.TrimSuffix(text, "/"), '/')+1:]
	name, slashed := strings.CutSuffix(name, "/")
	for _, base := range [][]string{path, Recase(path, text), Recase(ToLower(path), text)} {
		last := len(base) - 1
		plain, _ := cutFormat(base[last])
		ends := []string{base[last], plain}
		if differInFormat(name, base[last]) {
			ends = append(ends, name)
		}
		for _, end := range ends {
			spelled := append(slices.Clone(base[:last]), end)
			if out = append(out, spelled); slashed && name != "" && end != "" {
				out = append(out, append(slices.Clone(spelled), ""))
			}
		}
	}
	return out
}

// Recase returns a path in which each word of a text has the text's letter case.
func Recase(path []string, text string) []string {
	words := strings.FieldsFunc(text, func(r rune) bool { return !unicode.IsLetter(r) && !unicode.IsDigit(r) })
	slices.SortStableFunc(words, func(a, b string) int { return len(a) - len(b) }) // a longer word may contain a shorter one
	out := slices.Clone(path)
	for i := range out {
		letters, folded := []rune(out[i]), []rune(Fold(out[i]))
		for _, word := range words {
			want := []rune(Fold(word))
			for at := 0; at+len(want) <= len(folded); at++ {
				if slices.Equal(folded[at:at+len(want)], want) {
					copy(letters[at:], []rune(word))
				}
			}
		}
		out[i] = string(letters)
	}
	return out
}

// OtherFormat reports whether two spellings of a path have different format suffixes.
func OtherFormat(path, spelled []string) bool {
	return differInFormat(path[len(path)-1], spelled[len(path)-1]) && Fold(path[len(path)-1]) != Fold(spelled[len(path)-1])
}
