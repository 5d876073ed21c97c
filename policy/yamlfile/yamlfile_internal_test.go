package yamlfile

import (
	"strings"
	"testing"

	"github.com/goccy/go-yaml/ast"
	"github.com/goccy/go-yaml/lexer"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

func TestInvisibleCharactersAreRefusedAndTheirNeighboursAreNot(t *testing.T) {
	t.Parallel()
	for _, r := range "\x1f\x7f\u009f\u200b\u200f\u2028\u202e\u2060\u206f\ufeff" {
		assert.Equal(t, 2, oddCharacter("ä"+string(r)), "%U", r)
	}
	assert.Zero(t, oddCharacter(" ~\u00a0\u200a\u2010\u2027\u202f\u205f\u2070\uff00\ufffd"))
}

func TestTheEffortOfAFileIsItsNamesSideBySideAndItsMissingValues(t *testing.T) {
	t.Parallel()
	for text, want := range map[string][2]int{
		"a: 1\nbb: 1\nc: 1": {6, 0}, "a:\n b: 1\n c: 1\nd:\n e: 1": {7, 0}, "- a: 1\n- a: 1": {2, 0}, "a: {b: 1, c: 1}\nd: 1": {3, 0},
		"a:\nb:": {3, 2}, "a:\n- 1": {1, 0}, "-\n- 1": {0, 1}, "{a: , b: }": {0, 2},
	} {
		var e effort
		tokens := lexer.Tokenize(text)
		for i := range tokens {
			require.Empty(t, e.add(tokens, i))
		}
		assert.Equal(t, want, [2]int{e.steps, e.missing}, text)
	}
	name := lexer.Tokenize("a:")
	assert.Empty(t, (&effort{missing: 1999, steps: 4_999_999}).add(name, 1))
	assert.NotEmpty(t, (&effort{missing: 2000}).add(name, 1))
	assert.NotEmpty(t, (&effort{steps: 5_000_000}).add(name, 1))
}

func TestAFileIsReadUpToItsBounds(t *testing.T) {
	t.Parallel()
	nested := func(n int) string { return strings.Repeat("[", n) + strings.Repeat("]", n) }
	for _, c := range []struct {
		text string
		size int
		why  string
	}{
		{strings.Repeat("a", 8192), 1 << 20, ""},
		{nested(32), 0, ""},
		{strings.Repeat("a\n---\n", 1000), 0, ""},
		{"a # " + strings.Repeat("a", 8193), 0, ""},
		{"a", 1<<20 + 1, "f:1:1: the file is larger than 1MiB"},
		{strings.Repeat("a", 8193), 0, "f:1:1: the line is longer than 8KiB"},
		{nested(33), 0, "f:1:33: brackets nest deeper than 32"},
		{strings.Repeat("a\n---\n", 1001), 0, "f:2001:1: the file has more than 1000 documents"},
	} {
		d := &Decoder{}
		d.Src = NewSource("f", c.text)
		_, ok := d.documents(c.size)
		assert.Equal(t, c.why == "", ok, c.why)
		assert.Contains(t, d.Problems.Error(), c.why)
	}
}

// ➤ is where the caret stands, before and after.
func TestSecretsAreBlankedAndTheCaretKeepsItsPlace(t *testing.T) {
	t.Parallel()
	for text, want := range map[string]string{ //nolint:gosec // made up
		"➤token: abcdef":                "➤token: ***",
		"token: abc➤def":                "token: ➤***",
		"{token: abcdef➤, a: b}":        "{token: ***➤, a: b}",
		"{key: a, auth: bcdefg, ➤c: d}": "{key: ***, auth: ***, ➤c: d}",
		"[{token: a}, ➤b]":              "[{token: ***}, ➤b]",
		"{keys: [a, [b], c], d: ➤e}":    "{keys: [***, [***], ***], d: ➤e}",
		"➤auth: {header: a, b: c}":      "➤auth: {header: a, b: ***}",
		"➤keys: [env:A, file:a, env:-]": "➤keys: [env:A, file:a, ***]",

		"➤{URL: a, read_url: a, valu: a, vlaeu: a, val: a, vaxxx: a}": "➤{URL: ***, read_url: ***, valu: ***, vlaeu: ***, val: a, vaxxx: a}",

		"➤a: b # c":                  "➤a: b",
		"keys:\n- a\n- ➤b\nc: d":     "- ➤***",
		"keys:\n- a\nc: ➤d":          "c: ➤d",
		"- token: a\n- ➤b":           "- ➤b",
		"token: a\n  b\n➤  c":        "➤***",
		"token: 'a\n➤  b'\nc: d":     "➤***",
		"token: 'a\n  b'\nc: ➤d":     "c: ➤d",
		"a: [xoxb-123456➤, b]":       "a: [***➤, b]",
		"a: xoxb-12➤3456":            "a: ➤***",
		"ä: https://user:word@➤host": "ä: https://***@➤host",
		// Files that cannot be taken apart.
		"➤a: 'b token: c":           "➤a: 'b token: ***",
		"➤a: 'b token: env:C":       "➤a: 'b token: env:C",
		"a: 'b token:\n\n  c\n  ➤d": "  ➤***",
		"a: 'b token:\n  ➤env:D":    "  ➤env:D",
		"a: 'b token:\n c\n  ➤d":    "  ➤d",
		"a: 'b token:\n➤d":          "➤d",
	} {
		before, after, _ := strings.Cut(text, "➤")
		lines := strings.Split(before, "\n")
		d := &Decoder{}
		d.ReadDocuments("f", []byte(before+after), func(ast.Node) {})
		got, col := d.Src.blanked(len(lines), len([]rune(lines[len(lines)-1]))+1)
		assert.Equal(t, want, string([]rune(got)[:col-1])+"➤"+string([]rune(got)[col-1:]), text)
	}
}

func TestAnExcerptIsOfTheColumnsAroundTheCaret(t *testing.T) {
	t.Parallel()
	a := func(n int) string { return strings.Repeat("a", n) }
	for _, c := range []struct {
		line, want string
		col, caret int
	}{
		{"a\x1b", "a\ufffd", 0, 0},
		{"a", "a", 9, 1},
		{a(120), a(120), 100, 99},
		{a(121), a(120) + "…", 1, 0},
		{a(101), "…" + a(100), 101, 100},
		{a(200), "…" + a(119) + "…", 150, 100},
	} {
		assert.Equal(t, "    1 | "+c.want+"\n      | "+strings.Repeat(" ", c.caret)+"^", Pos{NewSource("f", c.line), 1, c.col}.excerpt())
	}
}

func TestALineThatIsNotThereIsEmpty(t *testing.T) {
	t.Parallel()
	d := &Decoder{Src: NewSource("f", "a")}
	for line, want := range []string{"", "a", ""} {
		at := Pos{d.Src, line, 1}
		assert.Equal(t, []string{want, want, want}, []string{at.text(), string(d.LineOf(line)), string(d.Src.runes(line))})
		assert.Equal(t, want == "", at.excerpt() == "")
		assert.Empty(t, Pos{Line: line}.text()+Pos{Line: line}.excerpt())
	}
}

func TestALetterOfAConditionIsFoundHoweverItIsEscaped(t *testing.T) {
	t.Parallel()
	for _, c := range []struct {
		raw, text string
		width     func([]rune, rune) int
		want      []int
	}{
		{"ab", "ab", plainWidth, []int{1, 2, 3}},
		{"ax", "ab", plainWidth, nil},
		{"a", "ab", plainWidth, nil},
		{"aa''", "aa'", singleWidth, []int{1, 2, 3, 5}},
		{"'a'", "'a'", singleWidth, []int{1, 2, 3, 4}},
		{`\x61\u0061\U00000061a\"`, `aaaa"`, doubleWidth, []int{1, 5, 11, 21, 22, 24}},
		{`\`, "a", doubleWidth, nil},
	} {
		got, ok := spelled([]rune(c.raw), []rune(c.text), 1, c.width)
		assert.Equal(t, c.want, got, c.raw)
		assert.Equal(t, c.want != nil, ok, c.raw)
	}
	in := StringPos{value: Pos{Line: 7}, lines: []innerLine{{line: 8, columns: []int{3, 4}}}}
	assert.Equal(t, []Pos{{Line: 7}, {Line: 8, Col: 3}, {Line: 8, Col: 4}, {Line: 7}}, []Pos{in.Pos(0, 0), in.Pos(1, -1), in.Pos(1, 9), in.Pos(2, 0)})
}

func TestTheNumberOfProblemsIsBounded(t *testing.T) {
	t.Parallel()
	var many Problems
	for i := range 502 {
		many = append(many, Problem{Line: i})
	}
	assert.Len(t, SortProblems(many[:500], nil), 500)
	assert.Equal(t, Problems{{Message: "2 more problems are not shown"}}, SortProblems(many, nil)[500:])
}

func TestASizeIsShownAsItIsWritten(t *testing.T) {
	t.Parallel()
	for text, size := range map[string]int64{"0": 0, "1023": 1023, "1KiB": 1024, "1025": 1025, "1025KiB": 1025 << 10, "1MiB": 1 << 20} {
		got, _ := parseSize(text)
		assert.Equal(t, size, got)
		assert.Equal(t, text, FormatSize(size))
	}
}

func TestOnlyWordsThatTouchAColonInAListAreOne(t *testing.T) {
	t.Parallel()
	for text, want := range map[string]string{
		"{a: [env:A, b]}": "{ a : [ env:A , b ] }", "{a: [b: c]}": "{ a : [ b : c ] }", "{a: [b:'c']}": "{ a : [ b : c ] }",
		"{a: ['b':c]}": "{ a : [ b : c ] }", "{a: [], b:c}": "{ a : [ ] , b : c }", "{a: [b:c": "{ a : [ b:c", "][a": "] [ a",
	} {
		var got []string
		tokens := rejoin(lexer.Tokenize(text))
		for i, tk := range tokens {
			got = append(got, tk.Value)
			assert.True(t, i == 0 || tk.Prev == tokens[i-1] && tk.Prev.Next == tk, "%s: token %d is in the chain", text, i)
		}
		assert.Equal(t, want, strings.Join(got, " "))
	}
}
