package cel

import (
	"strings"
	"testing"

	"cel.dev/cel-go/common/types"
	"cel.dev/cel-go/common/types/ref"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"countersign/approvals"
)

func TestCallCostGrowsWithItsArguments(t *testing.T) {
	t.Parallel()
	text := strings.Repeat("a", 100)
	p := costModel{patterns: map[ref.Val]uint64{types.String("known"): 6}}
	for _, c := range []struct {
		functions string
		args      []any
		want      uint64 // 0: the library's cost
	}{
		{"_<_ _<=_ _>_ _>=_ startsWith", []any{text, []byte(text)}, 21},
		{"size bytes string bool double duration dyn int timestamp type uint", []any{text}, 11},
		{"int", []any{1}, 1},
		{"_==_ _!=_", []any{text, text + text}, 11},
		{"_==_", []any{text, 1}, 1},
		{"_==_", []any{text, []byte(text)}, 1},
		{"_==_", []any{[]any{text, 1}, []any{text, 1}}, 13},
		{"_==_", []any{[]any{text}, []any{1, 1}}, 1},
		{"_==_", []any{map[string]any{text: text + text}, map[string]any{text: text}}, 33},
		{"@in", []any{text, []any{text + "x", text}}, 23},
		{"@in", []any{text, map[string]any{text: 1}}, 12},
		{"matches", []any{text, "known"}, 201},
		{"matches", []any{text, "unknown"}, 666_667},
		{"matches", []any{1, "known"}, 1},
		{"getDate getDayOfMonth getDayOfWeek getDayOfYear getFullYear getHours getMilliseconds getMinutes getMonth getSeconds", []any{1, "UTC"}, 200},
		{"getHours", []any{1}, 0},
		{"_+_", []any{1, 1}, 0},
		{"_+_ _-_ _*_ _/_", []any{1, 1.5}, 100},
	} {
		var args []ref.Val
		for _, a := range c.args {
			args = append(args, types.DefaultTypeAdapter.NativeToValue(a))
		}
		for function := range strings.FieldsSeq(c.functions) {
			var got uint64
			if n := p.CallCost(function, "", args, nil); n != nil {
				got = *n
			}
			assert.Equal(t, c.want, got, "%s of %.10v", function, c.args)
		}
	}
}

func TestUnexpectedInputIsAnError(t *testing.T) {
	t.Parallel()
	const mistyped = "a value is not of the type that the condition expects"
	for _, c := range []struct{ when, query, body, why string }{
		{`body.matches("a")`, "", "1", mistyped},
		{`query[body] == ""`, "", "1", mistyped},
		{`body in query`, "", "1", mistyped},
		{`body != 1`, "", "{}", "a value is compared with one of another type"},
		{`body == 1`, "", strings.Repeat(" ", 1<<20-1) + "1", ""},
		{`body == 1`, "", strings.Repeat(" ", 1<<20) + "1", "the body is too large for a condition"},
		{`size(query) == 1`, "&a" + strings.Repeat("[]", 8), "", ""},
		{`size(query) == 1`, "a" + strings.Repeat("[]", 9), "", "the query can be read in more than one way"},
		{`query.a == ""`, "a[]=1", "", "query.a: the request has another spelling of this name"},
		{`query.ab == ""`, "a[b=1", "", "query.ab: the request has another spelling of this name"},
		{`body + body + [] == [1, [2], 1, [2]] && (body + [3]).map(x, x)[2] == 3 && body[1] + [] == [2] && type(body) == list`, "", "[1,[2]]", ""},
		{`body[2] == 1`, "", "[1,2]", "there is no such element"},
		{`query.b == ""`, "[b]=1", "", "the query can be read in more than one way"},
		{`query["ab]"] == ""`, "a[b]=1", "", ""},
	} {
		when, faults := Compile(c.when)
		require.Empty(t, faults)
		yes, err := when.evaluate(&Input{Call: approvals.Call{Query: c.query, Body: []byte(c.body)}}, nil, nil)
		assert.Equal(t, c.why == "", yes, c.when)
		if c.why != "" && assert.Error(t, err, c.when) {
			assert.Contains(t, when.Describe(err), c.why)
		}
	}
}

func TestNoConditionRunsAfterTheCostLimit(t *testing.T) {
	t.Parallel()
	when, _ := Compile("true")
	for spent, want := range map[uint64]error{1_999_999: nil, 2_000_000: errTooCostly} {
		yes, err := when.evaluate(&Input{spent: spent}, nil, nil)
		require.ErrorIs(t, err, want)
		require.Equal(t, want == nil, yes)
	}
}

func TestEveryPatternHasACost(t *testing.T) {
	t.Parallel()
	when, _ := Compile(`path.matches("a") && path.matches("ab") && 1 < 1.5`)
	require.Equal(t, map[ref.Val]uint64{types.String("a"): 3, types.String("ab"): 4}, when.patterns)
	require.EqualValues(t, 2_000_000, sizeOf("("), "an invalid pattern has the maximum cost")
}

func TestFaultsAreInTextOrder(t *testing.T) {
	t.Parallel()
	_, faults := Compile("path.reverse()\n.reverse().reverse()\n.reverse() == ''")
	var places [][2]int
	for _, f := range faults {
		places = append(places, [2]int{f.Line, f.Col})
	}
	require.Equal(t, [][2]int{{1, 12}, {2, 8}, {2, 18}, {3, 8}}, places)
}
