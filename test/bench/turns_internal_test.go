package main

import (
	"context"
	"math"
	"testing"

	"github.com/stretchr/testify/require"
)

func TestByTurnsCancelsADriftInSpeed(t *testing.T) {
	t.Parallel()
	speed := 1000.0
	at := func(share float64) probe {
		return func(context.Context, string) (figures, error) {
			speed *= 0.95
			return figures{perSecond: share * speed}, nil
		}
	}
	got, err := byTurns(t.Context(), 10, [2]probe{at(1), at(0.8)})
	require.NoError(t, err)
	require.Len(t, got[perSecond], 10)
	ratio, low, high := got[perSecond].ratio()
	require.InDelta(t, 0.8, ratio, 1e-9)
	require.InDelta(t, 0.8*math.Pow(0.95, 4.0/3), low, 1e-9)
	require.InDelta(t, 0.8/math.Pow(0.95, 4.0/3), high, 1e-9)
}

func TestByTurnsChargesLeftoverWorkToItsOwnSide(t *testing.T) {
	t.Parallel()
	leftover := 0.0
	leaving := func(work float64) probe {
		return func(context.Context, string) (figures, error) {
			rate := 1000 * (1 - leftover)
			leftover = work
			return figures{perSecond: rate}, nil
		}
	}
	got, err := byTurns(t.Context(), 10, [2]probe{leaving(0), leaving(0.2)})
	require.NoError(t, err)
	ratio, _, _ := got[perSecond].ratio()
	require.InDelta(t, 0.8, ratio, 1e-9)
}

func TestALimitIsMissedOnlyBeyondTheNoise(t *testing.T) {
	t.Parallel()
	half, triple := pairs{{10, 5}, {10, 5.1}, {20, 10}}, pairs{{5, 15}, {5.1, 15}, {10, 30}}
	require.True(t, half.misses(perSecond, leastRate))
	require.False(t, half.misses(medianMS, mostDelay))
	require.True(t, triple.misses(medianMS, mostDelay))
	require.False(t, triple.misses(perSecond, leastRate))
	require.False(t, triple.misses(storedKB, noLimit))
	require.False(t, pairs{{10, 3}, {10, 15}, {10, 6}}.misses(perSecond, leastRate), "the turns disagree")
	require.True(t, pairs{{10, 12}}.misses(memoryMiB, mostUsage), "measured once")
	require.False(t, pairs{{10, 11}}.misses(totalCPU, mostUsage))
}
