package describe

import (
	"fmt"
	"strings"
	"unicode"
	"unicode/utf8"

	"countersign/internal/call/display"
	"countersign/internal/text/termtext"
)

// charset selects the characters of untrusted text that are shown unchanged. All others are escaped, as \u202e or \xff.
type charset int

const (
	// lines keeps line breaks and tabs.
	lines charset = iota
	// oneLine shows line breaks and tabs as markers, so that one value cannot look like two.
	oneLine
	// asciiLine keeps only printable ASCII, for text where lookalike characters could mislead: methods, URLs and header
	// names.
	asciiLine
)

// maxMarks bounds the consecutive combining marks that are shown unescaped. No script needs more, and a stack of them
// can cover the lines above.
const maxMarks = 3

// screen escapes untrusted text into a buffer of limited size. It never splits a character or its escape.
type screen struct {
	out strings.Builder
	// room is what is left, in units.
	room int
	// spelled counts the characters that were escaped.
	spelled int
	marks   int
	// full says that something did not fit. From then on nothing more is shown.
	full bool
	// ordered prevents bidirectional reordering; see [screen.keepOrder].
	ordered bool
	// crlf shows CRLF as a line break in ordered text too. crlfShown is set once it has.
	crlf, crlfShown bool
	// leftward says that the last letter is written from right to left.
	leftward bool
	// last is the character that was written last, if it is not ASCII.
	last rune
}

// write shows text, which may be any bytes, and returns how many of its bytes are shown. A
// character and the marks on it are shown together or not at all.
func (s *screen) write(text string, keep charset) (shown int) {
	for shown < len(text) && !s.full {
		if n := s.writePlain(text[shown:], keep); n > 0 {
			shown += n
			continue
		}
		if n, ok := s.writeProse(text[shown:], keep); ok {
			shown += n
			continue
		}
		shown += s.writeMarked(text[shown:], keep, display.Imitates(text, shown))
	}
	return shown
}

// writeProse shows what is invisible alone but ordinary in its place: a leading emoji sequence, a joiner inside a word,
// and CRLF as a line break. In the call itself every byte matters, so that needs screen.crlf there. ok is false if text
// begins with none of them.
func (s *screen) writeProse(text string, keep charset) (n int, ok bool) {
	if keep == asciiLine {
		return 0, false
	}
	piece := emojiPrefix(text)
	switch {
	case piece != "":
		n = len(piece)
		s.keepOrder(piece)
	case (!s.ordered || s.crlf) && keep == lines && strings.HasPrefix(text, "\r\n"):
		piece, n, s.crlfShown = "\n", 2, s.crlf
	default:
		piece = joinerPrefix(s.last, text)
		n = len(piece)
	}
	if n == 0 {
		return 0, false
	}
	s.marks = 0
	if !s.put(piece) {
		return 0, true
	}
	return n, true
}

// writePlain is the fast path for a prefix of printable ASCII. It leaves the last character if a combining mark may
// follow.
func (s *screen) writePlain(text string, keep charset) (n int) {
	for n < len(text) && text[n] < utf8.RuneSelf && plain(rune(text[n]), keep) {
		n++
	}
	if n < len(text) && text[n] >= utf8.RuneSelf {
		n--
	}
	if n <= 0 {
		return 0
	}
	s.marks = 0
	s.keepOrder(text[:n])
	if n > s.room {
		n, s.full = s.room, true
	}
	s.room -= n
	s.out.WriteString(text[:n])
	s.last = 0
	return n
}

// writeMarked writes the first character of text with up to maxMarks of its combining marks. It spells out one that
// imitates a Latin letter.
func (s *screen) writeMarked(text string, keep charset, imitates bool) (n int) {
	if imitates {
		keep = asciiLine
	}
	var pieces strings.Builder
	spelled := 0
	for n < len(text) {
		r, size := utf8.DecodeRuneInString(text[n:])
		if n > 0 && (!unicode.In(r, unicode.Mn, unicode.Me) || s.marks >= maxMarks) {
			break
		}
		piece, odd := s.spell(r, text[n:n+size], keep)
		if pieces.WriteString(piece); odd {
			spelled++
		}
		n += size
	}
	s.keepOrder(pieces.String())
	if !s.put(pieces.String()) {
		return 0
	}
	s.spelled += spelled
	return n
}

// leftToRight is the invisible left-to-right mark.
const leftToRight = "\u200e"

// keepOrder isolates right-to-left words from the text around them. Otherwise digits and punctuation between two such
// words are displayed in reverse, and two amounts in a list could appear swapped. It is not used for prose.
func (s *screen) keepOrder(next string) {
	next = strings.TrimLeft(next, " ")
	if r, _ := utf8.DecodeRuneInString(next); s.ordered && next != "" && leftward(r) != s.leftward {
		s.leftward = !s.leftward
		s.put(leftToRight)
	}
}

