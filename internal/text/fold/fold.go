// Package fold prepares texts for a search that ignores case. Postgres's lower() cannot do that, because what it changes
// beyond A to Z depends on the database's locale.
package fold

import (
	"strings"
	"unicode/utf8"

	"golang.org/x/text/cases"
	"golang.org/x/text/unicode/norm"
)

// Text removes the differences of case, and those between the encodings of an accent.
func Text(text string) string {
	if IsASCII(text) {
		return strings.ToLower(text)
	}
	return norm.NFC.String(cases.Fold().String(strings.ToLower(norm.NFC.String(text)))) // ToLower makes İ a plain i
}

// IsASCII reports whether a text has only ASCII characters.
func IsASCII(text string) bool {
	return !strings.ContainsFunc(text, func(r rune) bool { return r >= utf8.RuneSelf })
}
