package unique

import (
	"crypto/sha256"
	"fmt"
	"regexp"
	"slices"
	"strings"
	"unicode"
	"unicode/utf8"

	"golang.org/x/text/cases"
	"golang.org/x/text/unicode/norm"
	"golang.org/x/text/unicode/rangetable"
	"golang.org/x/text/width"

	"countersign/approvals"
)

// Stored digests depend on every function of this file, so their results must never change.

// assigned has the characters of Unicode 15, under which the first digests were stored. No function may look up a later
// character, because newer tables give it a case, a class or a composition.
var assigned = rangetable.Assigned("15.0.0")

func isLater(r rune) bool { return r >= utf8.RuneSelf && !unicode.Is(assigned, r) }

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
	out := &approvals.Spellings{}
	for _, values := range lists {
		out.Equal = withForm(out.Equal, kind, values, strings.TrimSpace)
		out.Similar = withSimilarForms(out.Similar, kind, values)
	}
	return out
}

// AddAmounts makes the values similar to those that have the same amounts, such as "12.50" and 12.5.
func AddAmounts(s *approvals.Spellings, kind string, values []string) {
	amounts := make([]string, len(values))
	for i, value := range values {
		amounts[i] = Amount(value)
	}
	s.Similar = withSimilarForms(s.Similar, kind, amounts)
}

var decimal = regexp.MustCompile(`^(-?[0-9]+)\.([0-9]+)$`)

// Amount spells a decimal number so that no normal form drops its point or its zeros, because 1.05 is not similar to 1.5 or
// to 105. It returns any other text unchanged.
func Amount(text string) string {
	parts := decimal.FindStringSubmatch(text)
	if parts == nil {
		return text
	}
	fraction := strings.TrimRight(parts[2], "0")
	if fraction == "" {
		return parts[1]
	}
	return parts[1] + "point" + strings.ReplaceAll(fraction, "0", "zero")
}

// withSimilarForms adds the hashes that similar values share. A new spelling needs a further form, so that the stored ones
// keep counting.
func withSimilarForms(hashes [][32]byte, kind string, values []string) [][32]byte {
	for _, form := range []func(string) string{fold, bareLetters, spelledOut} {
		letters := func(text string) string { return form(withoutLater(text)) }
		// 2027-042 is similar to both 2027-42 and 2027042, so the zeros go once before the punctuation and once after it.
		hashes = withForm(hashes, kind, values, func(text string) string { return lettersAndDigits(withoutLeadingZeros(letters(text))) })
		hashes = withForm(hashes, kind, values, func(text string) string { return withoutLeadingZeros(lettersAndDigits(letters(text))) })
	}
	return hashes
}

// withForm adds the hash of one normal form, unless it is there already.
func withForm(hashes [][32]byte, kind string, values []string, form func(string) string) [][32]byte {
	spelled := make([]string, len(values))
	for i, value := range values {
		spelled[i] = form(Normalize(value))
	}
	hash := Hash(kind, spelled)
	if slices.Contains(hashes, hash) {
		return hashes
	}
	return append(hashes, hash)
}

// Normalize returns one spelling for the texts that no reader could tell apart. It does not use NFKC, because ² is not 2.
func Normalize(text string) string {
	text = strings.Map(func(r rune) rune {
		switch {
		case unicode.IsSpace(r):
			return ' '
		case r == '\u2010', r == '\u2011', r == '\u2212': // the hyphen, the no-break hyphen and the minus sign
			return '-'
		case unicode.In(r, unicode.Cc, unicode.Cf, unicode.Variation_Selector, unicode.Other_Default_Ignorable_Code_Point):
			return -1
		}
		return r
	}, width.Fold.String(text))
	var out strings.Builder
	for at := strings.IndexFunc(text, isLater); at >= 0; at = strings.IndexFunc(text, isLater) {
		_, size := utf8.DecodeRuneInString(text[at:])
		out.WriteString(norm.NFC.String(text[:at]) + text[at:at+size])
		text = text[at+size:]
	}
	return out.String() + norm.NFC.String(text)
}

// withoutLater replaces each later character with a symbol, which no similar form keeps.
func withoutLater(text string) string {
	return strings.Map(func(r rune) rune {
		if isLater(r) {
			return utf8.RuneError
		}
		return r
	}, text)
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

// plainLatin replaces the Latin letters that have no accent to drop, and the signs in Nº and №.
var plainLatin = strings.NewReplacer(
	"ł", "l", "ŀ", "l", "ø", "o", "đ", "d", "ð", "d", "ħ", "h", "ŧ", "t", "ŋ", "n", "ə", "e", "þ", "th", "æ", "ae", "œ", "oe", "ĳ", "ij",
	"º", "-", "ª", "-", "№", "n")

// bareLetters is fold without the strokes of letters. It also takes a modifier letter, such as ー or ʼ, for punctuation.
func bareLetters(text string) string {
	return strings.Map(func(r rune) rune {
		if unicode.Is(unicode.Lm, r) {
			return '-'
		}
		return r
	}, plainLatin.Replace(fold(text)))
}

// twoLetters has the spellings that people use if a keyboard lacks a character.
var twoLetters = strings.NewReplacer("ä", "ae", "ö", "oe", "ü", "ue", "ø", "oe", "å", "aa", "nº", "no", "n°", "no", "№", "no")

// spelledOut is bareLetters with Müller as Mueller, and Nº as No.
func spelledOut(text string) string { return bareLetters(twoLetters.Replace(strings.ToLower(text))) }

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
