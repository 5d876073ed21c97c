package display

import (
	"bytes"
	"regexp"
	"strconv"
	"strings"

	"countersign/internal/call/request"
)

// Limits of the bodies that are split into fields, besides [request.MaxParsed]. maxName bounds the name of a JSON
// value, which repeats the names of all enclosing objects.
const (
	maxFormFields = 10_000
	maxFieldDepth = 32
	maxName       = 300
)

// Field is one field of a form, decoded.
type Field struct {
	Name, Value string
	// Bytes is how much of the form the field takes.
	Bytes int
}

// FormFields decodes a URL-encoded form. It returns false if servers could read the form in different ways.
func FormFields(body []byte) (out []Field, ok bool) {
	if len(body) > request.MaxParsed || bytes.ContainsAny(body, "\r\n") || bytes.Count(body, []byte("&")) >= maxFormFields {
		return nil, false
	}
	for pair := range strings.SplitSeq(string(body), "&") {
		name, value, ok := request.DecodePair(pair)
		if !ok || !strings.Contains(pair, "=") || name == "" || strings.ContainsAny(name, "= ") {
			return nil, false
		}
		out = append(out, Field{Name: name, Value: value, Bytes: len(pair) + min(len(out), 1)})
	}
	return out, true
}

// Leaf is a JSON value that has no value inside it. Path and [Leaf.Name] are valid only during the visit.
type Leaf struct {
	// Path holds the decoded names and the indexes that lead to the value.
	Path []string
	// Value is the value as it is sent.
	Value string

	name []byte
}

// Name returns the path for people, such as items[0].sku.
func (l Leaf) Name() string { return string(l.name) }

// JSONLeaves visits the leaves of a JSON object or list, in order and including repeated names. It returns false for any
// other body, possibly after some visits.
func JSONLeaves(body []byte, visit func(Leaf)) bool {
	if len(body) > request.MaxParsed {
		return false
	}
	w := leafWalker{text: string(body), tokens: request.Tokenize(body), visit: visit}
	first, ok := w.tokens.Next()
	return ok && isContainer(first) && w.value(first, make([]byte, 0, maxName), make([]string, 0, maxFieldDepth)) && w.tokens.AtEnd()
}

func isContainer(t request.Token) bool { return t.Kind == '{' || t.Kind == '[' }

func isEnd(t request.Token) bool { return t.Kind == '}' || t.Kind == ']' }

type leafWalker struct {
	text   string
	tokens request.Tokenizer
	visit  func(Leaf)
}

// value walks the value that starts with a token. All values share the arrays of name and path.
func (w leafWalker) value(first request.Token, name []byte, path []string) bool {
	if len(path) > maxFieldDepth || len(name) > maxName {
		return false
	}
	if !isContainer(first) {
		w.visit(Leaf{Path: path, Value: w.text[first.From:first.To], name: name})
		return true
	}
	for i := 0; ; i++ {
		token, ok := w.tokens.Next()
		switch {
		case !ok:
		case isEnd(token):
			if i == 0 && len(path) > 0 {
				w.visit(Leaf{Path: path, Value: string([]byte{first.Kind, token.Kind}), name: name})
			}
			return true
		case first.Kind == '[':
			index := strconv.Itoa(i)
			ok = w.value(token, append(append(append(name, '['), index...), ']'), append(path, index))
		default:
			ok = w.member(w.text[token.From:token.To], name, path)
		}
		if !ok {
			return false
		}
	}
}

var identifier = regexp.MustCompile(`^"[\w-]+"$`)

// Step returns the quoted name of a member as it appears in a [Leaf.Name]. A plain name loses its quotes.
func Step(quoted string) string {
	if identifier.MatchString(quoted) {
		return quoted[1 : len(quoted)-1]
	}
	return quoted
}

// member walks the value after a quoted name.
func (w leafWalker) member(quoted string, name []byte, path []string) bool {
	step, _ := request.Unquote(quoted)
	if len(name) > 0 {
		name = append(name, '.')
	}
	first, ok := w.tokens.Next()
	return ok && w.value(first, append(name, Step(quoted)...), append(path, step))
}
