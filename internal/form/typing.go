package form

import (
	"strings"
	"unicode"

	"golang.org/x/text/width"
)

// lineEnds turns the line ends of any system into LF.
var lineEnds = strings.NewReplacer("\r\n", "\n", "\r", "\n")

// invisible reports whether a character is one of the format marks that come along with pasted text, such as U+200B.
// Those above U+FFFF do not count, because they end some emoji.
func invisible(r rune) bool { return r <= 0xffff && unicode.Is(unicode.Cf, r) }

// trim removes the spaces and the invisible characters around a text.
func trim(text string) string {
	return strings.TrimFunc(text, func(r rune) bool { return unicode.IsSpace(r) || invisible(r) })
}

// trimLines is trim for several lines. If a later line is indented, the first keeps its indentation, so they stay aligned.
func trimLines(text string) string {
	trimmed := trim(text)
	if !strings.Contains(trimmed, "\n ") && !strings.Contains(trimmed, "\n\t") && !strings.Contains(trimmed, "\n\u00a0") {
		return trimmed
	}
	before, _, _ := strings.Cut(text, trimmed)
	indentation := before[strings.LastIndexByte(before, '\n')+1:]
	return strings.TrimFunc(indentation, invisible) + trimmed
}

// plainDigits spells a number or a date in ASCII, whichever keyboard it was typed on.
func plainDigits(text string) string {
	return strings.Map(func(r rune) rune {
		switch {
		case invisible(r):
			return -1
		case r == '\u066b': // the Arabic decimal separator
			return '.'
		case r == '\u066c': // the Arabic thousands separator
			return ' '
		case !unicode.IsDigit(r):
			return r
		}
		zero := r // Unicode keeps each script's digits together and in order
		for unicode.IsDigit(zero - 1) {
			zero--
		}
		return '0' + (r-zero)%10
	}, width.Fold.String(text))
}
