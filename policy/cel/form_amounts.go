package cel

import (
	"slices"
	"strings"

	celast "cel.dev/cel-go/common/ast"
	"cel.dev/cel-go/common/operators"
	"cel.dev/cel-go/common/types"
)

// This file finds out what expressions do with a form's amounts.

// nodes lists the parts of the expression for which wanted is true.
func (c *Condition) nodes(wanted func(celast.NavigableExpr) bool) []celast.NavigableExpr {
	return celast.MatchDescendants(celast.NavigateAST(c.tree), wanted)
}

// reads lists the parts of a form's expression that may give the value of a field. A has() gives none.
func (e *Expression) reads(field string) (out []celast.NavigableExpr) {
	for _, all := range e.nodes(func(n celast.NavigableExpr) bool { return n.Kind() == celast.IdentKind && n.AsIdent() == "fields" }) {
		parent, ok := all.Parent()
		if !ok {
			return []celast.NavigableExpr{all}
		}
		path := fieldPath(parent)
		tests := parent.Kind() == celast.SelectKind && parent.AsSelect().IsTestOnly()
		if !tests && (path == nil || path[1] == field) {
			out = append(out, parent)
		}
	}
	return out
}

// Computes reports whether a form's expression may use the value of a field, and is more than that field alone.
func (e *Expression) Computes(field string) bool {
	_, only := e.FormFields()
	return len(e.reads(field)) > 0 && (!only || len(fieldPath(e.tree.Expr())) > 2)
}

// within reports whether a field is in a part of the expression for which wanted is true.
func (e *Expression) within(field string, wanted func(celast.NavigableExpr) bool) bool {
	return slices.ContainsFunc(e.reads(field), func(n celast.NavigableExpr) bool {
		for inside := true; inside; n, inside = n.Parent() {
			if wanted(n) {
				return true
			}
		}
		return false
	})
}

// MakesFloat reports whether a form's expression turns the value of a field into a float.
func (e *Expression) MakesFloat(field string) bool {
	return e.within(field, func(n celast.NavigableExpr) bool { return e.isDecimal(n) })
}

// MakesSentence reports whether a form's expression joins the value of a field with other text.
func (e *Expression) MakesSentence(field string) bool {
	return e.within(field, func(n celast.NavigableExpr) bool {
		return n.AsCall().FunctionName() == operators.Add && n.Type().IsExactType(types.StringType)
	})
}

// MoneyCall is a call of money() or money_major() on a value of the request.
type MoneyCall struct {
	// Amount is that value, such as "body.amount".
	Amount string
	// Currency is the code if it is written out. CurrencyFrom is the value of the request that has it. Either may be "".
	Currency, CurrencyFrom string
	// Major is set for money_major().
	Major bool
	// Places is the third argument of money(), or -1 if it has none.
	Places int
}

// MoneyCalls lists the calls that a summary's expression always makes. It leaves out those whose places are computed.
func (e *Expression) MoneyCalls() (out []MoneyCall) {
	if len(e.nodes(celast.FunctionMatcher(operators.Conditional))) > 0 {
		return nil
	}
	for _, n := range e.nodes(func(n celast.NavigableExpr) bool { return isMoneyCall(n.AsCall()) }) {
		args := n.AsCall().Args()
		amount := args[0]
		if conversion := amount.AsCall(); slices.Contains([]string{"int", "double", "string"}, conversion.FunctionName()) {
			amount = conversion.Args()[0]
		}
		call := MoneyCall{
			Amount: strings.Join(fieldPath(amount), "."), CurrencyFrom: strings.Join(fieldPath(args[1]), "."),
			Major: n.AsCall().FunctionName() == "money_major", Places: -1,
		}
		call.Currency, _ = literalText(args[1])
		if len(args) > 2 {
			places, literal := args[2].AsLiteral().(types.Int)
			if !literal {
				continue
			}
			call.Places = int(places)
		}
		out = append(out, call)
	}
	return out
}
