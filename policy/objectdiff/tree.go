package objectdiff

import (
	"slices"
	"strconv"
	"strings"

	"countersign/internal/call/display"
	"countersign/internal/call/request"
)

const (
	object, list = '{', '['
	// maxFormDepth bounds the brackets in the name of a form's field.
	maxFormDepth = 32
)

// node is a JSON value.
type node struct {
	// kind is object, list, or zero for any other value.
	kind byte
	// text is the value as JSON. An object or a list gets it on first use.
	text string
	// items are those of a list, or the members of an object. names has their quoted names, which may repeat.
	items []*node
	names []string
	// last has the last member of each name.
	last map[string]*node
	// id is the same for equal values, and parts has such an id for each item, sorted. [comparison.identify] sets them.
	id    int
	parts []int
	// keys has an object's value for each of the keyNames, or nil.
	keys [len(keyNames)]*node
	// partner is the same item in the other list, or nil if the item is added or removed. [align] sets it.
	partner *node
}

func (n *node) add(name string, item *node) {
	n.items = append(n.items, item)
	if n.kind != object {
		return
	}
	if n.last == nil {
		n.last = make(map[string]*node)
	}
	n.names, n.last[name] = append(n.names, name), item
}

// json returns the value as compact JSON, or "" for nil.
func (n *node) json() string {
	switch {
	case n == nil:
		return ""
	case n.text != "":
		return n.text
	}
	var b strings.Builder
	n.write(&b)
	n.text = b.String()
	return n.text
}

func (n *node) write(b *strings.Builder) {
	if n.kind == 0 {
		b.WriteString(n.text)
		return
	}
	b.WriteByte(n.kind)
	for i, item := range n.items {
		if i > 0 {
			b.WriteByte(',')
		}
		if n.kind == object {
			b.WriteString(n.names[i] + ":")
		}
		item.write(b)
	}
	if n.kind == object {
		b.WriteByte('}')
	} else {
		b.WriteByte(']')
	}
}

// jsonTree parses a text that [Read] has accepted.
func jsonTree(text []byte) *node {
	tokens := request.Tokenize(text)
	var value func(first request.Token) *node
	value = func(first request.Token) *node {
		if first.Kind != object && first.Kind != list {
			return &node{text: plain(string(text[first.From:first.To]))}
		}
		n := &node{kind: first.Kind}
		for token, ok := tokens.Next(); ok && token.Kind != '}' && token.Kind != ']'; token, ok = tokens.Next() {
			name := ""
			if n.kind == object {
				name = plain(string(text[token.From:token.To]))
				token, _ = tokens.Next()
			}
			n.add(name, value(token))
		}
		return n
	}
	first, _ := tokens.Next()
	return value(first)
}

// formTree reads a form with names such as address[city] and tags[] as the object that it stands for.
func formTree(body []byte) (*node, bool) {
	fields, ok := display.FormFields(body)
	root := &node{kind: object}
	for _, f := range fields {
		steps := strings.Split(strings.ReplaceAll(f.Name, "]", ""), "[")
		if len(steps) > maxFormDepth || strings.Contains(f.Name, "[][") { // servers differ on where such an item ends
			return nil, false
		}
		parent := root
		for _, step := range steps[:len(steps)-1] {
			if inner := parent.last[quote(step)]; inner == nil || inner.kind != object {
				parent.add(quote(step), &node{kind: object})
			}
			parent = parent.last[quote(step)]
		}
		if f.Value != redacted {
			f.Value = quote(f.Value)
		}
		parent.add(quote(steps[len(steps)-1]), &node{text: f.Value})
	}
	for _, n := range root.items {
		n.findLists()
	}
	return root, ok
}

// findLists turns each object of a form whose names are empty, or count from 0, into a list.
func (n *node) findLists() {
	if n.kind != object {
		return
	}
	for _, item := range n.items {
		item.findLists()
	}
	var indexes []string
	for i := range n.items {
		indexes = append(indexes, quote(strconv.Itoa(i)))
	}
	if slices.Equal(n.names, indexes) || len(n.last) == 1 && n.names[0] == `""` {
		n.kind, n.names, n.last = list, nil, nil
	}
}
