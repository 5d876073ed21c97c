package cel

import (
	"encoding/json"
	"slices"
	"strings"
	"sync"
	"time"

	"cel.dev/cel-go/cel"
	"cel.dev/cel-go/common/types"
	"cel.dev/cel-go/common/types/ref"
	"cel.dev/cel-go/common/types/traits"
)

const errNoJSON = inputError("JSON has no such value")

// formEnv returns the environment of a form's call.
var formEnv = sync.OnceValues(func() (*cel.Env, error) {
	return newEnv(
		cel.Variable("fields", cel.MapType(cel.StringType, cel.DynType)),
		cel.Variable("requester", cel.MapType(cel.StringType, cel.StringType)),
	)
})

// CompileForm compiles an expression in a form's call, or returns its faults.
func CompileForm(text string) (*Expression, []Fault) {
	c, faults := compile(formEnv, text, false, exactConversions)
	for i, f := range faults {
		faults[i].Message = asExpression.Replace(f.Message)
		if strings.HasPrefix(f.Message, "unknown name") {
			faults[i].Hint = "a form can read fields.NAME, requester.name and requester.email"
		}
	}
	if c == nil {
		return nil, faults
	}
	doubts := c.wholeDivisions()
	for i := range doubts {
		doubts[i].Message = "this division drops the remainder, so 5050 / 100 is sent as 50"
		doubts[i].Hint = "for money, give the field unit: major; otherwise divide by a decimal such as 100.0"
	}
	return &Expression{Condition: c, Doubts: doubts, field: fieldPath(c.tree.Expr()) != nil}, nil
}

// FormFields lists the fields of a form that the expression reads. only is true if it is nothing but one such field.
func (e *Expression) FormFields() (names []string, only bool) {
	for _, path := range e.Fields {
		if name, ok := strings.CutPrefix(path, "fields."); ok && !slices.Contains(names, name) {
			names = append(names, name)
		}
	}
	return names, e.field && len(names) == 1
}

// EvalForm evaluates an expression from [CompileForm]. The result is nil, a string, a bool, a [json.Number], or a list or
// a map of those. Show the error only through [Expression.Explain].
func (e *Expression) EvalForm(fields map[string]any, requester map[string]string) (any, error) {
	out, _, err := e.program.Eval(map[string]any{"fields": fields, "requester": requester})
	if err != nil {
		return nil, err
	}
	return jsonValue(out)
}

func jsonValue(v ref.Val) (out any, err error) {
	switch v := v.(type) {
	case types.String, types.Bool:
		return v.Value(), nil
	case types.Null:
		return out, nil
	case types.Timestamp:
		return v.UTC().Format(time.RFC3339Nano), nil
	case types.Int, types.Uint, types.Double:
		text, err := scalarText(v)
		return json.Number(text), err
	case traits.Mapper:
		members := make(map[string]any)
		for keys := v.Iterator(); err == nil && keys.HasNext() == types.True; {
			key, isText := keys.Next().(types.String)
			if !isText {
				return nil, errNoJSON
			}
			members[string(key)], err = jsonValue(v.Get(key))
		}
		return members, err
	case traits.Lister:
		items := []any{}
		for all := v.Iterator(); err == nil && all.HasNext() == types.True; {
			out, err = jsonValue(all.Next())
			items = append(items, out)
		}
		return items, err
	}
	return nil, errNoJSON
}

// DecimalPlaces returns the digits of a currency's minor unit, as ISO 4217 or as Stripe counts them.
func DecimalPlaces(currency string, stripe bool) int {
	if stripe {
		return int(stripeDecimalPlaces(currency))
	}
	return int(decimalPlaces(currency))
}
