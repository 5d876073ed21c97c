package policy

import (
	"regexp"
	"strconv"
	"strings"
	"unicode"
	"unicode/utf8"

	"github.com/goccy/go-yaml/ast"

	"countersign/policy/yamlfile"
)

// disguised reports characters and comments that make a condition read differently from how it
// runs. Reviewers of a policy rely on what they see.
func (d *decoder) disguised(n ast.Node, text string) bool {
	before := len(d.Problems)
	place := d.Locate(n, text)
	at := func(i int) yamlfile.Pos {
		start := strings.LastIndex(text[:i], "\n") + 1
		return place.Pos(1+strings.Count(text[:i], "\n"), len([]rune(text[start:i])))
	}
	hidden, foreign := strings.IndexFunc(text, invisible), indexOutsideLiterals(text, startsNonASCII)
	switch {
	case hidden >= 0:
		r, _ := utf8.DecodeRuneInString(text[hidden:])
		d.Problem(at(hidden), "remove it, or write it as "+strconv.QuoteToASCII(string(r))+" in a string", "the condition contains the invisible character %U", r)
	case foreign >= 0:
		r, _ := utf8.DecodeRuneInString(text[foreign:])
		d.Problem(at(foreign), `use straight quotes, and write a field with such a name as body["name"]`, "the character %q is allowed only inside a string", r)
	}
	if i := comment(text); i >= 0 {
		d.Problem(at(i), "write it as a YAML comment", "a condition cannot contain // comments: the text after one can look like part of the condition")
	}
	if m := mixedScripts.FindStringIndex(text); m != nil {
		d.Warn(at(m[0]), `retype the word, or write the letter as \uXXXX if it is intended`, "a word mixes Latin and Cyrillic or Greek letters, which can look the same")
	}
	return len(d.Problems) > before
}

var mixedScripts = regexp.MustCompile(`\p{Latin}[\p{Cyrillic}\p{Greek}]|[\p{Cyrillic}\p{Greek}]\p{Latin}`)

// invisible reports whether a non-ASCII character shows as nothing or as a blank, or reorders text.
func invisible(r rune) bool {
	const brailleBlank = 0x2800
	return r > unicode.MaxASCII &&
		(!unicode.IsPrint(r) || r == brailleBlank || unicode.In(r, unicode.Other_Default_Ignorable_Code_Point, unicode.Variation_Selector))
}

func startsNonASCII(text string) bool { return text[0] > unicode.MaxASCII }

// cutAtHash reports whether YAML ended an unquoted condition at a # inside one of its strings.
func (d *decoder) cutAtHash(n ast.Node, text string) bool {
	at := d.At(n)
	line := d.LineOf(at.Line)
	if at.Col < 1 || at.Col > len(line) {
		return false
	}
	rest, unquoted := strings.CutPrefix(string(line[at.Col-1:]), text)
	isHash := func(rest string) bool { return rest == "#" }
	return unquoted && strings.HasPrefix(strings.TrimSpace(rest), "#") && indexOutsideLiterals(text+" #", isHash) < 0
}

// comment returns the index of the first // outside string literals, or -1.
func comment(text string) int {
	return indexOutsideLiterals(text, func(rest string) bool { return strings.HasPrefix(rest, "//") })
}

// indexOutsideLiterals returns the first index outside string literals at which match accepts
// the rest of the text, or -1.
func indexOutsideLiterals(text string, match func(rest string) bool) int {
	for i := 0; i < len(text); i++ {
		switch {
		case match(text[i:]):
			return i
		case text[i] == '"' || text[i] == '\'':
			i = literalEnd(text, i)
		}
	}
	return -1
}

// literalEnd returns the index of the closing quote of the literal that opens at i, or len(text).
func literalEnd(text string, i int) int {
	mark := text[i : i+1]
	if strings.HasPrefix(text[i:], strings.Repeat(mark, 3)) {
		mark = strings.Repeat(mark, 3)
	}
	raw := isRaw(text[:i])
	for at := i + len(mark); at < len(text); at++ {
		switch {
		case text[at] == '\\' && !raw:
			at++
		case strings.HasPrefix(text[at:], mark):
			return at + len(mark) - 1
		}
	}
	return len(text)
}

// isRaw reports whether the literal that follows before is raw: r"…", br"…".
func isRaw(before string) bool {
	prefix := before[len(strings.TrimRight(before, "rRbB")):]
	return len(prefix) <= 2 && strings.ContainsAny(prefix, "rR")
}
