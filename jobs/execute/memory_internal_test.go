package execute

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"golang.org/x/sync/semaphore"
)

func TestASmallResponseFreesItsSurplus(t *testing.T) {
	t.Parallel()
	const limit = 8 << 20
	m := responseMemory{semaphore.NewWeighted(2*limit - 1)}
	first, ok := m.reserve(t.Context(), limit, 0, nil)
	require.True(t, ok)
	_, ok = m.reserve(t.Context(), limit, time.Millisecond, nil)
	require.False(t, ok)
	gone := make(chan struct{})
	close(gone)
	_, ok = m.reserve(t.Context(), limit, time.Hour, gone)
	require.False(t, ok, "the client has left")
	_, ok = m.reserve(t.Context(), smallResponse, 0, nil)
	require.True(t, ok, "the default needs no reservation")

	first.shrink(100)
	first.shrink(limit) // a reservation never grows
	second, ok := m.reserve(t.Context(), limit, 0, nil)
	require.True(t, ok)
	for _, r := range []*reservation{first, first, second, nil} {
		r.shrink(0)
	}
	require.True(t, m.bytes.TryAcquire(2*limit-1), "all of it is free again")
}
