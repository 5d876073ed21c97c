package objectdiff_test

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"testing"

	"github.com/stretchr/testify/require"

	"countersign/approvals"
)

func members(ids []int, admin int) map[string]any {
	items := []any{}
	for _, id := range ids {
		role := "member"
		if id == admin {
			role = "admin"
		}
		items = append(items, map[string]any{"id": id, "role": role})
	}
	return map[string]any{"members": items}
}

func TestANewOrderIsOneChange(t *testing.T) {
	t.Parallel()
	random := rand.New(rand.NewPCG(84, 1)) //nolint:gosec // seeded
	for _, size := range []int{14, 1200} {
		before := random.Perm(size)
		reversed := slices.Clone(before)
		slices.Reverse(reversed)
		for _, after := range [][]int{reversed, random.Perm(size)} {
			require.Equal(t, []approvals.FieldChange{
				{Name: fmt.Sprintf("members[%d].role", slices.Index(after, 3)), Old: `"member"`, New: `"admin"`},
				{Name: "members (order)", Old: string(encode(t, before)), New: string(encode(t, after))},
			}, changesOf(t, members(before, -1), members(after, 3)))
		}
	}
}

func TestItemsArePairedByKey(t *testing.T) {
	t.Parallel()
	for name, c := range map[string]struct {
		before, after string
		want          []string
	}{
		"moved, added and removed": {
			`[{"id":1},{"id":2},{"id":3},{"id":4}]`, `[{"id":3},{"id":5},{"id":1}]`,
			[]string{`[was 1] {"id":2}>`, `[1] >{"id":5}`, `[was 3] {"id":4}>`, `(order) [1,3]>[3,1]`},
		},
		"the body leaves out the ids": {
			`[{"id":1,"name":"a"},{"id":2,"name":"b"}]`, `[{"name":"b"},{"name":"a"}]`,
			[]string{`[0].id 2>`, `[1].id 1>`, `(order) ["a","b"]>["b","a"]`},
		},
		"the id outranks the name": {
			`[{"id":1,"name":"a"}]`, `[{"id":2,"name":"a"}]`,
			[]string{`[was 0] {"id":1,"name":"a"}>`, `[0] >{"id":2,"name":"a"}`},
		},
		"a hidden id is no key": {
			`[{"id":"[redacted]","name":"a"},{"id":"[redacted]","name":"b"}]`, `[{"id":"[redacted]","name":"b"},{"id":"[redacted]","name":"a"}]`,
			[]string{`(order) ["a","b"]>["b","a"]`, `[0].id "[redacted]">"[redacted]"`, `[1].id "[redacted]">"[redacted]"`},
		},
		"items with one key swap": {
			`[{"key":1,"v":1},{"key":1,"v":2}]`, `[{"key":1,"v":2},{"key":1,"v":1}]`,
			[]string{`(order) [{"key":1,"v":1},{"key":1,"v":2}]>[{"key":1,"v":2},{"key":1,"v":1}]`},
		},
		"a repeated item is removed": {`[{"id":1},{"id":2},{"id":1}]`, `[{"id":2},{"id":1}]`, []string{`[was 0] {"id":1}>`}},
		"a repeated item moves":      {`[{"id":1},{"id":1},{"id":2},{"id":2}]`, `[{"id":2},{"id":2},{"id":1},{"id":1}]`, []string{`(order) [1,1,2,2]>[2,2,1,1]`}},
		"some items have no key":     {`["x",{"id":1},"x"]`, `[{"id":1},"x"]`, []string{`[was 0] "x">`}},
	} {
		var got []string
		for _, x := range changesOf(t, decode(t, c.before), decode(t, c.after)) {
			got = append(got, x.Name+" "+x.Old+">"+x.New)
		}
		require.Equal(t, c.want, got, name)
	}
}
