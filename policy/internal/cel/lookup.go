package cel

import (
	"cmp"
	"errors"
	"reflect"

	"cel.dev/cel-go/common/types"
	"cel.dev/cel-go/common/types/ref"
	"cel.dev/cel-go/common/types/traits"
)

// lookup is a CEL map with string keys: a JSON object, the query, the form or the headers. An ambiguous
// entry fails only when a condition reads it. lookup is not a traits.Mapper, because a Mapper
// cannot report that a key is present while its value is unreadable.
type lookup struct {
	names  []string
	values map[string]ref.Val
	// missing is the value of an absent name. Nil makes reading one an error.
	missing ref.Val
	// ambiguity returns why servers may disagree about a name, or nil. errTwice means that the
	// name is certainly present.
	ambiguity func(name string) error
	// incomplete is set when servers may disagree about the set of names.
	incomplete error
	// unlisted is set when servers may merge further names from another part of the call.
	unlisted error
}

// celMap is what lookup and the library's maps have in common.
type celMap interface {
	ref.Val
	traits.Container
	traits.Indexer
	traits.Iterable
	traits.Sizer
}

var (
	_ celMap             = (*lookup)(nil)
	_ traits.FieldTester = (*lookup)(nil)
)

// Get implements traits.Indexer.
func (l *lookup) Get(key ref.Val) ref.Val {
	name, ok := key.(types.String)
	if !ok {
		return types.MaybeNoSuchOverloadErr(key)
	}
	if err := l.ambiguity(string(name)); err != nil {
		return types.WrapErr(err)
	}
	if v, found := l.values[string(name)]; found {
		return v
	}
	if l.missing == nil {
		return types.WrapErr(errNoField)
	}
	return l.missing
}

// IsSet implements traits.FieldTester.
func (l *lookup) IsSet(field ref.Val) ref.Val { return l.Contains(field) }

// Contains implements traits.Container.
func (l *lookup) Contains(key ref.Val) ref.Val {
	name, ok := key.(types.String)
	if !ok {
		return types.MaybeNoSuchOverloadErr(key)
	}
	if err := l.ambiguity(string(name)); err != nil && !errors.Is(err, errTwice) {
		return types.WrapErr(err)
	}
	_, found := l.values[string(name)]
	return types.Bool(found)
}

// Iterator implements traits.Iterable. It yields the names, or one error if they are incomplete.
// Unlisted names add one error after the names.
func (l *lookup) Iterator() traits.Iterator {
	if l.incomplete != nil {
		return types.NewRefValList(types.DefaultTypeAdapter, []ref.Val{types.WrapErr(l.incomplete)}).Iterator()
	}
	if l.unlisted != nil {
		items := make([]ref.Val, 0, len(l.names)+1)
		for _, name := range l.names {
			items = append(items, types.String(name))
		}
		return types.NewRefValList(types.DefaultTypeAdapter, append(items, types.WrapErr(l.unlisted))).Iterator()
	}
	return types.NewStringList(types.DefaultTypeAdapter, l.names).Iterator()
}

// Size implements traits.Sizer.
func (l *lookup) Size() ref.Val {
	if err := cmp.Or(l.incomplete, l.unlisted); err != nil {
		return types.WrapErr(err)
	}
	return types.Int(len(l.names))
}

// Type implements ref.Val.
func (l *lookup) Type() ref.Type { return types.MapType }

// Value implements ref.Val.
func (l *lookup) Value() any { return l.values }

// Equal implements ref.Val.
func (l *lookup) Equal(other ref.Val) ref.Val { return new(comparison).equal(l, other) }

var errNoConversion = errors.New("a map of the call cannot be converted")

// ConvertToNative implements ref.Val. It always fails.
func (l *lookup) ConvertToNative(reflect.Type) (any, error) { return nil, errNoConversion }

// ConvertToType implements ref.Val. It supports only type().
func (l *lookup) ConvertToType(to ref.Type) ref.Val {
	if to == types.TypeType {
		return types.MapType
	}
	return types.WrapErr(errNoConversion)
}
