// Package schemacheck adapts the validation of JSON Schema to what documents and models really write.
package schemacheck

import "regexp"

// The members of ECMAScript's \s and \S. Each list ends with a range, so that a hyphen after it stays a literal.
var classes = map[string]string{
	`\s`: `\p{Zs}\x{2028}\x{2029}\x{feff}\t-\r`,
	`\S`: `\x00-\x08\x0e-\x1f!-\x9f\xa1-\x{167f}\x{1681}-\x{1fff}\x{200b}-\x{2027}\x{202a}-\x{202e}\x{2030}-\x{205e}` +
		`\x{2060}-\x{2fff}\x{3001}-\x{fefe}\x{ff00}-\x{10ffff}`,
}

var (
	escape        = regexp.MustCompile(`(?s)\\.`)
	escapeOrClass = regexp.MustCompile(`(?s)\\.|\[\^?\]?(?:\[:\^?\w+:\]|\\.|[^\]])*\]`)
)

// Pattern is a compiled pattern.
type Pattern struct {
	*regexp.Regexp
	source string
}

// String returns the pattern as it was written.
func (p Pattern) String() string { return p.source }

// CompilePattern accepts the syntax of RE2, but \s and \S know Unicode's spaces.
func CompilePattern(source string) (Pattern, error) {
	if _, err := regexp.Compile(source); err != nil {
		return Pattern{}, err
	}
	re, err := regexp.Compile(escapeOrClass.ReplaceAllStringFunc(source, func(token string) string {
		if members, found := classes[token]; found {
			return "[" + members + "]"
		}
		return escape.ReplaceAllStringFunc(token, func(inClass string) string {
			if members, found := classes[inClass]; found {
				return members
			}
			return inClass
		})
	}))
	return Pattern{re, source}, err
}
