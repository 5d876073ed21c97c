package display

import (
	"encoding/json"
	"iter"
	"regexp"
	"strings"
	"unicode/utf8"
)

// JSONTokens yields the tokens of the parts of valid JSON, including commas, colons and runs of white space. A hidden
// value is one token, the quoted [Marker].
func JSONTokens(parts []Part) iter.Seq[Part] {
	return func(yield func(Part) bool) {
		var run strings.Builder
		for i, p := range parts {
			run.WriteString(p.InBody())
			if i+1 < len(parts) && (p.Inner || parts[i+1].Inner) { // the string goes on
				continue
			}
			for text := run.String(); text != ""; {
				n := tokenLength(text)
				if !yield(Part{Text: text[:n], Hidden: p.Hidden}) {
					return
				}
				text = text[n:]
			}
			run.Reset()
		}
	}
}

const jsonSpace = " \t\r\n"

// tokenLength returns the length of the token or the white space that a piece of valid JSON begins with.
func tokenLength(text string) int {
	if n := len(text) - len(strings.TrimLeft(text, jsonSpace)); n > 0 {
		return n
	}
	if text[0] == '"' {
		for i := 1; i < len(text); i++ {
			switch text[i] {
			case '\\':
				i++
			case '"':
				return i + 1
			}
		}
	} else if n := strings.IndexAny(text, "{}[]:,"+jsonSpace); n >= 0 {
		return max(n, 1)
	}
	return len(text)
}

// numbered matches a run of non-ASCII \u escapes, which keeps surrogate pairs together. It also matches other escapes,
// in order to skip them.
var numbered = regexp.MustCompile(`(?:\\u(?i:00[89a-f][0-9a-f]|0[1-9a-f][0-9a-f]{2}|[1-9a-f][0-9a-f]{3}))+|\\.`)

// Letters decodes the non-ASCII \u escapes in JSON text, such as \u00fc to ü. Python escapes all such characters by
// default, which makes names unreadable.
func Letters(text string) string {
	return numbered.ReplaceAllStringFunc(text, func(run string) string {
		var letters string
		if run[1] != 'u' || json.Unmarshal([]byte(`"`+run+`"`), &letters) != nil || strings.ContainsRune(letters, utf8.RuneError) {
			return run
		}
		return letters
	})
}

// LetterRuns returns the offsets of the escapes in JSON text, with each run that [Letters] decodes as one.
func LetterRuns(text string) [][]int { return numbered.FindAllStringIndex(text, -1) }
