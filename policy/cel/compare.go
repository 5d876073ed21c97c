package cel

import (
	"cel.dev/cel-go/common/operators"
	"cel.dev/cel-go/common/types"
	"cel.dev/cel-go/common/types/ref"
	"cel.dev/cel-go/common/types/traits"
	"cel.dev/cel-go/interpreter"
)

// strictOperators replaces the library's ==, != and in, and its arithmetic. In standard CEL
// "true" == true is false, so a guard would miss a value that the upstream coerces.
func strictOperators(step interpreter.InterpretableV2) (interpreter.InterpretableV2, error) {
	call, ok := step.(interpreter.InterpretableCall)
	if !ok || len(call.Args()) != 2 {
		return step, nil
	}
	function := call.Function()
	var impl func(args ...ref.Val) ref.Val
	switch op := arithmetic[function]; {
	case op != nil:
		impl = func(args ...ref.Val) ref.Val { return op.apply(args[0], args[1]) }
	case isComparison(function):
		impl = func(args ...ref.Val) ref.Val { return new(comparison).apply(function, args[0], args[1]) }
	default:
		return step, nil
	}
	return interpreter.NewCall(call.ID(), function, call.OverloadID(), call.Args(), impl), nil
}

func isComparison(function string) bool {
	return function == operators.Equals || function == operators.NotEquals || function == operators.In || function == operators.OldIn
}

// comparison evaluates one ==, != or in, and counts its cost. Values of different JSON types are
// an error at any depth, except that anything may be compared with null.
type comparison struct{ cost uint64 }

func (c *comparison) apply(function string, a, b ref.Val) ref.Val {
	if function == operators.In || function == operators.OldIn {
		return c.contains(b, a)
	}
	result := c.equal(a, b)
	if same, ok := result.(types.Bool); ok && function == operators.NotEquals {
		return !same
	}
	return result
}

func (c *comparison) equal(a, b ref.Val) ref.Val {
	switch {
	case types.IsError(a):
		return a
	case types.IsError(b):
		return b
	case isNull(a) || isNull(b):
		return types.Bool(isNull(a) && isNull(b))
	case isNumber(a) && isNumber(b):
		return a.Equal(b)
	case a.Type() != b.Type():
		return types.WrapErr(errMixedTypes)
	}
	if x, y, ok := both[traits.Lister](a, b); ok {
		return c.equalLists(x, y)
	}
	if x, y, ok := both[celMap](a, b); ok {
		return c.equalMaps(x, y)
	}
	c.cost += min(length(a), length(b))
	return a.Equal(b)
}

// equalLists continues after a difference, so that an error does not depend on the order of elements.
func (c *comparison) equalLists(a, b traits.Lister) ref.Val {
	if a.Size() != b.Size() {
		return types.False
	}
	same := types.True
	for x, y := a.Iterator(), b.Iterator(); x.HasNext() == types.True; {
		if !c.spend(1) {
			return types.WrapErr(errTooCostly)
		}
		result := c.equal(x.Next(), y.Next())
		if types.IsError(result) {
			return result
		}
		same = same && result == types.True
	}
	return same
}

// equalMaps looks up the smaller map's keys even when the sizes differ, because the larger map's
// extra keys may only be other spellings of them.
func (c *comparison) equalMaps(a, b celMap) ref.Val {
	sizeA, sizeB, ok := both[types.Int](a.Size(), b.Size())
	if !ok {
		return c.equal(a.Size(), b.Size()) // returns the error
	}
	if _, fromCall := a.(*lookup); sizeA > sizeB || sizeA == sizeB && fromCall {
		a, b = b, a // only a lookup notices another spelling of a key
	}
	same := types.Bool(sizeA == sizeB)
	for keys := a.Iterator(); keys.HasNext() == types.True; {
		key := keys.Next()
		if !c.spend(1 + length(key)) {
			return types.WrapErr(errTooCostly)
		}
		result := c.contains(b, key)
		if result == types.True {
			result = c.equal(a.Get(key), b.Get(key))
		}
		if types.IsError(result) {
			return result
		}
		same = same && result == types.True
	}
	return same
}

// contains searches the elements of a list or the keys of a map. Like x == a || x == b, it is
// true when one is equal, and otherwise fails when one cannot be compared.
func (c *comparison) contains(container, item ref.Val) ref.Val {
	if m, ok := container.(*lookup); ok {
		if isNull(item) {
			return types.False
		}
		c.cost += length(item)
		return m.Contains(item)
	}
	iterable, ok := container.(traits.Iterable)
	if !ok {
		return types.MaybeNoSuchOverloadErr(container)
	}
	var out ref.Val = types.False
	for it := iterable.Iterator(); it.HasNext() == types.True; {
		if !c.spend(1) {
			return types.WrapErr(errTooCostly)
		}
		switch result := c.equal(item, it.Next()); {
		case result == types.True:
			return result
		case result != types.False:
			out = result
		}
	}
	return out
}

// spend adds to the cost and reports whether it is still within the limit.
func (c *comparison) spend(n uint64) bool {
	c.cost += n
	return c.cost <= maxCost
}

func both[T any](a, b ref.Val) (x, y T, ok bool) {
	x, okA := a.(T)
	y, okB := b.(T)
	return x, y, okA && okB
}

func isNull(v ref.Val) bool { return v.Type() == types.NullType }

func isNumber(v ref.Val) bool {
	switch v.(type) {
	case types.Int, types.Uint, types.Double:
		return true
	}
	return false
}
