package console

import (
	"testing"

	"github.com/stretchr/testify/require"
)

// A page is parsed when it is first shown, so the service's start finds no mistake in one.
func TestEveryPageParses(t *testing.T) {
	t.Parallel()
	require.Contains(t, pages, "ticket")
	for name, parse := range pages {
		require.NotPanics(t, func() { parse() }, name)
	}
}
