package api

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"
)

func TestANewBurstWaitsOnceWhereOthersSubmit(t *testing.T) {
	t.Parallel()
	var b brake
	now := time.Unix(1_700_000_000, 0)
	after := func(d time.Duration) time.Duration {
		now = now.Add(d)
		b.took("other", time.Millisecond, now)
		require.Zero(t, b.delay("busy", burstFrom, now), "a few at a time")
		return b.delay("busy", burstFrom+1, now)
	}
	b.took("busy", time.Millisecond, now)
	require.Zero(t, b.delay("busy", submitsAtOnce, now), "alone")
	require.Zero(t, after(time.Second), "nor when somebody joins it")

	first := after(2 * burstsApart)
	require.Positive(t, first)
	require.Less(t, first, lineFor/2, "those in line outlast it")
	require.Equal(t, first-time.Microsecond, after(time.Microsecond), "all go on together")
	require.Zero(t, b.delay("busy", submitsAtOnce, now.Add(first)))
	for range 5 {
		require.Zero(t, after(burstsApart/2), "who keeps it up")
	}

	for range floodFrom {
		b.refused("busy", now)
	}
	require.Zero(t, after(0), "a flood is refused at once")
	require.Equal(t, first, after(floodFor), "and has to show anew that it is none")
	require.Zero(t, after(-time.Hour), "the clock is set back")
}
