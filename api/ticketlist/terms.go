package ticketlist

import (
	"iter"
	"strings"
	"unicode"
	"unicode/utf8"
)

// term is a word of a search, or a text that was in quotes.
type term struct {
	text   string
	quoted bool
}

// straighten replaces the quotes that phones and word processors type.
var straighten = strings.NewReplacer("“", `"`, "”", `"`, "„", `"`)

// terms splits a search. A quote that is not closed reaches to the end.
func terms(search string) iter.Seq[term] {
	return func(yield func(term) bool) {
		for i, part := range strings.Split(straighten.Replace(search), `"`) {
			quoted := i%2 == 1
			words := strings.Fields(part)
			if quoted && len(words) > 0 {
				words = []string{strings.TrimSpace(part)}
			}
			for _, word := range words {
				if !yield(term{text: word, quoted: quoted}) {
					return
				}
			}
		}
	}
}

// in reports whether a text has the term. A quoted term counts only where it is not part of a longer word.
func (t term) in(text string) bool {
	first, _ := utf8.DecodeRuneInString(t.text)
	last, _ := utf8.DecodeLastRuneInString(t.text)
	for from := 0; ; from++ {
		at := strings.Index(text[from:], t.text)
		if at < 0 {
			return false
		}
		from += at
		before, _ := utf8.DecodeLastRuneInString(text[:from])
		after, _ := utf8.DecodeRuneInString(text[from+len(t.text):])
		if !t.quoted || !continuesWord(first, before) && !continuesWord(last, after) {
			return true
		}
	}
}

// continuesWord reports whether the neighbour of a term's edge belongs to the same word.
func continuesWord(edge, neighbour rune) bool {
	if unspaced(edge) || unspaced(neighbour) {
		return false
	}
	return neighbour == '_' || unicode.In(neighbour, unicode.Letter, unicode.Digit, unicode.Mark)
}

// unspaced reports whether a character is of a script in which a word can adjoin the next one. The Japanese mark for a long
// vowel belongs to no script.
func unspaced(r rune) bool {
	return r == 'ー' || unicode.In(r, unicode.Han, unicode.Hiragana, unicode.Katakana, unicode.Hangul, unicode.Thai, unicode.Lao, unicode.Khmer, unicode.Myanmar)
}
