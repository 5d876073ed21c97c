package cel

import (
	"errors"
	"slices"
	"strconv"
	"strings"
	"sync"

	"cel.dev/cel-go/cel"
	celast "cel.dev/cel-go/common/ast"
	"cel.dev/cel-go/common/operators"
	"cel.dev/cel-go/common/types"
	"cel.dev/cel-go/common/types/ref"
	"cel.dev/cel-go/interpreter"

	"countersign/policy/urlpath"
)

// Expression is a compiled expression of a summary. It is safe for concurrent use.
type Expression struct {
	*Condition
	// Doubts are the likely mistakes in the expression.
	Doubts []Fault
	// OfResponse is set if an expression from [CompileScalar] reads the response.
	OfResponse bool
	// field is set if the expression only names a field. money is set if its result always comes from money().
	field, money bool
	// stripe returns the same expression with Stripe's minor units. It is compiled on first use.
	stripe func() *Condition
}

// Value is the result of an [Expression].
type Value struct {
	Text string
	// Whole is false if Text was cut, or is a list or an object.
	Whole bool
	// Number is the decimal value of a number or of money, and otherwise "". Currency is set for money.
	Number, Currency string
	// Shows lists the values of the call that Text shows unchanged or only reformatted, such as ["body", "customer"].
	Shows [][]string
}

// summaries has the environment of summaries: that of conditions, and the formatting functions. A function cannot
// see the call, so Stripe's money() has an environment of its own.
var summaries = withFormats(conditions, cel.Variable("preview", cel.DynType))

// formatEnvs are two environments that differ only in the minor units of money().
type formatEnvs struct{ iso, stripe func() (*cel.Env, error) }

// withFormats adds the formatting functions and some variables to an environment.
func withFormats(base func() (*cel.Env, error), variables ...cel.EnvOption) formatEnvs {
	extend := func(places func(currency string) int64) func() (*cel.Env, error) {
		return sync.OnceValues(func() (*cel.Env, error) {
			env, err := base()
			if err != nil {
				return nil, err
			}
			return env.Extend(append(formatFunctions(places), variables...)...)
		})
	}
	return formatEnvs{iso: extend(decimalPlaces), stripe: extend(stripeDecimalPlaces)}
}

// asExpression rewords a message about a condition.
var asExpression = strings.NewReplacer("a condition", "an expression", "condition", "expression")

// CompileExpression compiles an expression of a summary, or returns its faults.
func CompileExpression(text string) (*Expression, []Fault) {
	return compileExpression(summaries, text, exactConversions)
}

func compileExpression(envs formatEnvs, text string, checks ...interpreter.InterpretableDecoratorV2) (*Expression, []Fault) {
	c, faults := compile(envs.iso, text, false, checks...)
	if c != nil {
		faults = c.checkCurrencies()
	}
	for i := range faults {
		faults[i].Message = asExpression.Replace(faults[i].Message)
		for name, example := range examples {
			if strings.Contains(faults[i].Message, "overload for '"+name+"'") {
				faults[i].Hint = "write " + example
			}
		}
	}
	if len(faults) > 0 {
		return nil, faults
	}
	root := c.tree.Expr()
	stripe := sync.OnceValue(func() *Condition {
		again, _ := compile(envs.stripe, text, false, checks...) // the declarations are the same, so it has no faults
		return again
	})
	return &Expression{Condition: c, Doubts: c.wholeDivisions(), field: fieldPath(root) != nil, money: isMoney(root), stripe: stripe}, nil
}

// Format evaluates the expression, and returns its result as text of at most limit characters. Show the error only
// through [Expression.Explain].
func (e *Expression) Format(in *Input, route *urlpath.Template, path []string, limit int) (Value, error) {
	out, err := e.result(in, route, path)
	if err != nil {
		return Value{}, err
	}
	v, err := formatValue(out, limit)
	if amount, currency, ok := strings.Cut(v.Text, " "); e.money && ok && v.Whole {
		v.Number, v.Currency = strings.ReplaceAll(amount, ",", ""), currency
	}
	if v.Whole {
		v.Shows = shownFields(e.tree.Expr(), strings.Contains(v.Number, "."))
	}
	return v, err
}

