package display

import (
	"net/url"
	"regexp"
	"strings"
	"unicode"
	"unicode/utf8"

	"golang.org/x/text/unicode/norm"
)

// delimiters give a URL its structure, so their escapes are never decoded.
const delimiters = `/?#&=;+%\`

var (
	urlPiece = regexp.MustCompile(`[^/?&=;]*%[^/?&=;]*`)
	escape   = regexp.MustCompile(`%[0-9A-Fa-f]{2}`)
)

// URL decodes the percent escapes in a path or a query: /m%C3%BCller becomes /müller. It leaves a segment, name or
// value as it is if that could be mistaken for another. Text that is not printable ASCII is returned unchanged.
func URL(text string) string {
	if strings.ContainsFunc(text, func(r rune) bool { return r < ' ' || r > '~' }) {
		return text
	}
	return urlPiece.ReplaceAllStringFunc(text, func(piece string) string {
		decoded := escape.ReplaceAllStringFunc(piece, func(e string) string {
			if c, err := url.PathUnescape(e); err == nil && !strings.Contains(delimiters, c) {
				return c
			}
			return e
		})
		if deceptive(decoded) || strings.Count(piece, "%") != len(escape.FindAllString(piece, -1)) {
			return piece
		}
		return decoded
	})
}

// deceptive reports whether a word has a character that is invisible, is a variant of another one, or is punctuation
// that could pass for a delimiter, or whether it imitates a Latin word in another script.
func deceptive(word string) bool {
	if !utf8.ValidString(word) || !norm.NFKC.IsNormalString(word) || strings.TrimSpace(word) != word {
		return true
	}
	var latin, lookalike, foreign bool
	for _, r := range word {
		switch {
		case !unicode.IsPrint(r), r > unicode.MaxASCII && !unicode.In(r, unicode.L, unicode.M):
			return true
		case unicode.Is(unicode.Latin, r):
			latin = true
		case strings.ContainsRune(latinLike, r):
			lookalike = true
		case unicode.In(r, unicode.Cyrillic, unicode.Greek):
			foreign = true
		case unicode.In(r, unicode.Cherokee, unicode.Lisu, unicode.Other_Default_Ignorable_Code_Point, unicode.Variation_Selector):
			return true
		}
	}
	return lookalike && !foreign || latin && mixesScripts.MatchString(word)
}

var mixesScripts = regexp.MustCompile(`\p{Latin}[\p{Cyrillic}\p{Greek}]|[\p{Cyrillic}\p{Greek}]\p{Latin}`)
