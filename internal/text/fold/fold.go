// Package fold prepares texts for a search that ignores case. Postgres's lower() cannot do that, because what it changes
// beyond A to Z depends on the database's locale.
package fold

import (
	"strings"
	"unicode/utf8"

	"golang.org/x/text/cases"
	"golang.org/x/text/unicode/norm"
)

// typographic replaces the apostrophes, hyphens and spaces that phones and word processors type.
var typographic = strings.NewReplacer("\u2018", "'", "\u2019", "'", "\u02bc", "'", "\u2010", "-", "\u2011", "-", "\u00a0", " ")

// Text removes the differences of case, those between the encodings of an accent, and those of typography.
func Text(text string) string {
	if IsASCII(text) {
		return strings.ToLower(text)
	}
	text = typographic.Replace(text)
	return norm.NFC.String(cases.Fold().String(strings.ToLower(norm.NFC.String(text)))) // ToLower makes İ a plain i
}

// IsASCII reports whether a text has only ASCII characters.
func IsASCII(text string) bool {
	return !strings.ContainsFunc(text, func(r rune) bool { return r >= utf8.RuneSelf })
}
