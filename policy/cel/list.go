package cel

import (
	"reflect"

	"cel.dev/cel-go/common/types"
	"cel.dev/cel-go/common/types/ref"
	"cel.dev/cel-go/common/types/traits"

	"countersign/internal/call/request"
)

// list is a list of the call, without its first skip elements. It converts each element on demand, because a converted
// list can take fifty times the size of its text.
type list struct {
	input *Input
	items request.Value
	skip  int
}

var _ traits.Lister = list{}

func (l list) len() int { return l.items.Len() - l.skip }

func (l list) item(i int) ref.Val { return l.input.convert(l.items.Index(l.skip + i)) }

// Get implements traits.Indexer.
func (l list) Get(index ref.Val) ref.Val {
	i, err := types.GetOrError(index)
	switch {
	case err != nil:
		return types.ValOrErr(index, "%v", err)
	case i < 0 || i >= l.len():
		return types.NewErr("index out of range")
	}
	return l.item(i)
}

// Size implements traits.Sizer.
func (l list) Size() ref.Val { return types.Int(l.len()) }

// Add implements traits.Adder. The library joins lists without copying them if the first is one of its own.
func (l list) Add(other ref.Val) ref.Val {
	var out ref.Val = types.NewRefValList(types.DefaultTypeAdapter, nil)
	if l.len() > 0 {
		out = types.NewRefValList(types.DefaultTypeAdapter, []ref.Val{l.item(0)}).Add(list{l.input, l.items, l.skip + 1})
	}
	return out.(traits.Adder).Add(other)
}

// Contains implements traits.Container.
func (l list) Contains(item ref.Val) ref.Val { return new(comparison).contains(l, item) }

// Equal implements ref.Val.
func (l list) Equal(other ref.Val) ref.Val { return new(comparison).equal(l, other) }

// Type implements ref.Val.
func (list) Type() ref.Type { return types.ListType }

// Value implements ref.Val.
func (l list) Value() any { return l.items }

// ConvertToNative implements ref.Val. It always fails.
func (list) ConvertToNative(reflect.Type) (any, error) { return nil, errNoConversion }

// ConvertToType implements ref.Val. It supports only type().
func (list) ConvertToType(to ref.Type) ref.Val {
	if to == types.TypeType {
		return types.ListType
	}
	return types.WrapErr(errNoConversion)
}

// Iterator implements traits.Iterable.
func (l list) Iterator() traits.Iterator { return &listIterator{list: l} }

type listIterator struct {
	list
	next int
}

// HasNext implements traits.Iterator.
func (it *listIterator) HasNext() ref.Val { return types.Bool(it.next < it.len()) }

// Next implements traits.Iterator.
func (it *listIterator) Next() ref.Val {
	it.next++
	return it.item(it.next - 1)
}
