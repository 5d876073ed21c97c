package objectdiff

import (
	"slices"
	"strconv"
	"strings"

	"countersign/approvals"
	"countersign/internal/call/display"
	"countersign/internal/call/request"
)

// Changes compares the body of a call with its object. Both must be redacted already. A redacted field of the body
// counts as changed, and comes last. A value that is added or removed is one change, whatever it contains. An item has its
// new index, or one such as [was 3] if it is removed. A new order of items with keys is one change.
//
// Changes returns false unless the call has one of the knownFormats. It also returns false if either side has too
// many fields, or if the query may override a field of the body.
func Changes(old Object, call approvals.Call) (out []approvals.FieldChange, ok bool) {
	r := request.Read(call)
	sent, ok := sentTree(r, call)
	if !ok || old.More > 0 || r.SharedNames() > 0 {
		return nil, false
	}
	before, patch := jsonTree(old.text), call.Method == "PATCH"
	if before.kind != sent.kind || patch && hasOperations(before, sent) {
		return nil, false
	}
	c := comparison{form: r.IsForm(), merge: r.MediaType() == mergePatch, ids: make(map[string]int)}
	c.identify(before)
	c.identify(sent)
	if sent.kind == list {
		c.lists("", before, sent)
	} else {
		c.objects("", before, sent, patch)
	}
	if c.unclear {
		return nil, false
	}
	return append(c.out, c.hidden...), true
}

func sentTree(r *request.Reading, call approvals.Call) (*node, bool) {
	switch {
	case !knownFormat(r, call):
	case r.IsForm():
		return formTree(call.Body)
	case r.IsJSON():
		if sent, ok := Read(call.Body); ok && sent.More == 0 {
			return jsonTree(call.Body), true
		}
	}
	return nil, false
}

// comparison collects the changes of one call.
type comparison struct {
	// form is set for a form, and merge for a JSON Merge Patch (RFC 7396).
	form, merge bool
	// unclear is set if servers differ on what a part of the body means.
	unclear bool
	ids     map[string]int
	// hidden has the changes of which neither side can be read, and out the others.
	out, hidden []approvals.FieldChange
}

func (c *comparison) idOf(key string) int {
	if _, known := c.ids[key]; !known {
		c.ids[key] = len(c.ids)
	}
	return c.ids[key]
}

// identify gives a value and all values in it their ids, so that comparing two of them takes one step.
func (c *comparison) identify(n *node) {
	if n.kind == 0 {
		text := n.text
		if c.form && text[0] != '"' { // a form sends numbers as text
			text = quote(text)
		}
		n.id = c.idOf(text)
		return
	}
	for i, item := range n.items {
		c.identify(item)
		part := item.id
		if n.kind == object {
			part = c.idOf(n.names[i] + ":" + strconv.Itoa(item.id))
			n.noteKey(n.names[i], item)
		}
		n.parts = append(n.parts, part)
	}
	if n.kind == object { // the order of its members means nothing
		slices.Sort(n.parts)
	}
	key := []byte{n.kind}
	for _, part := range n.parts {
		key = append(strconv.AppendInt(key, int64(part), 10), ',')
	}
	n.id = c.idOf(string(key))
	slices.Sort(n.parts)
}

func (c *comparison) changed(name string, before, after *node) {
	change := approvals.FieldChange{Name: name, Old: before.json(), New: after.json()}
	if change.Old == redacted && change.New == redacted {
		c.hidden = append(c.hidden, change)
	} else {
		c.out = append(c.out, change)
	}
}

// values compares a value of the body with the old one, which may be nil. With patch, a member that is left out stays.
func (c *comparison) values(name string, before, after *node, patch bool) {
	switch {
	case before == nil && c.merge && patch && after.text == "null": // there is nothing to remove
	case before == nil:
		c.changed(name, nil, after)
	case c.form && before.kind == list && after.kind != list && after.text != `""`: // as in tags=a&tags=b, or items[2][n]=1
		c.unclear = true
	case before.kind != after.kind:
		c.changed(name, before, after)
	case after.kind == list:
		c.lists(name, before, after)
	case after.kind == object && (len(after.items) > 0 || !patch || c.merge): // servers differ on any other PATCH with {}
		c.objects(name, before, after, patch && (c.merge || c.form)) // a plain JSON PATCH may replace a nested object
	case before.id != after.id || after.text == redacted:
		c.changed(name, before, after)
	}
}

func (c *comparison) objects(name string, before, after *node, patch bool) {
	seen := make(map[string]bool, len(after.names))
	for i, key := range after.names {
		if seen[key] { // servers differ on which of a repeated name counts
			c.changed(c.member(name, key), before.last[key], after.items[i])
		} else {
			c.values(c.member(name, key), before.last[key], after.items[i], patch)
		}
		seen[key] = true
	}
	for _, key := range before.names {
		if !patch && !seen[key] {
			c.changed(c.member(name, key), before.last[key], nil)
		}
		seen[key] = true
	}
}

// member returns the name of a member as the body spells it.
func (c *comparison) member(parent, quoted string) string {
	if !c.form {
		return strings.TrimPrefix(parent+"."+display.Step(quoted), ".")
	}
	step, _ := request.Unquote(quoted)
	if parent == "" {
		return step
	}
	return parent + "[" + step + "]"
}

// lists compares two lists. A call replaces a list whole, so what its items leave out is removed.
func (c *comparison) lists(name string, before, after *node) {
	align(before.items, after.items)
	i := 0
	listRemoved := func() {
		for ; i < len(before.items) && before.items[i].partner == nil; i++ {
			c.changed(name+"[was "+strconv.Itoa(i)+"]", before.items[i], nil)
		}
	}
	listRemoved()
	for j, item := range after.items {
		c.values(name+"["+strconv.Itoa(j)+"]", item.partner, item, false)
		if item.partner != nil {
			i++
			listRemoved()
		}
	}
	if was, is := newOrder(before.items, after.items); was != nil {
		c.changed(strings.TrimSpace(name+" (order)"), was, is)
	}
}
