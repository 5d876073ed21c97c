package urlpath_test

import (
	"testing"

	"github.com/stretchr/testify/require"

	"countersign/policy/urlpath"
)

func TestExpandKeepsVariablesInTheirSegments(t *testing.T) {
	t.Parallel()
	for _, c := range []struct{ route, template, path, want string }{
		{"/c/{id}/erase", "/c/{id}", "/c/42/erase", "/c/42"},
		{"/c/{id}", "/c/{id}/about", "/c/a%3Fb%2B", "/c/a%3Fb%2B/about"},
		{"/f/{path...}", "/meta/{path...}", "/f/a/b.txt", "/meta/a/b.txt"},
		{"/c/{id}", "/c/{id}", "/c/a%2Fb", "/c/a%2Fb"},
		{"/c/{id}", "/c/{id}/about", "/c/a%2Fb", ""},
		{"/c/{id}", "/c/{id}/about", "/c/a;b", ""},
	} {
		route, err := urlpath.Parse(c.route)
		require.NoError(t, err)
		template, err := urlpath.Parse(c.template)
		require.NoError(t, err)
		got, ok := template.Expand(route, c.path, false)
		require.Equal(t, c.want, got, c.path)
		require.Equal(t, c.want != "", ok, c.path)
	}
}
