package cel

import (
	"math"
	"slices"
	"strconv"
	"strings"
	"unicode/utf8"

	"cel.dev/cel-go/common/types"
	"cel.dev/cel-go/common/types/ref"
	"cel.dev/cel-go/common/types/traits"

	"countersign/internal/text/shorten"
)

const errNoText = inputError("the value cannot be shown as text")

// formatValue returns a value as text of at most limit characters.
func formatValue(v ref.Val, limit int) (Value, error) {
	w := textWriter{limit: limit * utf8.UTFMax}
	if err := w.value(v, false); err != nil {
		return Value{}, err
	}
	out := Value{Text: w.String(), Whole: !w.nested}
	if short := shorten.Runes(out.Text, limit); short != out.Text {
		out.Text, out.Whole = short, false
	}
	if isNumber(v) && out.Whole {
		out.Number = out.Text
	}
	return out, nil
}

// textWriter writes values until it has more than limit bytes.
type textWriter struct {
	strings.Builder
	limit int
	// nested is set once a list or an object was written.
	nested bool
}

func (w *textWriter) write(s string) { _, _ = w.WriteString(s) }

func (w *textWriter) full() bool { return w.Len() > w.limit }

// value writes a value. Only a list inside another value gets brackets.
func (w *textWriter) value(v ref.Val, inner bool) error {
	switch v := v.(type) {
	case *types.Err:
		return v
	case traits.Lister:
		if !inner {
			return w.items(v, "", "")
		}
		return w.items(v, "[", "]")
	case traits.Mapper: // its order is random
		return w.items(sortedMap{v}, "{", "}")
	case celMap:
		return w.items(v, "{", "}")
	}
	text, err := scalarText(v)
	w.write(text[:min(len(text), w.limit+utf8.UTFMax)])
	return err
}

func (w *textWriter) items(container traits.Iterable, open, end string) error {
	w.nested = true
	w.write(open)
	for it, separator := container.Iterator(), ""; it.HasNext() == types.True && !w.full(); separator = ", " {
		item := it.Next()
		w.write(separator)
		if open == "{" {
			if err := w.value(item, true); err != nil {
				return err
			}
			w.write(": ")
			item = container.(traits.Indexer).Get(item)
		}
		if err := w.value(item, true); err != nil {
			return err
		}
	}
	w.write(end)
	return nil
}

// sortedMap iterates over a map's keys in the order of their texts.
type sortedMap struct{ traits.Mapper }

// Iterator implements traits.Iterable.
func (m sortedMap) Iterator() traits.Iterator {
	var keys []ref.Val
	for it := m.Mapper.Iterator(); it.HasNext() == types.True; {
		keys = append(keys, it.Next())
	}
	slices.SortFunc(keys, func(a, b ref.Val) int { return strings.Compare(types.Format(a), types.Format(b)) })
	return types.NewRefValList(types.DefaultTypeAdapter, keys).Iterator()
}

func scalarText(v ref.Val) (string, error) {
	switch v := v.(type) {
	case types.String:
		return string(v), nil
	case types.Int:
		return strconv.FormatInt(int64(v), 10), nil
	case types.Uint:
		return strconv.FormatUint(uint64(v), 10), nil
	case types.Double:
		if !(math.Abs(float64(v)) < maxExactInteger) { // the digits might not be the ones that were sent
			return "", errNumberRange
		}
		return strconv.FormatFloat(float64(v), 'f', -1, 64), nil
	case types.Bool:
		return strconv.FormatBool(bool(v)), nil
	case types.Timestamp:
		return formatTime(v.Time), nil
	case types.Duration:
		return v.String(), nil
	}
	if isNull(v) {
		return "null", nil
	}
	return "", errNoText
}
