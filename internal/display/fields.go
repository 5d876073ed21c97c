package display

import (
	"bytes"
	"encoding/json"
	"net/url"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"unicode/utf8"
)

const (
	// maxBody bounds the bodies that are split into fields, in bytes. maxDepth bounds their nesting.
	maxBody  = 1 << 20
	maxDepth = 32
)

// Field is one value of a body.
type Field struct {
	// Name is a form field's decoded name, or the way to a JSON value, such as items[0].sku.
	Name string
	// Value is a form field's decoded value, or a JSON value as it is sent.
	Value string
	// Path holds the decoded steps of Name.
	Path []string
	// Bytes is how much of a form the field takes.
	Bytes int
}

// FormFields decodes a URL-encoded form. It returns false if servers could read the form in different ways.
func FormFields(body []byte) (out []Field, ok bool) {
	if len(body) > maxBody || bytes.ContainsAny(body, ";\r\n") {
		return nil, false
	}
	for pair := range strings.SplitSeq(string(body), "&") {
		rawName, rawValue, found := strings.Cut(pair, "=")
		name, nameErr := url.QueryUnescape(rawName)
		value, valueErr := url.QueryUnescape(rawValue)
		if !found || nameErr != nil || valueErr != nil || name == "" || strings.ContainsAny(name, "= ") || !utf8.ValidString(name+" "+value) {
			return nil, false
		}
		out = append(out, Field{Name: name, Value: value, Path: []string{name}, Bytes: len(pair) + min(len(out), 1)})
	}
	return out, true
}

// JSONFields calls visit for each value of a JSON object or list that has no value inside it, in order and including repeated
// names. It returns false for any other body, possibly after some calls.
func JSONFields(body []byte, visit func(Field)) bool {
	trimmed := bytes.TrimSpace(body)
	if len(body) > maxBody || !json.Valid(body) || trimmed[0] != '{' && trimmed[0] != '[' {
		return false
	}
	w := walker{body: body, decoder: json.NewDecoder(bytes.NewReader(body)), visit: visit}
	w.decoder.UseNumber()
	return w.value("", nil)
}

type walker struct {
	body    []byte
	decoder *json.Decoder
	visit   func(Field)
}

// token returns the next token and its text.
func (w walker) token() (json.Token, string, error) {
	from := w.decoder.InputOffset()
	token, err := w.decoder.Token()
	return token, strings.TrimLeft(string(w.body[from:w.decoder.InputOffset()]), " \t\r\n:,"), err
}

var identifier = regexp.MustCompile(`^"[\w-]+"$`)

// maxName bounds a Name, which repeats the names of all enclosing objects.
const maxName = 300

func (w walker) value(name string, path []string) bool {
	token, text, err := w.token()
	if err != nil || len(path) > maxDepth || len(name) > maxName {
		return false
	}
	if _, nested := token.(json.Delim); !nested {
		w.visit(Field{Name: name, Value: text, Path: path})
		return true
	}
	members := 0
	for ; w.decoder.More(); members++ {
		if !w.member(name, path, text == "[", members) {
			return false
		}
	}
	_, end, err := w.token()
	if members == 0 && len(path) > 0 {
		w.visit(Field{Name: name, Value: text + end, Path: path})
	}
	return err == nil
}

// member reads element i of a list, or the next member of an object.
func (w walker) member(name string, path []string, list bool, i int) bool {
	path = slices.Clip(path)
	if list {
		return w.value(name+"["+strconv.Itoa(i)+"]", append(path, strconv.Itoa(i)))
	}
	token, text, err := w.token()
	step, _ := token.(string)
	if identifier.MatchString(text) {
		text = step
	}
	return err == nil && w.value(strings.TrimPrefix(name+"."+text, "."), append(path, step))
}
