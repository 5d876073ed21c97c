package cel

import (
	"slices"

	"cel.dev/cel-go/common/types"

	"countersign/policy/internal/urlpath"
)

// CompileScalar compiles an expression of a report, or returns its faults.
func CompileScalar(text string) (*Expression, []Fault) {
	e, faults := compileExpression(summaries, text, exactConversions, exactDivision)
	if e == nil {
		return nil, faults
	}
	switch kind := e.tree.GetType(e.tree.Expr().ID()).Kind(); {
	case e.UsesPreview():
		return nil, []Fault{{Line: 1, Message: "a report is made at the submit, so it cannot read the preview"}}
	case kind == types.ListKind, kind == types.MapKind:
		return nil, []Fault{{Line: 1, Message: "the expression must give a text, a number, true or false", Hint: "write a field such as body.amount"}}
	}
	for i := range e.Doubts {
		e.Doubts[i].Message = "a division of whole numbers gives null if it has a remainder"
	}
	return e, nil
}

// Scalar evaluates the expression to a bool or a string. A number becomes its exact decimal string. Scalar returns nil if
// the expression fails or gives any other value, and for a parameter or header that is absent.
func (e *Expression) Scalar(q *Input, route *urlpath.Template, path []string) any {
	q.numberTexts = e.field
	defer func() { q.numberTexts = false }()
	out, err := e.result(q, route, path)
	if err != nil || isNull(out) {
		return nil
	}
	if b, ok := out.(types.Bool); ok {
		return bool(b)
	}
	text, err := scalarText(out)
	absent := text == "" && e.field && slices.Contains([]string{"query", "form", "headers"}, fieldPath(e.tree.Expr())[0])
	if err != nil || absent {
		return nil
	}
	return text
}
