package cli

import (
	"reflect"
	"strings"
	"unicode"

	"github.com/alecthomas/kong"
)

// pastedWords splits text that was copied from a message or read from a file. It drops the punctuation around each word.
func pastedWords(text string) (words []string) {
	separates := func(r rune) bool { return unicode.IsSpace(r) || r == ',' || r == ';' }
	for word := range strings.FieldsFuncSeq(text, separates) {
		if word = strings.Trim(word, ".:()[]'\"`\uFEFF"); word != "" {
			words = append(words, word)
		}
	}
	return words
}

// decodeID reads an argument with the tag type:"id". It passes on anything but one word unchanged, for the server to refuse.
func decodeID(ctx *kong.DecodeContext, target reflect.Value) error {
	var text string
	if err := ctx.Scan.PopValueInto("id", &text); err != nil {
		return err
	}
	if words := pastedWords(text); len(words) == 1 {
		text = words[0]
	}
	target.SetString(text)
	return nil
}
