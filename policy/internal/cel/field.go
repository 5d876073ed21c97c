package cel

import (
	"encoding/json"
	"strconv"
	"strings"

	"cel.dev/cel-go/common/types"
	"cel.dev/cel-go/common/types/ref"
	"cel.dev/cel-go/common/types/traits"

	"countersign/policy/internal/urlpath"
)

const errNotScalar = inputError("it is an object or a list, not a single value")

// Field returns one value of a call as JSON. name is a variable with its keys, such as "body.customer.id",
// "body.items.0.sku" or "vars.id". It reads the call as strictly as a condition does. The error never quotes the call.
func (q *Input) Field(name string, route *urlpath.Template, path []string) (string, error) {
	q.route, q.segments = route, path
	root, rest, nested := strings.Cut(name, ".")
	found, _ := q.ResolveName(root)
	value := types.DefaultTypeAdapter.NativeToValue(found)
	switch {
	case root == "path": // as it is sent: two spellings may name two objects
		value = types.String(q.Call.Path)
	case (root == "body" || root == "args") && nested:
		for key := range strings.SplitSeq(rest, ".") {
			value = member(value, key)
		}
	case nested:
		value = member(value, rest)
	}
	return scalarJSON(value)
}

// member returns a field of an object or an item of a list. An error value stays one.
func member(of ref.Val, key string) ref.Val {
	if list, ok := of.(traits.Lister); ok {
		if i, err := strconv.Atoi(key); err == nil && i >= 0 && types.Int(i).Compare(list.Size()) == types.IntNegOne {
			return list.Get(types.Int(i))
		}
	} else if object, ok := of.(traits.Indexer); ok {
		return object.Get(types.String(key))
	}
	if types.IsError(of) {
		return of
	}
	return types.WrapErr(errNoField)
}

func scalarJSON(value ref.Val) (string, error) {
	switch v := value.(type) {
	case *types.Err:
		if known, ok := v.Unwrap().(inputError); ok { //nolint:errorlint // any other error may quote the call
			return "", known
		}
		return "", errNoField
	case jsonNull:
		return "null", nil
	case types.String, types.Int, types.Double, types.Bool:
		var text strings.Builder
		encoder := json.NewEncoder(&text)
		encoder.SetEscapeHTML(false)
		err := encoder.Encode(v.Value())
		return strings.TrimSuffix(text.String(), "\n"), err
	}
	return "", errNotScalar
}
