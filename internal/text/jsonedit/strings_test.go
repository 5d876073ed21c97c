package jsonedit_test

import (
	"io"
	"strings"
	"testing"
	"testing/iotest"

	"github.com/stretchr/testify/require"

	"countersign/internal/text/jsonedit"
)

func blanked(src io.Reader) (string, error) {
	out, err := io.ReadAll(jsonedit.ReplaceStrings(src, func(name string) bool { return name == "a" }, func(string) string { return "" }))
	return string(out), err
}

func TestReplaceStringsKeepsEveryOtherByte(t *testing.T) {
	t.Parallel()
	for document, want := range map[string]string{
		` { "a" : "x\"y" , "b":"a", "c":"\u00e9", "n":1.50 } `: ` { "a" : "" , "b":"a", "c":"\u00e9", "n":1.50 } `,
		`[{"\u0061":"x","a":"y"},"a","x",{"a":["x"]}]`:         `[{"\u0061":"","a":""},"a","x",{"a":["x"]}]`,
		`{"a":{"b":"x","a":"x"}}` + "\n" + `{"a":null}`:        `{"a":{"b":"x","a":""}}` + "\n" + `{"a":null}`,
		`{"a":"x",<html>and more`:                              `{"a":"",<html>and more`,
		"":                                                     "",
	} {
		for _, src := range []io.Reader{iotest.DataErrReader(strings.NewReader(document)), iotest.OneByteReader(strings.NewReader(document))} {
			got, err := blanked(src)
			require.NoError(t, err)
			require.Equal(t, want, got)
		}
	}
}

func TestReplaceStringsFailsWithItsSource(t *testing.T) {
	t.Parallel()
	got, err := blanked(strings.NewReader(`{"a":"the start of a secr`))
	require.ErrorIs(t, err, io.ErrUnexpectedEOF)
	require.Equal(t, `{"a"`, got)
	got, err = blanked(io.MultiReader(strings.NewReader(`{"b":"x`), iotest.ErrReader(io.ErrClosedPipe)))
	require.ErrorIs(t, err, io.ErrClosedPipe)
	require.Equal(t, `{"b":"x`, got)
}
