// Package lenient reads text and times in the forms that ordinary tools write.
package lenient

import (
	"bytes"
	"cmp"
	"encoding/binary"
	"regexp"
	"slices"
	"strings"
	"time"
	"unicode/utf16"
)

// UTF8 removes a byte order mark and converts UTF-16 to UTF-8. UTF-16 without a mark is recognized if it starts with an
// ASCII character, as JSON does. Any other input, malformed UTF-16 included, is returned unchanged.
func UTF8(raw []byte) []byte {
	if text, marked := bytes.CutPrefix(raw, []byte("\ufeff")); marked {
		return text
	}
	order := utf16Order(raw)
	if order == nil {
		return raw
	}
	units := make([]uint16, len(raw)/2)
	for i := range units {
		units[i] = order.Uint16(raw[2*i:])
	}
	runes := utf16.Decode(units)
	if !slices.Equal(utf16.Encode(runes), units) { // Decode replaced half a surrogate pair
		return raw
	}
	return []byte(strings.TrimPrefix(string(runes), "\ufeff"))
}

func utf16Order(raw []byte) binary.ByteOrder {
	if len(raw) == 0 || len(raw)%2 != 0 {
		return nil
	}
	for _, order := range []binary.ByteOrder{binary.LittleEndian, binary.BigEndian} {
		if first := order.Uint16(raw); first == 0xfeff || first > 0 && first < 0x80 {
			return order
		}
	}
	return nil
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
