package jsonedit_test

import (
	"testing"

	"github.com/stretchr/testify/require"

	"countersign/internal/text/jsonedit"
)

func TestWithoutMembers(t *testing.T) {
	t.Parallel()
	paths := []jsonedit.Path{{"a"}, {"list", "1", "a"}}
	for document, want := range map[string]string{
		`{"a":null}`: `{}`,
		`{"z":1.50, "\u0061":null, "b":"\u00e9<"}`: `{"z":1.50,"b":"\u00e9<"}`,
		`{"a":null,"b":{"a": null}}`:               `{"b":{"a": null}}`,
		`{"list":[{"a":null},{"a":null}]}`:         `{"list":[{"a":null},{}]}`,
		`{"list":7}`:                               `{"list":7}`,
	} {
		got, err := jsonedit.WithoutMembers([]byte(document), paths)
		require.NoError(t, err)
		require.Equal(t, want, string(got))
	}
	for _, malformed := range []string{``, `{"a":`, `{"list":[`, `{"list":[1}}`} {
		_, err := jsonedit.WithoutMembers([]byte(malformed), paths)
		require.Error(t, err, malformed)
	}
}
