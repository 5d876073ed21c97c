package unique

import (
	"crypto/sha256"
	"fmt"
	"regexp"
	"slices"
	"strings"
	"unicode"

	"golang.org/x/text/cases"
	"golang.org/x/text/unicode/norm"
	"golang.org/x/text/width"

	"countersign/approvals"
)

// Stored digests depend on every function of this file, so their results must never change.

// Hash returns the hash of a kind and its values.
func Hash(kind string, values []string) [32]byte {
	text := []byte(kind)
	for _, value := range values {
		text = fmt.Appendf(text, "\n%d:%s", len(value), value)
	}
	return sha256.Sum256(text)
}

// Spellings returns the hashes of the normal forms of a call's values. Each list is one reading of them.
func Spellings(kind string, lists ...[]string) *approvals.Spellings {
	hashes := func(forms ...func(string) string) (out [][32]byte) {
		for _, values := range lists {
			for _, form := range forms {
				spelled := make([]string, len(values))
				for i, value := range values {
					spelled[i] = form(Normalize(value))
				}
				if hash := Hash(kind, spelled); !slices.Contains(out, hash) {
					out = append(out, hash)
				}
			}
		}
		return out
	}
	// 2027-042 is similar to both 2027-42 and 2027042, so the zeros go once before the punctuation and once after it.
	zerosFirst := func(text string) string { return lettersAndDigits(withoutLeadingZeros(fold(text))) }
	zerosLast := func(text string) string { return withoutLeadingZeros(lettersAndDigits(fold(text))) }
	return &approvals.Spellings{Equal: hashes(strings.TrimSpace), Similar: hashes(zerosFirst, zerosLast)}
}

// Normalize returns one spelling for the texts that no reader could tell apart. It does not use NFKC, because ² is not 2.
func Normalize(text string) string {
	return norm.NFC.String(strings.Map(func(r rune) rune {
		switch {
		case unicode.IsSpace(r):
			return ' '
		case r == '\u2010', r == '\u2011', r == '\u2212': // the hyphen, the no-break hyphen and the minus sign
			return '-'
		case unicode.In(r, unicode.Cc, unicode.Cf, unicode.Variation_Selector, unicode.Other_Default_Ignorable_Code_Point):
			return -1
		}
		return r
	}, width.Fold.String(text)))
}

// latinTwins replaces the Cyrillic and Greek letters whose capitals look like Latin ones, and the Turkish i without a dot.
var latinTwins = strings.NewReplacer(
	"а", "a", "в", "b", "е", "e", "і", "i", "ј", "j", "к", "k", "м", "m", "н", "h", "о", "o", "р", "p", "с", "c", "ѕ", "s", "т", "t", "у", "y", "х", "x",
	"α", "a", "β", "b", "ε", "e", "ζ", "z", "η", "h", "ι", "i", "κ", "k", "μ", "m", "ν", "n", "ο", "o", "ρ", "p", "τ", "t", "υ", "y", "χ", "x",
	"ı", "i")

// accents leaves out the marks of other scripts, such as Thai vowels, which tell words apart.
var accents = regexp.MustCompile(`[\x{0300}-\x{036f}]`)

// fold drops the case and the accents of a text, and the script of its digits and of its letters that look alike.
func fold(text string) string {
	text = accents.ReplaceAllString(norm.NFD.String(cases.Fold().String(text)), "")
	return strings.Map(func(r rune) rune {
		if !unicode.IsDigit(r) {
			return r
		}
		zero := r // Unicode has each script's digits in a row, from zero to nine
		for unicode.IsDigit(zero - 1) {
			zero--
		}
		return '0' + (r-zero)%10
	}, latinTwins.Replace(norm.NFC.String(text)))
}

// lettersAndDigits drops spaces, punctuation and symbols.
func lettersAndDigits(text string) string {
	return strings.Map(func(r rune) rune {
		if unicode.In(r, unicode.L, unicode.M, unicode.N) {
			return r
		}
		return -1
	}, text)
}

var leadingZeros = regexp.MustCompile(`0*([0-9]+)`)

// withoutLeadingZeros shortens each number in a text.
func withoutLeadingZeros(text string) string { return leadingZeros.ReplaceAllString(text, "$1") }
