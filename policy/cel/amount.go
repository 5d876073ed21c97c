package cel

import (
	"regexp"

	"cel.dev/cel-go/common/types"
	"cel.dev/cel-go/common/types/ref"

	"countersign/policy/urlpath"
)

const errAmount = inputError("the amount is negative or not a plain number")

// amountForm matches a decimal number that is not negative and that every server reads in the same way.
var amountForm = regexp.MustCompile(`^(0|[1-9][0-9]{0,23})(\.[0-9]{1,24})?$`)

// IsAmount reports whether a text is an amount of a budget, such as 5000 or 19.99.
func IsAmount(text string) bool { return amountForm.MatchString(text) }

// Sum is the compiled expression of a budget. It is safe for concurrent use.
type Sum struct {
	*Condition
	// text is set if the expression is always a string, as form.amount is. A string in a JSON body is not an amount.
	text bool
}

// CompileSum compiles the expression of a budget, or returns its faults.
func CompileSum(text string) (*Sum, []Fault) {
	c, faults := compile(conditions, text, false, exactConversions, exactDivision)
	if c == nil {
		return nil, faults
	}
	switch kind := c.tree.GetType(c.tree.Expr().ID()).Kind(); kind { //nolint:exhaustive // all others are faults
	case types.IntKind, types.UintKind, types.DoubleKind, types.DynKind, types.StringKind:
		return &Sum{Condition: c, text: kind == types.StringKind}, nil
	}
	return nil, []Fault{{Line: 1, Message: "the expression must give a number", Hint: "write a field such as body.amount or form.amount"}}
}

// Amount evaluates the expression to a decimal number that is not negative. Show the error only through
// [Condition.SplitError].
func (s *Sum) Amount(in *Input, route *urlpath.Template, path []string) (string, error) {
	defer in.exactly()()
	out, err := s.run(in, route, path)
	if err != nil {
		return "", err
	}
	return amountOf(out, s.text)
}

// amountOf returns a value as a decimal number that is not negative. text says whether a string may hold it.
func amountOf(v ref.Val, text bool) (string, error) {
	if !isNumber(v) && (!text || v.Type() != types.StringType) {
		return "", errAmount
	}
	amount, err := scalarText(v)
	if err == nil && !IsAmount(amount) {
		return "", errAmount
	}
	return amount, err
}
