package phrase

import (
	"fmt"
	"slices"
	"strings"

	"countersign/internal/text/shorten"
)

// maxMessage bounds a message of the compiler, in bytes.
const maxMessage = 300

// OneLine collapses white space and cuts a text at maxMessage bytes.
func OneLine(text string) string {
	return shorten.Bytes(strings.Join(strings.Fields(text), " "), maxMessage)
}

// maxShown bounds how much of a mistaken word is repeated in a message, in bytes.
const maxShown = 60

// Shorten cuts a text at maxShown bytes.
func Shorten(text string) string { return shorten.Bytes(text, maxShown) }

// SortedKeys returns the keys of a map in order.
func SortedKeys[T any](m map[string]T) []string {
	out := make([]string, 0, len(m))
	for name := range m {
		out = append(out, name)
	}
	slices.Sort(out)
	return out
}

// maxListed bounds the names in a sentence.
const maxListed = 5

// List names a few things: "a, b or c".
func List(names []string, word string) string {
	if len(names) > maxListed {
		return fmt.Sprintf("%s %s %d more", strings.Join(names[:maxListed], ", "), word, len(names)-maxListed)
	}
	if len(names) == 1 {
		return names[0]
	}
	last := len(names) - 1
	return strings.Join(names[:last], ", ") + " " + word + " " + names[last]
}