// leftward reports whether a character is of the blocks that Unicode keeps for scripts that are
// written from right to left.
func leftward(r rune) bool {
	return r >= 0x590 && r <= 0x8ff || r >= 0xfb1d && r <= 0xfdff || r >= 0xfe70 && r <= 0xfeff ||
		r >= 0x10800 && r <= 0x10fff || r >= 0x1e800 && r <= 0x1efff
}

// put writes trusted text unescaped.
func (s *screen) put(piece string) bool {
	n := Units(piece)
	if s.full || n > s.room {
		s.full = true
		return false
	}
	s.room -= n
	s.out.WriteString(piece)
	s.last, _ = utf8.DecodeLastRuneInString(piece)
	return true
}

func (s *screen) spell(r rune, raw string, keep charset) (piece string, spelled bool) {
	if r == utf8.RuneError && len(raw) == 1 {
		return fmt.Sprintf(`\x%02x`, raw[0]), true
	}
	s.countMarks(r)
	if marker := termtext.Marker(r); marker != "" && keep == oneLine {
		return marker, false
	}
	if s.marks <= maxMarks && plain(r, keep) {
		return raw, false
	}
	if r > 0xffff {
		return fmt.Sprintf(`\U%08x`, r), true
	}
	return fmt.Sprintf(`\u%04x`, r), true
}

func (s *screen) countMarks(r rune) {
	if !unicode.In(r, unicode.Mn, unicode.Me) {
		s.marks = 0
		return
	}
	s.marks++
}

// plain reports whether a character may be shown unescaped. Invisible characters may not: controls, direction marks,
// joiners, fillers, unusual spaces, variation selectors, tags, and private or unassigned characters.
func plain(r rune, keep charset) bool {
	switch {
	case r == '\n' || r == '\t':
		return keep == lines
	case r < utf8.RuneSelf:
		return r >= ' ' && r != 0x7f
	case keep == asciiLine, keep == oneLine && termtext.IsMarker(r):
		return false
	case r == '\u3000' || r == '\u00a0' || r == '\u202f': // the space of Chinese and Japanese text, and no-break spaces
		return true
	case r == '\u2800' || r == '\U0001d159' || unicode.In(r, unicode.Other_Default_Ignorable_Code_Point, unicode.Variation_Selector):
		return false
	default:
		return unicode.IsPrint(r)
	}
}

// Units returns the length of s in UTF-16 code units, the strictest reading of Slack's limits in "characters".
func Units(s string) (n int) {
	for _, r := range s {
		n++
		if r > 0xffff {
			n++
		}
	}
	return n
}

// ShortText escapes a text in at most room [Units]. It keeps line breaks and tabs, and marks a cut with an ellipsis.
func ShortText(text string, room int) string { return fit(text, room, lines, false) }

// ShortLine is [ShortText] for one line. It shows line breaks and tabs as markers.
func ShortLine(text string, room int) string { return fit(text, room, oneLine, false) }

// ShortASCII is [ShortLine] for a method, a URL or a header name. It keeps only printable ASCII.
func ShortASCII(text string, room int) string { return fit(text, room, asciiLine, false) }

// ShortInOrder is [ShortLine] for a line that mixes values with other text. It also prevents bidirectional reordering.
func ShortInOrder(text string, room int) string { return fit(text, room, oneLine, true) }

func fit(text string, room int, keep charset, ordered bool) string {
	s := screen{room: room, ordered: ordered}
	if s.write(text, keep); !s.full {
		return s.out.String()
	}
	s = screen{room: room - 1, ordered: ordered}
	s.write(text, keep)
	return s.out.String() + "…"
}

// Spelled escapes the invisible characters in untrusted text. It keeps line breaks and tabs.
func Spelled(text string) string { return spelled(text, lines) }

// SpelledLine is [Spelled] for one line. It shows line breaks and tabs as markers.
func SpelledLine(text string) string { return spelled(text, oneLine) }

// Data is [Spelled] for structured text such as JSON. It also prevents bidirectional reordering.
func Data(text string) string { return inOrder(text, lines) }

// DataLine is [Data] for one line. It shows line breaks and tabs as markers.
func DataLine(text string) string { return inOrder(text, oneLine) }

func spelled(text string, keep charset) string {
	s := screen{room: maxSheet}
	s.write(text, keep)
	return s.out.String()
}

// inOrder is spelled for structured text; see [screen.keepOrder].
func inOrder(text string, keep charset) string {
	s := screen{room: maxSheet, ordered: true}
	s.write(text, keep)
	return s.out.String()
}

// Capital returns s with its first letter in upper case.
func Capital(s string) string {
	if s == "" {
		return ""
	}
	r, size := utf8.DecodeRuneInString(s)
	return string(unicode.ToUpper(r)) + s[size:]
}
