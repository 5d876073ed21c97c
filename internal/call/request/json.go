package request

import (
	"bytes"
	"encoding/json/jsontext"
	"errors"
	"io"
	"strconv"
	"strings"
	"unicode/utf8"
)

// maxDepth bounds the nesting of JSON. It is below PHP's limit of 512, at which some frameworks treat the body as empty
// instead of refusing it.
const maxDepth = 500

// Token is a scalar, a member name or a bracket of JSON. Kind is its first byte, or '0' for any number. From and To are
// its offsets.
type Token struct {
	Kind     byte
	From, To int
}

// Tokenizer splits one JSON value into tokens. It keeps repeated names, and strings that are not valid Unicode.
type Tokenizer struct {
	text    []byte
	decoder *jsontext.Decoder
}

// Tokenize returns a tokenizer for a text.
func Tokenize(text []byte) Tokenizer {
	return Tokenizer{text, jsontext.NewDecoder(bytes.NewBuffer(text), jsontext.AllowDuplicateNames(true), jsontext.AllowInvalidUTF8(true))}
}

// Next returns the next token. It returns false if there is none, or if the text is invalid or nested too deeply.
func (t Tokenizer) Next() (Token, bool) {
	from := int(t.decoder.InputOffset())
	token, err := t.decoder.ReadToken()
	if err != nil || t.Depth() > maxDepth {
		return Token{}, false
	}
	to := int(t.decoder.InputOffset())
	return Token{Kind: byte(token.Kind()), From: to - len(bytes.TrimLeft(t.text[from:to], " \t\r\n:,")), To: to}, true
}

// Depth returns the number of lists and objects that are open.
func (t Tokenizer) Depth() int { return t.decoder.StackDepth() }

// AtEnd reports whether only white space follows a complete value.
func (t Tokenizer) AtEnd() bool {
	_, err := t.decoder.ReadToken()
	return errors.Is(err, io.EOF)
}

// Unquote decodes a string token. It returns false, and replacement characters, if the string is not valid Unicode.
func Unquote(token string) (string, bool) {
	if !strings.Contains(token, `\`) && utf8.ValidString(token) {
		return token[1 : len(token)-1], true
	}
	text, err := jsontext.AppendUnquote(nil, token)
	return string(text), err == nil
}

// ParseJSON reads strict JSON in UTF-8. A part that servers read in different ways is ambiguous by itself: a repeated
// name, a number out of range, or an unpaired surrogate. The caller bounds the size of the text.
func ParseJSON(text []byte) Value {
	if !utf8.Valid(text) {
		return ambiguous(errJSON)
	}
	most := 1
	for _, c := range []byte("[{,:") {
		most += bytes.Count(text, []byte{c})
	}
	d := &document{text: string(text), nodes: make([]node, 0, min(most, len(text)/2+1))}
	var open []int
	for tokens := Tokenize(text); ; {
		token, ok := tokens.Next()
		switch {
		case !ok:
			return ambiguous(errJSON)
		case token.Kind == '}' || token.Kind == ']':
			d.nodes[open[len(open)-1]].next = index(len(d.nodes))
			open = open[:len(open)-1]
		default:
			if token.Kind == '{' || token.Kind == '[' {
				open = append(open, len(d.nodes))
			}
			d.nodes = append(d.nodes, node{index(token.From), index(token.To), index(len(d.nodes) + 1)})
		}
		if len(open) > 0 {
			continue
		}
		if !tokens.AtEnd() {
			return ambiguous(errJSON)
		}
		return d.value(0)
	}
}

// document is parsed JSON. It holds only offsets and makes values on demand, because a tree of values can take a
// hundred times the size of its text.
type document struct {
	text  string
	nodes []node
	// costly holds the values that took long to make, so that a loop in a condition makes them once.
	costly map[int32]Value
}

// node is a value or a member name. Its children follow it, and next is the node after them.
type node struct{ from, to, next int32 }

func index(n int) int32 { return int32(n) } //nolint:gosec // the text is bounded

// cheap is the most work for which a value is made again instead of kept, in bytes.
const cheap = 256

func (d *document) token(i int32) string { return d.text[d.nodes[i].from:d.nodes[i].to] }

func (d *document) value(i int32) Value {
	if v, known := d.costly[i]; known {
		return v
	}
	token := d.token(i)
	v, work := Value{text: token}, len(token)
	switch token[0] {
	case '{':
		v, work = d.object(d.children(i))
	case '[':
		items := d.children(i)
		v, work = Value{kind: List, list: &list{len(items), func(n int) Value { return d.value(items[n]) }}}, 4*len(items)
	case '"':
		var valid bool
		if v.text, valid = Unquote(token); valid {
			v.kind = String
		} else {
			v = ambiguous(ErrSurrogate)
		}
	case 't', 'f':
		v.kind = Bool
	case 'n':
		v.kind = Null
	default:
		v = number(token)
	}
	if work > cheap {
		if d.costly == nil {
			d.costly = make(map[int32]Value)
		}
		d.costly[i] = v
	}
	return v
}

func (d *document) children(parent int32) []int32 {
	n := 0
	for i := parent + 1; i < d.nodes[parent].next; i = d.nodes[i].next {
		n++
	}
	out := make([]int32, 0, n)
	for i := parent + 1; i < d.nodes[parent].next; i = d.nodes[i].next {
		out = append(out, i)
	}
	return out
}

// object makes an object from its names and values in turn. A name is ambiguous if the object has another spelling of it.
func (d *document) object(children []int32) (v Value, work int) {
	const repeated = -1
	names, members := make([]string, 0, len(children)/2), make(map[string]int32, len(children)/2)
	variants := map[string]int32{} // counts the names that differ from their joined form, by that form
	for i := 0; i < len(children); i += 2 {
		name, valid := Unquote(d.token(children[i]))
		if work += 4 + len(d.token(children[i])); !valid { // servers drop the surrogate or cut the name there, so it could be any name
			return ambiguous(ErrSurrogate), work + len(children)
		}
		if _, again := members[name]; again {
			members[name] = repeated
			continue
		}
		names, members[name] = append(names, name), children[i+1]
		if common := joined(name); common != name {
			variants[common]++
		}
	}
	o := &object{names: names}
	o.member = func(name string) Value {
		switch i, found := members[name]; {
		case !found:
			return Value{}
		case i == repeated:
			return ambiguous(ErrRepeated)
		default:
			return d.value(i)
		}
	}
	o.ambiguity = func(name string) error {
		common := joined(name)
		n := variants[common]
		if _, plain := members[common]; plain {
			n++
		}
		_, present := members[name]
		return spellingError(n > 1 || n == 1 && !present, present)
	}
	return o.value(), work
}

// joined folds a name and removes its underscores. Servers that read protocol buffers as JSON treat force_delete and
// forceDelete as one field.
func joined(name string) string { return strings.ReplaceAll(Fold(name), "_", "") }

// number converts a number. It is ambiguous if it is an integer beyond 64 bits, or would round to infinity or to 0.
func number(text string) Value {
	v := Value{kind: Int, text: text}
	var err error
	if strings.ContainsAny(text, ".eE") {
		v.kind = Float
		v.float, err = strconv.ParseFloat(text, 64)
	} else {
		v.integer, err = strconv.ParseInt(text, 10, 64)
	}
	if err != nil || v.kind == Float && v.float == 0 && digits(text) != "" {
		v = ambiguous(ErrNumberRange)
		v.text = text
	}
	return v
}

// OutOfRange returns the text of a number that is ambiguous because of its size, or "".
func (v Value) OutOfRange() string {
	if v.kind != Ambiguous {
		return ""
	}
	return v.text
}
