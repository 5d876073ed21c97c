package cel

import (
	"slices"
	"strings"
	"unicode"

	celast "cel.dev/cel-go/common/ast"
	"cel.dev/cel-go/common/operators"
	"cel.dev/cel-go/common/types"
	"golang.org/x/text/unicode/norm"

	"countersign/internal/call/unique"
	"countersign/policy/urlpath"
)

const (
	errNoIdentifier    = inputError("the value is neither a text nor a whole number")
	errEmptyIdentifier = inputError("the value is missing or empty")
)

// CompileIdentifier compiles an expression of unique.by, or returns its faults.
func CompileIdentifier(text string) (*Expression, []Fault) {
	e, faults := compileExpression(summaries, text, exactConversions, exactDivision)
	if e == nil {
		return nil, faults
	}
	kinds := []types.Kind{types.DynKind, types.StringKind, types.IntKind, types.UintKind, types.DoubleKind}
	switch {
	case e.UsesPreview():
		return nil, []Fault{{Line: 1, Message: "unique is checked at the submit, so it cannot read the preview"}}
	case !slices.Contains(kinds, e.tree.GetType(e.tree.Expr().ID()).Kind()):
		return nil, []Fault{{Line: 1, Message: "the expression must give a text or a whole number", Hint: "write a field such as body.invoice"}}
	}
	e.Doubts = nil // a division with a remainder refuses the call
	return e, nil
}

// Identifier evaluates the expression to a text without surrounding spaces, or to the digits of a whole number. If decimals
// is set, any other number gives its [unique.Amount].
func (e *Expression) Identifier(in *Input, route *urlpath.Template, path []string, decimals bool) (string, error) {
	in.wholeNumbers = true
	defer func() { in.wholeNumbers = false }()
	out, err := e.result(in, route, path)
	switch {
	case e.Absent(err), err == nil && isNull(out):
		return "", errEmptyIdentifier
	case err != nil:
		return "", err
	case !isNumber(out) && out.Type() != types.StringType:
		return "", errNoIdentifier
	}
	text, err := scalarText(out)
	switch text = asSeen(text); {
	case err != nil:
		return "", err
	case isNumber(out) && decimals:
		return unique.Amount(text), nil
	case isNumber(out) && strings.Contains(text, "."):
		return "", errNoIdentifier
	case strings.TrimSpace(unique.Normalize(text)) == "":
		return "", errEmptyIdentifier
	}
	return text, nil
}

// NormalizedIdentifier is [Expression.Identifier] for the call with each of its texts normalized. A function such as
// upperAscii() then gives one result for all the encodings of a text.
func (e *Expression) NormalizedIdentifier(in *Input, route *urlpath.Template, path []string, decimals bool) (string, error) {
	segments := make([]string, len(path))
	for i, segment := range path {
		segments[i] = unique.Normalize(segment)
	}
	normalized := in.withCall(in.Call, in.Reading())
	normalized.normalTexts = true
	return e.Identifier(normalized, route, segments, decimals)
}

// asSeen is the spelling that 0.10.0 hashed. It must never change; see [unique.Normalize] for today's.
func asSeen(text string) string {
	visible := strings.FieldsFunc(text, func(r rune) bool { return unicode.Is(unicode.Cf, r) })
	return norm.NFC.String(strings.TrimSpace(strings.Join(visible, "")))
}

// IndexedLists returns the lists of the call from which the expression takes an item by its number, such as "body.items".
func (e *Expression) IndexedLists() (lists []string) {
	celast.PreOrderVisit(e.tree.Expr(), celast.NewExprVisitor(func(x celast.Expr) {
		call := x.AsCall()
		if call.FunctionName() != operators.Index || call.Args()[1].Kind() != celast.LiteralKind {
			return
		}
		if list := fieldPath(call.Args()[0]); list != nil && call.Args()[1].AsLiteral().Type() == types.IntType {
			lists = append(lists, strings.Join(list, "."))
		}
	}))
	return lists
}
