package display_test

import (
	"testing"

	"github.com/stretchr/testify/require"

	"countersign/internal/call/display"
)

func TestURL(t *testing.T) {
	t.Parallel()
	for text, want := range map[string]string{
		"/m%C3%BCller/a%20b":                    "/müller/a b",
		"/%E6%9D%B1%E4%BA%AC?q=a%40b&r=%26%3D":  "/東京?q=a@b&r=%26%3D",
		"/%D0%9C%D0%BE%D1%81%D0%BA%D0%B2%D0%B0": "/Москва",
	} {
		require.Equal(t, want, display.URL(text))
	}
	for why, text := range map[string]string{
		"delimiters": "/a%2Fb%3Fc%23d", "double encoding": "/%252F", "broken escape": "/%%32F", "not UTF-8": "/%FF", "line break": "/a%0Ab",
		"direction override": "/a%E2%80%AEb", "mixed scripts": "/%D0%B0dmin", "only lookalikes": "/%D1%80%D0%B0%D1%83",
		"division slash": "/a%E2%88%95b", "full width": "/%EF%BD%81", "trailing space": "/a%20", "not ASCII": "/é%C3%A9",
	} {
		require.Equal(t, text, display.URL(text), why)
	}
}

func TestFormRefusesWhatServersReadDifferently(t *testing.T) {
	t.Parallel()
	for _, body := range []string{"", "a", "a=1;b=2", "a=%zz", "a=%FF", "a%3Db=1", "a=1&&b=2"} {
		_, ok := display.FormFields([]byte(body))
		require.False(t, ok, body)
	}
	fields, ok := display.FormFields([]byte("a%5B0%5D=x+y&b="))
	require.True(t, ok)
	require.Equal(t, []display.Field{{Name: "a[0]", Value: "x y", Bytes: 12}, {Name: "b", Bytes: 3}}, fields)
}

func TestJSONVisitsEveryValue(t *testing.T) {
	t.Parallel()
	var got []string
	require.True(t, display.JSONLeaves([]byte(` {"a" : 1.50, "a":[ "x:", {} ], "":null}`), func(f display.Leaf) { got = append(got, f.Name()+"="+f.Value) }))
	require.Equal(t, []string{"a=1.50", `a[0]="x:"`, "a[1]={}", `""=null`}, got)
	for _, body := range []string{"", "1", `"a"`, "{", "{}{}"} {
		require.False(t, display.JSONLeaves([]byte(body), func(display.Leaf) {}), body)
	}
}
