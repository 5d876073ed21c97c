// Package lenient reads text and times in the forms that ordinary tools write.
package lenient

import (
	"cmp"
	"regexp"
	"strings"
	"time"

	"golang.org/x/text/encoding/unicode"
	"golang.org/x/text/transform"
)

// UTF8 removes a byte order mark, and converts the text if the mark says UTF-16. Any other input keeps its bytes, so the
// caller can still refuse invalid UTF-8.
func UTF8(raw []byte) []byte {
	text, _, _ := transform.Bytes(unicode.BOMOverride(transform.Nop), raw) // it replaces malformed UTF-16, and never fails
	return text
}

// timePattern captures the date, the hour and minute, the seconds, and the hours and minutes of a numeric offset.
var timePattern = regexp.MustCompile(`^(\d{4}-\d\d-\d\d)[T ](\d\d:\d\d)(:\d\d(?:[.,]\d+)?)? ?(?:Z|UTC|GMT|([+-]\d\d)(?::?(\d\d))?(?: [A-Z]{3,5})?)$`)

// Time parses RFC 3339 and the variants that date, Postgres, Python and Go print: a space for the T, no seconds, an
// offset such as +0100, +01 or UTC. A time without an offset is ambiguous, and refused.
func Time(text string) (time.Time, bool) {
	if m := timePattern.FindStringSubmatch(strings.ToUpper(strings.TrimSpace(text))); m != nil {
		text = m[1] + "T" + m[2] + cmp.Or(m[3], ":00") + cmp.Or(m[4], "+00") + ":" + cmp.Or(m[5], "00")
	}
	t, err := time.Parse(time.RFC3339, text)
	return t.UTC(), err == nil
}
