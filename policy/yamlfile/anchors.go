package yamlfile

import (
	"slices"

	"github.com/goccy/go-yaml/ast"
	"github.com/goccy/go-yaml/token"
)

const (
	// maxExpansion bounds what the aliases of one file may expand to, in bytes. A node counts as
	// its text plus nodeCost.
	maxExpansion = 4 << 20
	nodeCost     = 16
)

// expander rewrites one document into plain mappings, lists and scalars: it expands aliases and
// merge keys, and applies tags. A copied value keeps the position of its anchor.
type expander struct {
	d       *Decoder
	anchors map[string]ast.Node
	// references counts the anchors and aliases seen so far, and depth the anchors around the current node.
	references, depth int
	failed            bool
}

// expand returns a document without anchors, aliases, merge keys and tags. It stops at the first problem.
func (d *Decoder) expand(body ast.Node) (ast.Node, bool) {
	x := expander{d: d, anchors: make(map[string]ast.Node)}
	body = x.node(body, "")
	return body, !x.failed
}

func (x *expander) fail(n ast.Node, hint, format string, args ...any) {
	if !x.failed {
		x.d.Problem(x.d.At(n), hint, format, args...)
	}
	x.failed = true
}

// node expands the value of the field key.
func (x *expander) node(n ast.Node, key string) ast.Node {
	if x.failed {
		return n
	}
	switch n := n.(type) {
	case *ast.AnchorNode:
		return x.anchor(n, key)
	case *ast.AliasNode:
		return x.alias(n, key)
	case *ast.TagNode:
		return x.tagged(n, x.node(n.Value, key))
	case *ast.MappingKeyNode:
		return x.node(n.Value, key)
	case *ast.MappingNode:
		x.mapping(n)
	case *ast.SequenceNode:
		for i, item := range n.Values {
			n.Values[i] = x.node(item, key)
		}
	case *ast.LiteralNode:
		if key != conditionField && !x.d.Fixture {
			return oneLineBlock(n)
		}
	}
	return n
}

func (x *expander) anchor(n *ast.AnchorNode, key string) ast.Node {
	name := n.Name.GetToken().Value
	delete(x.anchors, name) // a value cannot contain itself
	x.references++
	x.depth++
	value := x.node(n.Value, key)
	x.depth--
	x.anchors[name] = value
	return value
}

func (x *expander) alias(n *ast.AliasNode, key string) ast.Node {
	name := n.Value.GetToken().Value
	value, ok := x.anchors[name]
	if !ok {
		x.fail(n, "define it earlier in the same document, or put a text that begins with * in quotes", "the alias has no anchor")
		return n
	}
	x.references++
	value = x.clone(value, mayBeSecret(key))
	if x.d.Src.expanded > maxExpansion {
		x.fail(n, "use fewer or smaller aliases", "the aliases expand to more than %s", FormatSize(maxExpansion))
	}
	return value
}

// clone copies a value, because decoding changes nodes. If it is used as a secret, the line of its
// anchor must not be quoted in messages.
func (x *expander) clone(n ast.Node, secret bool) ast.Node {
	if n == nil || x.d.Src.expanded > maxExpansion {
		return n
	}
	x.d.Src.expanded += nodeCost + len(n.GetToken().Value)
	switch n := n.(type) {
	case *ast.MappingNode:
		out := *n
		out.Values = make([]*ast.MappingValueNode, len(n.Values))
		for i, e := range n.Values {
			x.d.Src.expanded += nodeCost + len(e.Key.GetToken().Value)
			out.Values[i] = ast.MappingValue(nil, e.Key, x.clone(e.Value, secret))
		}
		return &out
	case *ast.SequenceNode:
		out := *n
		out.Values = make([]ast.Node, len(n.Values))
		for i, item := range n.Values {
			out.Values[i] = x.clone(item, secret)
		}
		return &out
	case *ast.StringNode:
		if secret && !quotable(n.Value) {
			x.d.Src.hideLineFrom(n.Token)
		}
		out, tk := *n, *n.Token
		out.Token = &tk
		return &out
	case *ast.LiteralNode:
		x.d.Src.expanded += len(n.Value.Value)
	}
	return n
}

// hideLineFrom keeps a token and the rest of its line out of excerpts.
func (s *Source) hideLineFrom(tk *token.Token) {
	if rest := (span{tk.Position.Column, 0}); !slices.Contains(s.hide[tk.Position.Line], rest) {
		s.hideSpan(tk.Position.Line, rest)
	}
}

// mapping expands the entries of a mapping. Its own fields win over merged ones, and earlier
// merged ones over later ones.
func (x *expander) mapping(m *ast.MappingNode) {
	var own, merged []*ast.MappingValueNode
	merges := 0
	for _, e := range m.Values {
		before := x.references
		if key, ok := x.node(e.Key, "").(ast.MapKeyNode); ok {
			e.Key = key
		}
		e.Value = x.node(e.Value, e.Key.GetToken().Value)
		if x.depth > 0 || x.references > before {
			e.Start = nil // the text is shared with other places, so Fixture.Update must not edit it
		}
		if _, merge := e.Key.(*ast.MergeKeyNode); !merge {
			own = append(own, e)
			continue
		}
		if merges++; merges > 1 {
			x.fail(e.Key, "write <<: [*first, *second]", "the mapping has << twice")
		}
		merged = x.mergedEntries(e)
	}
	m.Values = addMissing(own, merged)
}

func (x *expander) mergedEntries(merge *ast.MappingValueNode) []*ast.MappingValueNode {
	var out []*ast.MappingValueNode
	x.d.Each(merge.Value, func(n ast.Node) {
		if m, ok := n.(*ast.MappingNode); ok {
			out = addMissing(out, m.Values)
			return
		}
		x.fail(merge.Key, "", "<< takes a mapping or a list of mappings, not %s", Kind(n))
	})
	return out
}

// addMissing appends the entries of more whose keys are not in entries. A key that more has twice
// is appended twice, so that the decoder reports it.
func addMissing(entries, more []*ast.MappingValueNode) []*ast.MappingValueNode {
	if len(more) == 0 {
		return entries
	}
	taken := make(map[string]bool, len(entries))
	for _, e := range entries {
		taken[e.Key.GetToken().Value] = true
	}
	for _, e := range more {
		if !taken[e.Key.GetToken().Value] {
			entries = append(entries, e)
		}
	}
	return entries
}
