package objectdiff_test

import (
	"encoding/json"
	"fmt"
	"maps"
	"math/rand/v2"
	"slices"
	"strconv"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"countersign/approvals"
	"countersign/policy/objectdiff"
)

func encode(t *testing.T, v any) []byte {
	t.Helper()
	text, err := json.Marshal(v)
	require.NoError(t, err)
	return text
}

func decode(t *testing.T, text string) (v any) {
	t.Helper()
	d := json.NewDecoder(strings.NewReader(text))
	d.UseNumber()
	require.NoError(t, d.Decode(&v))
	return v
}

func changesOf(t *testing.T, before, after any) []approvals.FieldChange {
	t.Helper()
	old, ok := objectdiff.Read(encode(t, before))
	require.True(t, ok)
	call := patch("", string(encode(t, after)))
	call.Method = "PUT"
	changes, compared := objectdiff.Changes(old, call)
	require.True(t, compared)
	return changes
}

type editor struct{ *rand.Rand }

// value has few different scalars, so that lists repeat their items.
func (e editor) value(depth int) any {
	switch kind := e.IntN(5); {
	case depth > 0 && kind == 0:
		members := map[string]any{}
		for range e.IntN(4) {
			members[[]string{"a", "b", "c", "d"}[e.IntN(4)]] = e.value(depth - 1)
		}
		return members
	case depth > 0 && kind < 3:
		items := []any{}
		for range e.IntN(6) {
			items = append(items, e.value(depth-1))
		}
		return items
	}
	return []any{"x", "y", "1", json.Number("1"), json.Number("1.0"), json.Number("9007199254740993"), true, nil}[e.IntN(8)]
}

// edit returns a copy of a container with one value inserted or removed, or with replace also replaced.
func (e editor) edit(v any, replace bool) any {
	inner := func(v any) (any, bool) {
		switch v.(type) {
		case []any, map[string]any:
			return e.edit(v, replace), e.IntN(3) > 0
		}
		return e.value(2), replace && e.IntN(2) == 0
	}
	if items, isList := v.([]any); isList {
		items = slices.Clone(items)
		i := e.IntN(len(items) + 1)
		if i == len(items) || e.IntN(4) == 0 {
			return slices.Insert(items, i, e.value(2))
		}
		if edited, ok := inner(items[i]); ok {
			items[i] = edited
			return items
		}
		return slices.Delete(items, i, i+1)
	}
	members, name := maps.Clone(v.(map[string]any)), []string{"a", "b", "c", "d"}[e.IntN(4)]
	old, has := members[name]
	switch edited, ok := inner(old); {
	case !has:
		members[name] = e.value(2)
	case ok:
		members[name] = edited
	default:
		delete(members, name)
	}
	return members
}

type step struct {
	path []string
	approvals.FieldChange
}

// apply returns a value with changes, whose paths begin below it.
func apply(t *testing.T, v any, steps []step) any {
	t.Helper()
	if len(steps) == 0 {
		return v
	}
	if len(steps[0].path) == 0 {
		require.Equal(t, v, decode(t, steps[0].Old))
		return decode(t, steps[0].New)
	}
	added, removed, below := map[string]any{}, map[string]any{}, map[string][]step{}
	for _, s := range steps {
		switch name := s.path[0]; {
		case len(s.path) == 1 && s.Old == "":
			added[name] = decode(t, s.New)
		case len(s.path) == 1 && s.New == "":
			removed[strings.TrimPrefix(name, "was ")] = decode(t, s.Old)
		default:
			below[name] = append(below[name], step{s.path[1:], s.FieldChange})
		}
	}
	isRemoved := func(name string, item any) bool {
		old, gone := removed[name]
		require.True(t, !gone || fmt.Sprint(old) == fmt.Sprint(item))
		return gone
	}
	if members, isObject := v.(map[string]any); isObject {
		for name, member := range members {
			if !isRemoved(name, member) {
				added[name] = apply(t, member, below[name])
			}
		}
		return added
	}
	out := []any{}
	insert := func() {
		for item, ok := added[strconv.Itoa(len(out))]; ok; item, ok = added[strconv.Itoa(len(out))] {
			out = append(out, item)
		}
	}
	for i, item := range v.([]any) {
		if insert(); !isRemoved(strconv.Itoa(i), item) {
			out = append(out, apply(t, item, below[strconv.Itoa(len(out))]))
		}
	}
	insert()
	return out
}

func TestE2EChangesTurnTheOldDocumentIntoTheNew(t *testing.T) {
	t.Parallel()
	e := editor{rand.New(rand.NewPCG(75, 1))} //nolint:gosec // seeded
	for range 3000 {
		var before any = map[string]any{"a": e.value(4), "b": e.value(4)}
		after := e.edit(before, false)
		require.Len(t, changesOf(t, before, after), 1, "%s\n%s", encode(t, before), encode(t, after))
		for range e.IntN(6) {
			after = e.edit(after, true)
		}
		var steps []step
		for _, c := range changesOf(t, before, after) {
			steps = append(steps, step{strings.FieldsFunc(c.Name, func(r rune) bool { return strings.ContainsRune(".[]", r) }), c})
		}
		require.Equal(t, after, apply(t, before, steps), "%s", encode(t, before))
	}
}

func TestAChangedItemIsPairedWithItsOldSelf(t *testing.T) {
	t.Parallel()
	before := decode(t, `{"s":[{"id":"read","do":["get"]},{"id":"list","do":["list"]}]}`)
	after := decode(t, `{"s":[{"id":"write","do":["put"]},{"id":"read","do":["get","head"]},{"id":"list","do":["list"]}]}`)
	require.Equal(t, []approvals.FieldChange{{Name: "s[0]", New: `{"do":["put"],"id":"write"}`}, {Name: "s[1].do[1]", New: `"head"`}}, changesOf(t, before, after))

	before = decode(t, `[{"name":"DEBUG","value":"off"},{"name":"TLS","value":"on"}]`)
	after = decode(t, `[{"name":"TLS","value":"off"}]`)
	require.Equal(t, []approvals.FieldChange{
		{Name: "[was 0]", Old: `{"name":"DEBUG","value":"off"}`}, {Name: "[0].value", Old: `"on"`, New: `"off"`},
	}, changesOf(t, before, after))
}

func TestLongListsAreComparedByPosition(t *testing.T) {
	t.Parallel()
	numbers := make([]int, 1001)
	for i := range numbers {
		numbers[i] = i
	}
	require.Len(t, changesOf(t, numbers[1:1000], numbers[:1000]), 1)
	require.Len(t, changesOf(t, numbers[1:], numbers), 1001)
}
