package cel

import (
	"fmt"
	"math"
	"math/big"

	"cel.dev/cel-go/cel"
	"cel.dev/cel-go/common/operators"
	"cel.dev/cel-go/common/types"
	"cel.dev/cel-go/common/types/ref"
	"cel.dev/cel-go/common/types/traits"
)

const (
	// maxExactInteger is the magnitude from which a double cannot hold every integer.
	maxExactInteger = 1 << 53
	// decimalCost is the cost of one operation on decimals.
	decimalCost = 100
)

// operation is one of + - * /.
type operation struct {
	// standard is the library's implementation, used unless a double is involved.
	standard func(a, b ref.Val) ref.Val
	exact    func(z, a, b *big.Rat) *big.Rat
	divides  bool
}

var arithmetic = map[string]*operation{
	operators.Add:      {standard: viaTrait(traits.Adder.Add), exact: (*big.Rat).Add},
	operators.Subtract: {standard: viaTrait(traits.Subtractor.Subtract), exact: (*big.Rat).Sub},
	operators.Multiply: {standard: viaTrait(traits.Multiplier.Multiply), exact: (*big.Rat).Mul},
	operators.Divide:   {standard: viaTrait(traits.Divider.Divide), exact: (*big.Rat).Quo, divides: true},
}

func viaTrait[T any](method func(T, ref.Val) ref.Val) func(a, b ref.Val) ref.Val {
	return func(a, b ref.Val) ref.Val {
		if receiver, ok := a.(T); ok {
			return method(receiver, b)
		}
		return types.MaybeNoSuchOverloadErr(a)
	}
}

// mixedArithmetic lets the type checker accept an int and a double in one operation.
// [strictOperators] supplies the implementation.
func mixedArithmetic() cel.EnvOption {
	return func(env *cel.Env) (*cel.Env, error) {
		for function := range arithmetic {
			var err error
			env, err = cel.Function(function,
				cel.Overload(function+"int_double", []*cel.Type{cel.IntType, cel.DoubleType}, cel.DoubleType),
				cel.Overload(function+"double_int", []*cel.Type{cel.DoubleType, cel.IntType}, cel.DoubleType),
			)(env)
			if err != nil {
				return nil, err
			}
		}
		return env, nil
	}
}

// isDecimal reports whether both values are numbers and at least one is a double.
func isDecimal(a, b ref.Val) bool {
	return isNumber(a) && isNumber(b) && (a.Type() == types.DoubleType || b.Type() == types.DoubleType)
}

// apply computes with the decimal values of doubles and rounds once, so 19.99 * 100 is 1999 and
// not 1998.9999999999998. It fails when rounding would change the integer part of a large
// result, or turn a result into 0 or infinity.
func (op *operation) apply(a, b ref.Val) ref.Val {
	if !isDecimal(a, b) {
		return op.standard(a, b)
	}
	x, y := decimal(a), decimal(b)
	switch {
	case x == nil || y == nil:
		return types.WrapErr(errNumberRange)
	case op.divides && y.Sign() == 0:
		return types.WrapErr(errDivision)
	}
	exact := op.exact(x, x, y)
	rounded, _ := exact.Float64()
	if rounded == 0 || math.Abs(rounded) >= maxExactInteger {
		if kept := decimal(types.Double(rounded)); kept == nil || kept.Cmp(exact) != 0 {
			return types.WrapErr(errNumberRange)
		}
	}
	return types.Double(rounded)
}

// decimal returns the shortest decimal that denotes a number, or nil for infinity and NaN.
func decimal(number ref.Val) *big.Rat {
	out, _ := new(big.Rat).SetString(fmt.Sprint(number.Value()))
	return out
}
