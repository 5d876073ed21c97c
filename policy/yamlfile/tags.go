package yamlfile

import (
	"slices"
	"strings"

	"github.com/goccy/go-yaml/ast"
	"github.com/goccy/go-yaml/token"
)

// conditionField is the field that holds a CEL condition, which YAML often misreads.
const conditionField = "when"

// The tags that YAML libraries write. Any other tag asks for something that is not done here.
var (
	textTags       = []string{"!!str", "!!timestamp", "!!python/str", "!!python/unicode"}
	scalarTags     = []string{"!", "!!int", "!!float", "!!bool", "!!null"}
	collectionTags = []string{"!!map", "!!seq", "!!python/tuple"}
)

// checkTag reports an unsupported tag. YAML reads the ! of a negated condition as a tag, and
// dropping it would invert the condition.
func (d *Decoder) checkTag(tk *token.Token) bool {
	tag := strings.TrimSpace(tk.Value)
	quoted := slices.Contains([]token.Type{token.SingleQuoteType, token.DoubleQuoteType, token.LiteralType, token.FoldedType}, tk.NextType())
	switch {
	case slices.Contains(textTags, tag):
		return true
	case owningField(tk) == conditionField:
		d.Problem(d.place(tk), conditionHint, "YAML reads the ! at the start of the condition as a tag")
		return false
	case slices.Contains(collectionTags, tag), slices.Contains(scalarTags, tag) && (tag != "!" || quoted):
		return true
	}
	d.Problem(d.place(tk), "remove it, or put a text that begins with ! in quotes", "this YAML tag is not supported")
	return false
}

// owningField returns the name of the field whose value begins with a token, or "".
func owningField(tk *token.Token) string {
	prev := tk.Prev
	for prev != nil && (prev.Type == token.CommentType || prev.Type == token.AnchorType || prev.PreviousType() == token.AnchorType) {
		prev = prev.Prev
	}
	if prev == nil || prev.Type != token.MappingValueType || prev.Prev == nil {
		return ""
	}
	return prev.Prev.Value
}

// tagged applies a tag that checkTag accepted.
func (x *expander) tagged(n *ast.TagNode, value ast.Node) ast.Node {
	tag := strings.TrimSpace(n.Start.Value)
	if _, scalar := value.(ast.ScalarNode); !scalar || slices.Contains(collectionTags, tag) {
		return value
	}
	tk := *value.GetToken()
	if block, ok := value.(*ast.LiteralNode); ok {
		tk.Value = block.Value.Value
	}
	switch _, block := value.(*ast.LiteralNode); {
	case tag == "!!null":
		return ast.Null(&tk)
	case !slices.Contains(textTags, tag):
		return plainNode(token.New(tk.Value, tk.Origin, tk.Position))
	case block, tk.Type == token.SingleQuoteType:
		return value
	}
	tk.Type = token.DoubleQuoteType
	return ast.String(&tk)
}

// plainNode returns the node that the parser makes of an unquoted scalar.
func plainNode(tk *token.Token) ast.Node {
	switch tk.Type { //nolint:exhaustive // the others are text
	case token.NullType:
		return ast.Null(tk)
	case token.BoolType:
		return ast.Bool(tk)
	case token.IntegerType, token.BinaryIntegerType, token.OctetIntegerType, token.HexIntegerType:
		return ast.Integer(tk)
	case token.FloatType:
		return ast.Float(tk)
	}
	return ast.String(tk)
}

// oneLineBlock turns a block scalar of one line into a quoted text, which every field accepts.
func oneLineBlock(n *ast.LiteralNode) ast.Node {
	text := strings.TrimRight(n.Value.Value, "\n")
	if strings.Contains(text, "\n") {
		return n
	}
	return ast.String(token.DoubleQuote(text, "", n.Start.Position))
}
