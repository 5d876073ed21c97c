package policy

import (
	"encoding/json"
	"slices"
	"strconv"
	"strings"

	"github.com/goccy/go-yaml/ast"

	"countersign/internal/form"
	"countersign/policy/cel"
	"countersign/policy/yamlfile"
)

// maxTemplateDepth bounds how deep a form's body nests.
const maxTemplateDepth = 32

// expressionUse is an expression in a form's call.
type expressionUse struct {
	*cel.Expression
	at yamlfile.Pos
	// place is what it fills, such as path or body.amount. whole is set if it is all of that value.
	place string
	whole bool
	// before is the text before it.
	before string
	// shifts is set for an item of a JSON list that has later items.
	shifts bool
}

// sends reports whether the expression puts a field's value into the call unchanged, as a value or in the path.
func (u expressionUse) sends(field string) bool {
	names, only := u.FormFields()
	return only && names[0] == field && (u.whole || u.place == "path")
}

// converts reports whether the expression reads only a choice that has labels, as int(fields.level) does. The call alone
// would not tell approvers what was chosen.
func (u expressionUse) converts(field form.Field) bool {
	names, _ := u.FormFields()
	return field.Labels != nil && slices.Equal(names, []string{field.Name})
}

func (d *decoder) formCall(f *formDraft) yamlfile.Field {
	c := &f.Call
	part := func(place string, dst **valueTemplate, source *string) yamlfile.Field {
		return func(n ast.Node) {
			t, written := d.valueTemplate(f, n, place, 0)
			if !t.object && (!t.list || place != "body") {
				d.Problem(d.At(n), `write {name: "{{ fields.name }}"}`, "%s must be a mapping, so that no value can change its shape", place)
			}
			*dst, *source = &t, string(plainJSON(written))
		}
	}
	return func(n ast.Node) {
		d.Object(n, "a call", yamlfile.Fields{
			"upstream": d.Word(&f.upstream),
			"method":   d.OneOf(&f.method, Methods()),
			"path": func(n ast.Node) {
				d.Word(&f.path)(n)
				c.path = d.textTemplate(f, n, f.path.Text, "path")
			},
			"query": part("query", &c.query, &c.Query),
			"body":  part("body", &c.body, &c.Body),
			"form":  part("form", &c.form, &c.Form),
		}, "upstream", "method", "path")
		c.Upstream, c.Method, c.Path = f.upstream.Text, f.method.Text, f.path.Text
		if c.body != nil && c.form != nil {
			d.Problem(d.At(n), "keep one of them", "the call has both form and body")
		}
	}
}

// valueTemplate decodes a value of a form's call. It also returns it as it is written.
func (d *decoder) valueTemplate(f *formDraft, n ast.Node, place string, depth int) (t valueTemplate, written any) {
	if depth > maxTemplateDepth {
		d.Problem(d.At(n), "", "the call nests deeper than %d", maxTemplateDepth)
		return t, nil
	}
	inner := members{values: []any{}}
	add := func(n ast.Node, step string) {
		item, source := d.valueTemplate(f, n, place+"."+step, depth+1)
		t.items, inner.values = append(t.items, item), append(inner.values, source)
	}
	switch node := n.(type) {
	case *ast.MappingNode:
		if depth > 0 && !strings.HasPrefix(place, "body") {
			d.Problem(d.At(n), `write the whole name, such as "metadata[order]"`, "the values of query and form cannot be mappings")
		}
		d.Mapping(n, func(name string, at yamlfile.Pos, value ast.Node) {
			if strings.Contains(name, "{{") {
				d.Problem(at, "", "a name in a form's call cannot have an expression")
			}
			t.names = append(t.names, name)
			add(value, name)
		})
		t.object, inner.names = true, t.names
		return t, inner
	case *ast.SequenceNode:
		for i, item := range node.Values {
			first := len(f.uses)
			add(item, strconv.Itoa(i))
			if t.items[i].text != nil && len(f.uses) > first {
				f.uses[first].shifts = i < len(node.Values)-1 && strings.HasPrefix(place, "body")
			}
		}
		t.list = true
		return t, inner.values
	case *ast.StringNode, *ast.LiteralNode:
		text, _ := d.TextOf(n)
		if yamlfile.PlainScalar(n.GetToken()) && json.Valid([]byte(text)) { // a number too large for the YAML decoder
			t.constant = json.Number(text)
			break
		}
		t.text = new(d.textTemplate(f, n, text, place))
		return t, text
	case *ast.BoolNode:
		t.constant = node.Value
	case *ast.NullNode, nil:
	default:
		if !json.Valid([]byte(n.GetToken().Value)) {
			d.Problem(d.At(n), "write it as JSON does, or put it in quotes", "this value is not valid JSON")
			break
		}
		t.constant = json.Number(n.GetToken().Value)
	}
	return t, t.constant
}

// textTemplate decodes a text of a form's call.
func (d *decoder) textTemplate(f *formDraft, n ast.Node, text, place string) textTemplate {
	t := (&summaryDecoder{decoder: d}).template(n, text, "the text", cel.CompileForm, nil)
	if len(t.expressions) == 0 {
		f.constants[place] = text
	}
	for i, e := range t.expressions {
		if e != nil {
			f.uses = append(f.uses, expressionUse{Expression: e, at: d.At(n), place: place, whole: t.sole() != nil && place != "path", before: t.literals[i]})
		}
	}
	return t
}
