package display

import (
	"strings"
	"unicode"
	"unicode/utf8"
)

// latinLike are the Cyrillic and Greek letters that look like Latin ones.
const latinLike = "аеорсухіјѕԁԛԝһӏАВЕКМНОРСТУХІЈЅοινυρκχαΑΒΕΖΗΙΚΜΝΟΡΤΥΧ"

// wordReach is how many bytes on each side of a letter can belong to its word.
const wordReach = 64

// looksLatin reports whether a letter outside ASCII can be mistaken for one inside.
func looksLatin(r rune) bool {
	return r >= 0x250 && (strings.ContainsRune(latinLike+"ɑɡօսոհց", r) || unicode.In(r, unicode.Cherokee, unicode.Lisu) ||
		r >= 'Ａ' && r <= 'ｚ' && unicode.IsLetter(r) || r >= 0x1d400 && r <= 0x1d6a3) // full-width and mathematical letters
}

// Imitates reports whether the character at an offset passes for a Latin letter, like the Cyrillic а in cus_аcme. It does
// so if it is next to a Latin letter, or if all of its word looks Latin and some of it is. Ids and addresses count as
// one word. So "Вера" and "SMS-сервер" imitate nothing.
func Imitates(text string, at int) bool {
	r, size := utf8.DecodeRuneInString(text[at:])
	if !looksLatin(r) {
		return false
	}
	before, after := text[max(at-wordReach, 0):at], text[at+size:min(at+size+wordReach, len(text))]
	if end := strings.LastIndexFunc(before, endsWord); end >= 0 {
		_, n := utf8.DecodeRuneInString(before[end:])
		if escaped := before[end] == '\\' && end+1 < len(before) && strings.ContainsAny(before[end+1:end+2], "nrt"); escaped {
			n++ // the n of \n in JSON is not a letter
		}
		before = before[end+n:]
	}
	if end := strings.IndexFunc(after, endsWord); end >= 0 {
		after = after[:end]
	}
	previous, _ := utf8.DecodeLastRuneInString(before)
	next, _ := utf8.DecodeRuneInString(after)
	foreign := func(r rune) bool { return unicode.IsLetter(r) && !isLatin(r) && !looksLatin(r) }
	return isLatin(previous) || isLatin(next) || strings.ContainsFunc(before+after, isLatin) && !strings.ContainsFunc(before+after, foreign)
}

// ImitatesBetween reports whether [Imitates] holds for any character of a piece that stands between two texts.
func ImitatesBetween(before, piece, after string) bool {
	before = before[max(len(before)-wordReach, 0):]
	text := before + piece + after[:min(len(after), wordReach)]
	for i := range piece {
		if Imitates(text, len(before)+i) {
			return true
		}
	}
	return false
}

func isLatin(r rune) bool { return unicode.Is(unicode.Latin, r) && !looksLatin(r) }

func endsWord(r rune) bool {
	return !unicode.In(r, unicode.L, unicode.M, unicode.N) && !strings.ContainsRune("_-.@", r)
}
