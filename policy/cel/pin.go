package cel

import (
	"encoding/json"
	"strconv"
	"strings"
	"unicode/utf8"

	"cel.dev/cel-go/common/types"
	"cel.dev/cel-go/common/types/ref"
	"cel.dev/cel-go/common/types/traits"

	"countersign/policy/urlpath"
)

const errNotScalar = inputError("it is an object or a list, not a single value")

// Field returns one value of a call as JSON. name is a variable with its keys, such as "body.customer.id",
// "body.items.0.sku" or "vars.id". It reads the call as strictly as a condition does. The error never quotes the call.
func (in *Input) Field(name string, route *urlpath.Template, path []string) (string, error) {
	return scalarJSON(in.field(name, route, path))
}

// Amount is [Input.Field] for a number that is not negative, or for text that holds one. It returns a decimal number.
func (in *Input) Amount(name string, route *urlpath.Template, path []string) (string, error) {
	value := in.field(name, route, path)
	if _, err := scalarJSON(value); err != nil {
		return "", err
	}
	return amountOf(value, true)
}

// field returns one value of a call, or an error value. What the call lacks is an error, although a condition would read
// it as "".
func (in *Input) field(name string, route *urlpath.Template, path []string) ref.Val {
	defer in.exactly()()
	in.route, in.segments = route, path
	root, rest, nested := strings.Cut(name, ".")
	found, _ := in.ResolveName(root)
	value := types.DefaultTypeAdapter.NativeToValue(found)
	switch {
	case root == "path": // as it is sent: two spellings may name two objects
		value = types.String(in.Call.Path)
	case (root == "body" || root == "args") && nested:
		for key := range strings.SplitSeq(rest, ".") {
			value = member(value, key)
		}
	case nested:
		value = member(value, rest)
	case found == "":
		value = types.WrapErr(errNoField)
	}
	return value
}

// member returns a field of an object or an item of a list. An error value stays one.
func member(of ref.Val, key string) ref.Val {
	if list, ok := of.(traits.Lister); ok {
		if i, err := strconv.Atoi(key); err == nil && i >= 0 && types.Int(i).Compare(list.Size()) == types.IntNegOne {
			return list.Get(types.Int(i))
		}
	} else if object, ok := of.(celMap); ok && object.Contains(types.String(key)) != types.False {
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
	case types.String:
		if !utf8.ValidString(string(v)) { // JSON would give different texts the same spelling
			return "", errNoText
		}
		return QuoteJSON(string(v)), nil
	case types.Int, types.Double, types.Bool:
		return scalarText(v)
	}
	return "", errNotScalar
}

// QuoteJSON returns a text as a JSON string, without escaping it for HTML.
func QuoteJSON(text string) string {
	var out strings.Builder
	encoder := json.NewEncoder(&out)
	encoder.SetEscapeHTML(false)
	_ = encoder.Encode(text) // a string always encodes
	return strings.TrimSuffix(out.String(), "\n")
}
