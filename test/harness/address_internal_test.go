package harness

import (
	"testing"

	"github.com/stretchr/testify/require"
)

// Test packages run side by side, and their process IDs are close. Both then try the same ports.
func TestTwoProcessesNeverGetTheSameAddress(t *testing.T) {
	t.Parallel()
	first, err := freeAddressFrom(t.Context(), lowestPort)
	require.NoError(t, err)
	second, err := freeAddressFrom(t.Context(), lowestPort)
	require.NoError(t, err)
	require.NotEqual(t, first, second, "the first address is reserved, although nothing listens on it yet")
}
