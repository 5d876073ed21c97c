package cel

import (
	"slices"

	"cel.dev/cel-go/common/cost"
	"cel.dev/cel-go/common/operators"
	"cel.dev/cel-go/common/overloads"
	"cel.dev/cel-go/common/types"
	"cel.dev/cel-go/common/types/ref"
)

// scanning lists functions whose work grows with string length but which the library prices as constant.
var scanning = map[string]bool{
	operators.Less: true, operators.LessEquals: true, operators.Greater: true, operators.GreaterEquals: true,
	overloads.Size: true, overloads.StartsWith: true, overloads.TypeConvertBytes: true, overloads.TypeConvertString: true,
	overloads.TypeConvertBool: true, overloads.TypeConvertDouble: true, overloads.TypeConvertDuration: true, overloads.TypeConvertDyn: true,
	overloads.TypeConvertInt: true, overloads.TypeConvertTimestamp: true, overloads.TypeConvertType: true, overloads.TypeConvertUint: true,
}

// CallCost returns the runtime cost of the calls that the library underprices, or nil.
func (p costModel) CallCost(function, _ string, args []ref.Val, _ ref.Val) *uint64 {
	n := uint64(timeZoneCost)
	switch {
	case function == overloads.Matches && len(args) == 2:
		n = p.costOfMatch(args[0], args[1])
	case isComparison(function) && len(args) == 2:
		var c comparison
		c.apply(function, args[0], args[1])
		n = 1 + c.cost
	case arithmetic[function] != nil && len(args) == 2 && isDecimal(args[0], args[1]):
		n = decimalCost
	case scanning[function]:
		n = 1
		for _, arg := range args {
			n += length(arg)
		}
	case len(args) != 2 || !zoneFunctions[function]:
		return nil
	}
	return &n
}

// length is the cost of scanning a string or bytes value. It is 0 for other values.
func length(v ref.Val) uint64 {
	switch v := v.(type) {
	case types.String:
		return uint64(len(v)) / 10
	case types.Bytes:
		return uint64(len(v)) / 10
	}
	return 0
}

// costModel estimates and counts what conditions cost.
type costModel struct {
	// patterns holds the compiled size of each regular expression.
	patterns map[ref.Val]uint64
}

// timeZoneCost is the cost of converting a time to another zone, which reads a file.
const timeZoneCost = 200

// EstimateCallCost estimates time zone conversions and arithmetic.
func (costModel) EstimateCallCost(function, _ string, _ *cost.AstNode, args []cost.AstNode) *cost.CallEstimate {
	// body.a + 1 has the type dyn. Without a size it would be estimated like a string, as would sums with it.
	if arithmetic[function] != nil && (function != operators.Add || slices.ContainsFunc(args, isScalar)) {
		return &cost.CallEstimate{CostEstimate: cost.FixedCostEstimate(1), ResultSize: &cost.SizeEstimate{Min: 1, Max: 1}}
	}
	if len(args) == 1 && zoneFunctions[function] {
		return &cost.CallEstimate{CostEstimate: cost.FixedCostEstimate(timeZoneCost)}
	}
	return nil
}

// isScalar reports whether a node is an int or the result of arithmetic.
func isScalar(node cost.AstNode) bool {
	kind, size := node.Type().Kind(), node.ComputedSize()
	return kind == types.IntKind || kind == types.DynKind && size != nil && size.Max == 1
}

// EstimateSize assumes typicalSize for the strings and lists of a call.
func (costModel) EstimateSize(node cost.AstNode) *cost.SizeEstimate {
	if node.ComputedSize() != nil {
		return nil
	}
	return &cost.SizeEstimate{Min: 0, Max: typicalSize}
}
