package display

import (
	"slices"
	"strconv"
	"strings"

	"countersign/internal/call/request"
)

// spanFinder finds the values that paths lead to by their offsets, so that everything else is shown exactly as it is
// sent: order, spacing and repeated names.
type spanFinder struct {
	text   []byte
	tokens request.Tokenizer
	spans  []span
}

// maxRedactDepth bounds the nesting of a body.
const maxRedactDepth = 100

// jsonSpans returns the values at the paths, in order. It returns false if the text is not one JSON value, is nested
// too deeply, or has too many such values.
func jsonSpans(text []byte, paths [][]string) ([]span, bool) {
	f := &spanFinder{text: text, tokens: request.Tokenize(text)}
	first, ok := f.tokens.Next()
	if !ok || !f.value(first, paths) || !f.tokens.AtEnd() {
		return nil, false
	}
	return f.spans, true
}

// value reads the value that starts with a token. An empty path hides all of it.
func (f *spanFinder) value(first request.Token, paths [][]string) bool {
	hide := slices.ContainsFunc(paths, isEmpty)
	if hide {
		paths = nil
	}
	last, ok := first, true
	if isContainer(first) {
		last, ok = f.children(first.Kind == '[', paths)
	}
	if hide {
		f.spans = append(f.spans, span{from: first.From, to: last.To})
	}
	return ok && len(f.spans) <= maxSpans(len(f.text))
}

// children reads the rest of a list or an object, and returns its closing bracket.
func (f *spanFinder) children(list bool, paths [][]string) (request.Token, bool) {
	for i := 0; f.tokens.Depth() <= maxRedactDepth; i++ {
		token, ok := f.tokens.Next()
		if !ok || isEnd(token) {
			return token, ok
		}
		var next [][]string
		switch {
		case len(paths) == 0:
		case list: // a rule may leave out the index
			if next = stepInto(paths, strconv.Itoa(i)); next == nil {
				next = paths
			} else {
				next = distinct(append(next, paths...))
			}
		default:
			name, _ := request.Unquote(string(f.text[token.From:token.To]))
			next = distinct(stepInto(paths, name))
		}
		if !list {
			token, ok = f.tokens.Next()
		}
		if !ok || !f.value(token, next) {
			break
		}
	}
	return request.Token{}, false
}

// distinct drops repeated paths; without it, nested lists would multiply them.
func distinct(paths [][]string) [][]string {
	if len(paths) < 2 {
		return paths
	}
	seen := map[string]bool{}
	return slices.DeleteFunc(paths, func(p []string) bool {
		id := strings.Join(p, "\x00")
		twice := seen[id]
		seen[id] = true
		return twice
	})
}
