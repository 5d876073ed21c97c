package term

import (
	"fmt"
	"strings"
	"unicode"
	"unicode/utf16"
	"unicode/utf8"

	"countersign/internal/call/display"
	"countersign/internal/text/shorten"
	"countersign/internal/text/termtext"
)

// maxMarks bounds consecutive combining marks. A tall stack of them covers the lines above.
const maxMarks = 3

// Line escapes untrusted text as one line. It escapes control characters, direction marks, invisible characters,
// letters that imitate Latin ones, and invalid UTF-8. It shows line breaks and tabs as markers.
func Line(text string) string {
	var b strings.Builder
	marks := 0
	for i := 0; i < len(text); {
		r, size := utf8.DecodeRuneInString(text[i:])
		if marks++; !unicode.In(r, unicode.Mn, unicode.Me) {
			marks = 0
		}
		switch {
		case r == utf8.RuneError && size == 1:
			fmt.Fprintf(&b, `\x%02x`, text[i])
		case termtext.Marker(r) != "":
			b.WriteString(termtext.Marker(r))
		case visible(r) && !termtext.IsMarker(r) && marks <= maxMarks && !display.Imitates(text, i):
			b.WriteRune(r)
		case r > 0xffff:
			fmt.Fprintf(&b, `\U%08x`, r)
		default:
			fmt.Fprintf(&b, `\u%04x`, r)
		}
		i += size
	}
	return b.String()
}

// JSON escapes the same characters as Line in a JSON document, without changing its value.
func JSON(text string) string {
	var b strings.Builder
	for _, r := range text {
		switch {
		case visible(r):
			b.WriteRune(r)
		case r < ' ': // whitespace between tokens; strings cannot contain these raw
			b.WriteByte(' ')
		case r > 0xffff:
			high, low := utf16.EncodeRune(r)
			fmt.Fprintf(&b, `\u%04x\u%04x`, high, low)
		default:
			fmt.Fprintf(&b, `\u%04x`, r)
		}
	}
	return b.String()
}

func visible(r rune) bool {
	switch {
	case r < utf8.RuneSelf:
		return r >= ' ' && r != 0x7f
	case r == '\u2800' || r == '\U0001d159' || unicode.In(r, unicode.Other_Default_Ignorable_Code_Point, unicode.Variation_Selector):
		return false
	}
	return unicode.IsPrint(r)
}

// Lines escapes and indents each line of untrusted text.
func Lines(indent, text string) string {
	var b strings.Builder
	for line := range strings.Lines(text) {
		body := strings.TrimSuffix(line, "\n")
		b.WriteString(indent + strings.ReplaceAll(Line(strings.ReplaceAll(body, "\t", "    ")), "\n", "") + "\n")
	}
	return b.String()
}

// Truncate escapes text and cuts it to n characters.
func Truncate(text string, n int) string { return shorten.Runes(Line(text), n) }
