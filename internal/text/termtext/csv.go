package termtext

import (
	"regexp"
	"strings"
)

// converted matches text that a spreadsheet may read as a number, a date, a time or a truth value, or as a formula once
// it has dropped leading spaces.
var converted = regexp.MustCompile(`(?i)^(?:\s*(?:true|false)\s*|[ \p{Zs}]+[=+\-@](?s:.*)|` + valuePart + `*\pN` + valuePart + `*)$`)

// valuePart is what a number, a date or a time consists of.
const valuePart = `(?:\PL|[etz]|[ap]m|jan(?:uary)?|feb(?:ruary)?|mar(?:ch)?|apr(?:il)?|may|june?|july?|aug(?:ust)?|sep(?:t|tember)?|oct(?:ober)?|nov(?:ember)?|dec(?:ember)?)`

// CSVText is [CSVField] for a value that must stay text. It also puts an apostrophe before one that a spreadsheet would
// convert, such as 0012345 or 3/4.
func CSVText(text string) string {
	if converted.MatchString(text) {
		text = "'" + text
	}
	return CSVField(text)
}

// CSVField quotes a field (RFC 4180) and puts an apostrophe before anything that a spreadsheet would run as a formula
// (OWASP ASVS 1.2.10). It does so at the start of the field, and after each character that a spreadsheet may use as the
// separator.
func CSVField(text string) string {
	var b strings.Builder
	b.WriteByte('"')
	begins := true
	for _, r := range text {
		if begins && strings.ContainsRune("=+-@\t\r\n\x00＝＋－＠", r) {
			b.WriteByte('\'')
		}
		// After such a separator, a spreadsheet skips empty quotes, so the next character still starts the field.
		if begins = strings.ContainsRune(";\t\r\n", r) || begins && r == '"'; r == '"' {
			b.WriteByte('"')
		}
		b.WriteRune(r)
	}
	b.WriteByte('"')
	return b.String()
}
