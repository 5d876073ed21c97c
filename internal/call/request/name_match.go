package request

import (
	"slices"
	"strings"
)

// NameTest is a test of a parameter's name, such as whether it ends with "[price]".
type NameTest struct {
	// Texts are what the name is compared with. One match is enough.
	Texts []string
	// Match compares a name with one of the texts.
	Match func(name, text string) bool
}

// Misses reports whether a name fails the test as it is written, although some server reads it as a name that passes.
// Express reads items[0][price][] as a list in items[0][price].
func (t NameTest) Misses(name string) bool {
	if slices.ContainsFunc(t.Texts, func(text string) bool { return t.Match(name, text) }) {
		return false
	}
	implicit := implicitIndex.MatchString(name)
	for _, reading := range append(slices.Collect(bases(name)), name) {
		folded, joined := Fold(reading), common(reading)
		for _, text := range t.Texts {
			other, want := joined, common(text)
			if strings.Trim(text, "_. ") != text { // without its underscore, "_id" would match "valid"
				other, want = folded, Fold(text)
			}
			if t.Match(reading, text) || t.Match(other, want) {
				return true
			}
			if (implicit || implicitIndex.MatchString(text)) && listIndex.MatchString(text) &&
				t.Match(listIndex.ReplaceAllString(other, "[]"), listIndex.ReplaceAllString(want, "[]")) {
				return true
			}
		}
	}
	return false
}
