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
	require.InDelta(t, 0.8*math.Pow(0.95, 2.0/3), low, 1e-9)
	require.InDelta(t, 0.8/math.Pow(0.95, 2.0/3), high, 1e-9)
}

func TestSlowerIgnoresNoise(t *testing.T) {
	t.Parallel()
	half, double := pairs{{10, 5}, {10, 5.1}, {20, 10}}, pairs{{5, 10}, {5.1, 10}, {10, 20}}
	require.True(t, half.slower(perSecond))
	require.False(t, half.slower(medianMS))
	require.True(t, double.slower(medianMS))
	require.False(t, double.slower(perSecond))
	require.False(t, pairs{{10, 3}, {10, 15}, {10, 6}}.slower(perSecond), "the turns disagree")
	require.False(t, pairs{{10, 9.5}, {10, 9.5}}.slower(perSecond), "within the tolerance")
	require.False(t, pairs{{10, 20}}.slower(memoryMiB), "measured once")
}