func (e *Expression) result(in *Input, route *urlpath.Template, path []string) (ref.Val, error) {
	defer in.exactly()()
	if in.Operation.StripeUnits {
		return e.stripe().run(in, route, path)
	}
	return e.run(in, route, path)
}

// Absent reports whether an error only means that the call lacks the field which the expression names.
func (e *Expression) Absent(err error) bool { return e.field && errors.Is(err, errNoField) }

// Explain describes an error of [Expression.Format] without quoting the call.
func (e *Expression) Explain(err error) string { return asExpression.Replace(e.Describe(err)) }

// fieldPath returns the steps of an expression such as body.items[0]["sku"], or nil for any other expression.
func fieldPath(e celast.Expr) []string {
	var operand celast.Expr
	var step string
	switch call := e.AsCall(); {
	case e.Kind() == celast.IdentKind:
		return []string{e.AsIdent()}
	case e.Kind() == celast.SelectKind && !e.AsSelect().IsTestOnly():
		operand, step = e.AsSelect().Operand(), e.AsSelect().FieldName()
	case call.FunctionName() == operators.Index && call.Args()[1].Kind() == celast.LiteralKind:
		switch key := call.Args()[1].AsLiteral().(type) {
		case types.String:
			operand, step = call.Args()[0], string(key)
		case types.Int:
			operand, step = call.Args()[0], strconv.FormatInt(int64(key), 10)
		}
	}
	if operand == nil {
		return nil
	}
	if parent := fieldPath(operand); parent != nil {
		return append(parent, step)
	}
	return nil
}

// shownFields returns the fields whose values can be read from an expression's result. That is so for a field itself,
// and for the arguments of money(), money_major() and date(). Any other function may lose information. If money() has
// moved the decimal point, its amount does not count: approvers must also see the number that is sent.
func shownFields(e celast.Expr, hasDecimals bool) (out [][]string) {
	args := []celast.Expr{e}
	switch call := e.AsCall(); {
	case call.FunctionName() == "money" && hasDecimals:
		args = call.Args()[1:2]
	case isMoneyCall(call), call.FunctionName() == "date":
		args = call.Args()
	}
	for _, arg := range args {
		if path := fieldPath(arg); len(path) > 1 {
			if path[0] == "args" { // a tool's arguments are the body
				path[0] = "body"
			}
			out = append(out, path)
		}
	}
	return out
}

func isMoney(e celast.Expr) bool {
	call := e.AsCall()
	if call.FunctionName() == operators.Conditional {
		return isMoney(call.Args()[1]) && isMoney(call.Args()[2])
	}
	return isMoneyCall(call)
}

func isMoneyCall(call celast.CallExpr) bool {
	return call.FunctionName() == "money" || call.FunctionName() == "money_major"
}

// wholeDivisions reports each division that drops the remainder if the call has a whole number.
func (c *Condition) wholeDivisions() []Fault {
	ch := checker{Condition: c}
	celast.PreOrderVisit(c.tree.Expr(), celast.NewExprVisitor(func(e celast.Expr) {
		if call := e.AsCall(); call.FunctionName() == operators.Divide && !slices.ContainsFunc(call.Args(), c.isDecimal) {
			ch.fault(e, "divide by a decimal such as 100.0, or write "+examples["money"], "this division drops the remainder, so 5050 / 100 is shown as 50")
		}
	}))
	return ch.faults
}

// isDecimal reports whether a number is a double for every call. Arithmetic with one double gives a double.
func (c *Condition) isDecimal(e celast.Expr) bool {
	call := e.AsCall()
	return c.tree.GetType(e.ID()).IsExactType(types.DoubleType) || arithmetic[call.FunctionName()] != nil && slices.ContainsFunc(call.Args(), c.isDecimal)
}
