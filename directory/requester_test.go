package directory_test

import (
	"testing"

	"github.com/stretchr/testify/require"

	"countersign/internal/slack/wire"
	"countersign/slack/emulator"
)

// The gate reads this code to tell the caller which scope is missing.
func TestFailedLookupOfARequesterCarriesSlacksCode(t *testing.T) {
	t.Parallel()
	w := setup(t, func(c *emulator.Config) { c.Scopes = emulator.DefaultScopes() })
	_, err := w.source().WithRequester(t.Context(), w.config.Load(), "gil@example.com")
	var failure *wire.Failure
	require.ErrorAs(t, err, &failure)
	require.Equal(t, "missing_scope", failure.Code)
}
