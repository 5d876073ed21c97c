package ratelimit_test

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"countersign/internal/concurrency/ratelimit"
)

var epoch = time.Unix(1_700_000_000, 0)

func TestAllowsItsRateAndNoMore(t *testing.T) {
	t.Parallel()
	for name, c := range map[string]struct {
		n                int
		per, every, over time.Duration
		want             int
	}{
		"slower than the limit": {60, time.Minute, time.Second, time.Hour, 3600},
		"ten times as fast":     {60, time.Minute, 100 * time.Millisecond, time.Hour, 3600 + 59},
		"all at once":           {100, time.Hour, time.Millisecond, time.Second, 100},
		"one a second":          {1, time.Second, 10 * time.Millisecond, 10 * time.Second, 10},
		"not a divisor":         {7, time.Second, time.Millisecond, 10 * time.Second, 70 + 6},
		"faster than the clock": {9_999_999, time.Second, time.Millisecond, time.Second, 1000},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			l, allowed := ratelimit.New[string](1), 0
			for at := time.Duration(0); at < c.over; at += c.every {
				if l.Take("a", c.n, c.per, epoch.Add(at)).Allowed {
					allowed++
				}
			}
			require.Equal(t, c.want, allowed)
		})
	}
}

func TestForgetsTheLeastRecentlyUsedKey(t *testing.T) {
	t.Parallel()
	l := ratelimit.New[string](2)
	take := func(key string) bool { return l.Take(key, 1, time.Hour, epoch).Allowed }
	require.Equal(t, []bool{true, true, false, true}, []bool{take("a"), take("b"), take("a"), take("c")})
	require.False(t, take("a"))
	require.True(t, take("b"))
}

func TestClockSetBackDelaysByOneInterval(t *testing.T) {
	t.Parallel()
	l := ratelimit.New[string](1)
	l.Take("a", 10, time.Minute, epoch.Add(24*time.Hour))
	refused := l.Take("a", 10, time.Minute, epoch)
	require.Equal(t, ratelimit.Result{Reset: 6 * time.Second}, refused)
	require.True(t, l.Take("a", 10, time.Minute, epoch.Add(refused.Reset)).Allowed)
}
