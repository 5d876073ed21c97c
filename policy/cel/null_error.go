package cel

import (
	"errors"
	"slices"

	"cel.dev/cel-go/cel"
	celast "cel.dev/cel-go/common/ast"
	"cel.dev/cel-go/common/operators"
	"cel.dev/cel-go/interpreter"

	"countersign/policy/phrase"
)

// maxNulls bounds the null fields that one evaluation remembers.
const maxNulls = 32

// nullError says that a condition computes with a field that is null. field quotes the condition, never the call.
type nullError struct{ field string }

func (nullError) Error() string { return "it is null, and the condition needs a value" }

// blameNull returns a [nullError] in place of the library's type error, which names no field. nulls are the names of the
// null fields that the evaluation has read.
func (c *Condition) blameNull(err error, nulls []string) error {
	var input inputError
	var cancelled interpreter.EvalCancelledError
	if len(nulls) == 0 || errors.As(err, &input) || errors.As(err, &cancelled) {
		return err
	}
	var used, compared []string
	note := func(list *[]string, operands ...celast.Expr) {
		for _, e := range operands {
			if field := fieldPath(e); len(field) > 1 && slices.Contains(nulls, field[len(field)-1]) {
				text, _ := cel.ExprToString(e, c.tree.SourceInfo()) // a field can always be written
				*list = append(*list, text)
			}
		}
	}
	celast.PreOrderVisit(c.tree.Expr(), celast.NewExprVisitor(func(e celast.Expr) {
		switch call := e.AsCall(); {
		case e.Kind() == celast.ComprehensionKind:
			note(&used, e.AsComprehension().IterRange())
		case e.Kind() != celast.CallKind:
		case call.FunctionName() == operators.In:
			note(&used, call.Args()[1])
		case isComparison(call.FunctionName()):
			note(&compared, call.Args()...)
		case call.IsMemberFunction():
			note(&used, append([]celast.Expr{call.Target()}, call.Args()...)...)
		default:
			note(&used, call.Args()...)
		}
	}))
	for _, field := range used {
		if !slices.Contains(compared, field) { // the condition may have tested the others for null
			return nullError{phrase.Shorten(field)}
		}
	}
	return err
}
