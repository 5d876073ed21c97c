package cel

import (
	"math"
	"math/big"
	"regexp"

	"cel.dev/cel-go/common/operators"
	"cel.dev/cel-go/common/overloads"
	"cel.dev/cel-go/common/types"
	"cel.dev/cel-go/common/types/ref"
	"cel.dev/cel-go/interpreter"
)

const (
	errLossy     = inputError("a number does not survive its conversion, as in int(0.99) or int(\"010\")")
	errRemainder = inputError("a division of whole numbers drops a remainder; divide by a decimal such as 100.0")
)

var numberTypes = map[string]ref.Type{
	overloads.TypeConvertInt: types.IntType, overloads.TypeConvertUint: types.UintType, overloads.TypeConvertDouble: types.DoubleType,
}

// plainNumber matches a decimal number that every server reads in the same way. Some read a leading zero as octal.
var plainNumber = regexp.MustCompile(`^-?(0|[1-9][0-9]{0,39})(\.[0-9]{1,40})?$`)

// exactly makes it an error to read a number that a double would round, until the returned function is called.
func (in *Input) exactly() (restore func()) {
	before := in.ExactNumbers
	in.ExactNumbers = true
	return func() { in.ExactNumbers = before }
}

// exactConversions makes int(), uint() and double() fail if the result is not the number that they were given. A budget
// would otherwise count 0.99 as 0, and a title would show it so.
func exactConversions(step interpreter.InterpretableV2) (interpreter.InterpretableV2, error) {
	call, ok := step.(interpreter.InterpretableCall)
	if !ok || len(call.Args()) != 1 || numberTypes[call.Function()] == nil {
		return step, nil
	}
	to := numberTypes[call.Function()]
	return interpreter.NewCall(call.ID(), call.Function(), call.OverloadID(), call.Args(), func(args ...ref.Val) ref.Val {
		out := args[0].ConvertToType(to)
		if isNumber(out) && !survives(args[0], out) {
			return types.WrapErr(errLossy)
		}
		return out
	}), nil
}

// survives reports whether a number or its text has the same value after a conversion. Other values, such as times,
// always survive.
func survives(before, after ref.Val) bool {
	var exact *big.Rat
	switch v := before.(type) {
	case types.String:
		if plainNumber.MatchString(string(v)) {
			exact, _ = new(big.Rat).SetString(string(v))
		}
	case types.Double:
		if math.Abs(float64(v)) < maxExactInteger { // beyond that, the digits might not be the ones that were sent
			exact = decimal(v)
		}
	case types.Int, types.Uint:
		exact = decimal(v)
	default:
		return true
	}
	result := decimal(after)
	return exact != nil && result != nil && exact.Cmp(result) == 0
}

// exactDivision makes a division of integers fail if it has a remainder. A budget would otherwise count 99 / 100 as 0.
func exactDivision(step interpreter.InterpretableV2) (interpreter.InterpretableV2, error) {
	call, ok := step.(interpreter.InterpretableCall)
	if !ok || call.Function() != operators.Divide {
		return step, nil
	}
	return interpreter.NewCall(call.ID(), call.Function(), call.OverloadID(), call.Args(), func(args ...ref.Val) ref.Val {
		out := arithmetic[operators.Divide].apply(args[0], args[1])
		if isNumber(out) && !isDecimal(args[0], args[1]) && arithmetic[operators.Multiply].apply(out, args[1]) != args[0] {
			return types.WrapErr(errRemainder)
		}
		return out
	}), nil
}
