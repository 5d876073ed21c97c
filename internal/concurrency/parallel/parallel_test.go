package parallel_test

import (
	"slices"
	"sync/atomic"
	"testing"

	"github.com/stretchr/testify/require"

	"countersign/internal/concurrency/parallel"
)

func TestMapRunsItemsAtOnceAndKeepsTheirOrder(t *testing.T) {
	t.Parallel()
	third := make(chan struct{})
	got := parallel.Map(3, slices.Values([]int{1, 2, 3, 4, 5}), func(n int) int {
		switch n {
		case 1:
			<-third // this blocks forever unless three run at once
		case 3:
			close(third)
		}
		return n * 10
	})
	require.Equal(t, []int{10, 20, 30, 40, 50}, slices.Collect(got))
}

func TestMapStopsReadingAndWaitsAfterABreak(t *testing.T) {
	t.Parallel()
	var finished atomic.Int64
	for range parallel.Map(2, slices.Values(make([]int, 100)), func(int) int64 { return finished.Add(1) }) {
		break
	}
	require.EqualValues(t, 3, finished.Load())
}
