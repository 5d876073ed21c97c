package describe

import (
	"regexp"
	"slices"
	"unicode"
	"unicode/utf8"
)

const (
	// pictograph covers the blocks that hold Unicode's emoji.
	pictograph = `[\x{a9}\x{ae}\x{203c}\x{2049}\x{2122}\x{2139}\x{2194}-\x{21aa}\x{231a}-\x{23ff}\x{24c2}\x{25aa}-\x{27bf}` +
		`\x{2934}\x{2935}\x{2b05}-\x{2b55}\x{3030}\x{303d}\x{3297}\x{3299}\x{1f000}-\x{1faff}]`
	// emojiElement is a pictograph with at most one presentation selector or skin tone.
	emojiElement = pictograph + `[\x{fe0e}\x{fe0f}\x{1f3fb}-\x{1f3ff}]?`
	keycap       = `[0-9#*]\x{fe0f}\x{20e3}`
	// tagFlag is the flag of England, Scotland or Wales. Other tag sequences can hide text.
	tagFlag = `\x{1f3f4}\x{e0067}\x{e0062}(?:\x{e0065}\x{e006e}\x{e0067}|\x{e0073}\x{e0063}\x{e0074}|\x{e0077}\x{e006c}\x{e0073})\x{e007f}`
	// maxEmoji is the length in bytes of the longest match.
	maxEmoji = 4*8 + 3*3
)

// emoji matches one emoji, of up to four elements joined by U+200D (UTS #51).
var emoji = regexp.MustCompile(`^(?:` + tagFlag + `|` + keycap + `|` + emojiElement + `(?:\x{200d}` + emojiElement + `){0,3})`)

// emojiPrefix returns the emoji that text begins with, or "". Selectors and joiners inside an
// emoji only change its picture. Anywhere else they are invisible, and are spelled out.
func emojiPrefix(text string) string {
	if len(text) > 1 && text[0] < utf8.RuneSelf && text[1] < utf8.RuneSelf {
		return ""
	}
	return emoji.FindString(text[:min(len(text), maxEmoji)])
}

// joiningScripts use U+200C and U+200D in ordinary spelling, to choose the shapes of letters.
var joiningScripts = []*unicode.RangeTable{
	unicode.Arabic, unicode.Syriac, unicode.Nko, unicode.Mongolian, unicode.Devanagari, unicode.Bengali, unicode.Gurmukhi, unicode.Gujarati,
	unicode.Oriya, unicode.Tamil, unicode.Telugu, unicode.Kannada, unicode.Malayalam, unicode.Sinhala, unicode.Myanmar, unicode.Khmer,
}

// joinerPrefix returns the joiner or non-joiner that text begins with, if it stands between two letters of a script
// that uses it, as in Persian. Otherwise it returns "".
func joinerPrefix(before rune, text string) string {
	r, n := utf8.DecodeRuneInString(text)
	if r != '\u200c' && r != '\u200d' {
		return ""
	}
	after, _ := utf8.DecodeRuneInString(text[n:])
	if !unicode.In(before, unicode.L, unicode.M) || !unicode.In(after, unicode.L, unicode.M) ||
		!slices.ContainsFunc(joiningScripts, func(s *unicode.RangeTable) bool { return unicode.Is(s, before) && unicode.Is(s, after) }) {
		return ""
	}
	return text[:n]
}
