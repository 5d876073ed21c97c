package api

import (
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"
)

func TestAFloodWaitsForOthersAndGoesOnOneAtATime(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		var c crossing
		on := make(chan func(), 3)
		first := c.goFirst()
		for range cap(on) {
			go func() { on <- c.giveWay(time.Hour) }()
		}
		for range cap(on) {
			synctest.Wait()
			require.Empty(t, on)
			first()
			synctest.Wait()
			require.Len(t, on, 1)
			first = c.goFirst() // whoever waits
			(<-on)()
		}
		first()
		require.Zero(t, c.on)
	})
}

// A body that never comes keeps its submit under way.
func TestNobodyCanMakeAFloodPileUp(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		var c crossing
		defer c.goFirst()()
		for range 1000 {
			go func() { c.giveWay(giveWayFor)() }()
		}
		<-time.NewTimer(giveWayFor).C
		synctest.Wait()
		require.Empty(t, c.line)
		require.Equal(t, 1, c.on)
	})
}
