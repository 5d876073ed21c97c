package cel

import (
	"errors"
	"math"
	"reflect"
	"slices"
	"strings"

	"cel.dev/cel-go/common/types"
	"cel.dev/cel-go/common/types/ref"
	"cel.dev/cel-go/common/types/traits"

	"countersign/internal/call/display"
	"countersign/internal/call/request"
	"countersign/internal/call/unique"
)

// convert returns a value of the call as a CEL value. An absent or ambiguous value becomes an error value.
func (in *Input) convert(v request.Value) ref.Val {
	switch v.Kind() {
	case request.Absent:
	case request.Ambiguous:
		if in.numberTexts && in.response != nil && plainNumber.MatchString(v.OutOfRange()) { // an ID can have any length
			return types.String(v.OutOfRange())
		}
	case request.Null:
		return jsonNull{of: &lookup{input: in, object: v}}
	case request.Bool:
		return types.Bool(v.Text() == "true")
	case request.Int:
		return types.Int(v.Int())
	case request.Float:
		if in.numberTexts && plainNumber.MatchString(v.Text()) {
			return types.String(v.Text())
		}
		if in.ExactNumbers && !v.Exact() {
			return types.WrapErr(errNumberRange)
		}
		if f := v.Float(); in.wholeNumbers && f == math.Trunc(f) && math.Abs(f) < maxExactInteger {
			return types.Int(f)
		}
		return types.Double(v.Float())
	case request.String:
		if in.redactedFails && strings.Contains(v.Text(), display.Marker) {
			return types.WrapErr(errRedacted)
		}
		if in.normalTexts {
			return types.String(unique.Normalize(v.Text()))
		}
		return types.String(v.Text())
	case request.List:
		return list{input: in, items: v}
	case request.Object:
		return &lookup{input: in, object: v}
	}
	return types.WrapErr(v.Err())
}

// texts is like convert for the query, the form or the headers, in which an absent name reads as "".
func (in *Input) texts(v request.Value) ref.Val {
	if v.Kind() != request.Object {
		return in.convert(v)
	}
	return &lookup{input: in, object: v, missing: types.String("")}
}

// jsonNull is null in a body. It is the only scalar that has() accepts: has(body.a.b) is false when a is null and an
// error when a is a string.
type jsonNull struct {
	types.Null
	of *lookup
}

// IsSet implements traits.FieldTester.
func (n jsonNull) IsSet(field ref.Val) ref.Val { return n.of.IsSet(field) }

// Get implements traits.Indexer.
func (n jsonNull) Get(key ref.Val) ref.Val { return n.of.Get(key) }

// lookup is a CEL map with string keys: a JSON object, the query, the form or the headers. It is not a traits.Mapper,
// because a Mapper cannot report that a key is present while its value is ambiguous.
type lookup struct {
	input  *Input
	object request.Value
	// missing is the value of an absent name. Nil makes reading one an error.
	missing ref.Val
	// source is "form" or "query" for those maps.
	source string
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
	v := l.object.Get(string(name))
	if l.input.exactNames() && errors.Is(v.Err(), request.ErrRepeated) {
		v = l.object.Exactly(string(name))
	}
	if v.Kind() == request.Absent && l.missing != nil {
		return l.missing
	}
	if v.Kind() == request.Null && len(l.input.nulls) < maxNulls && !slices.Contains(l.input.nulls, string(name)) {
		l.input.nulls = append(l.input.nulls, string(name))
	}
	return l.input.convert(v)
}

// IsSet implements traits.FieldTester.
func (l *lookup) IsSet(field ref.Val) ref.Val { return l.Contains(field) }

// Contains implements traits.Container.
func (l *lookup) Contains(key ref.Val) ref.Val {
	name, ok := key.(types.String)
	if !ok {
		return types.MaybeNoSuchOverloadErr(key)
	}
	found, err := l.object.Has(string(name))
	if err != nil {
		return types.WrapErr(err)
	}
	return types.Bool(found)
}

// Iterator implements traits.Iterable. It yields the names, and then an error if servers may see other names.
func (l *lookup) Iterator() traits.Iterator {
	names, err := l.object.Names()
	if err == nil && l.input.loopMisses(l.source, names) {
		err = request.ErrSpelling
	}
	out := types.NewStringList(types.DefaultTypeAdapter, names)
	if err != nil {
		out, _ = out.Add(types.NewRefValList(types.DefaultTypeAdapter, []ref.Val{types.WrapErr(err)})).(traits.Lister)
	}
	return out.Iterator()
}

// Size implements traits.Sizer.
func (l *lookup) Size() ref.Val {
	names, err := l.object.Names()
	if err != nil {
		return types.WrapErr(err)
	}
	return types.Int(len(names))
}

// Type implements ref.Val.
func (l *lookup) Type() ref.Type { return types.MapType }

// Value implements ref.Val.
func (l *lookup) Value() any { return l.object }

// Equal implements ref.Val.
func (l *lookup) Equal(other ref.Val) ref.Val { return new(comparison).equal(l, other) }

var errNoConversion = errors.New("a map or list of the call cannot be converted")

// ConvertToNative implements ref.Val. It always fails.
func (l *lookup) ConvertToNative(reflect.Type) (any, error) { return nil, errNoConversion }

// ConvertToType implements ref.Val. It supports only type().
func (l *lookup) ConvertToType(to ref.Type) ref.Val {
	if to == types.TypeType {
		return types.MapType
	}
	return types.WrapErr(errNoConversion)
}
