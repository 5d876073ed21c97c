package termtext

import "strings"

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
