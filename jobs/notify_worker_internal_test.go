package jobs

import (
	"context"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"
)

// idle advances the clock of a synctest bubble.
func idle(d time.Duration) { <-time.After(d) } //nolint:forbidigo // synctest's clock

func TestJobBatcherPausesAfterEachBatch(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		var batches [][]int
		var began []int64
		start := time.Now() //nolint:forbidigo // synctest's clock
		b := newJobBatcher(func(_ context.Context, items []int) error {
			batches, began = append(batches, items), append(began, time.Since(start).Milliseconds()) //nolint:forbidigo // synctest's clock
			idle(30 * time.Millisecond)
			return nil
		})
		var all sync.WaitGroup
		for n := range 5 { // at 0, 40, 80, 120 and 160 ms
			all.Go(func() { _ = b.Do(t.Context(), "", []int{n}) })
			idle(40 * time.Millisecond)
		}
		all.Wait()
		idle(time.Second)
		require.NoError(t, b.Do(t.Context(), "", []int{5}))
		require.Equal(t, [][]int{{0}, {1, 2, 3}, {4}, {5}}, batches)
		require.Equal(t, []int64{1, 151, 301, 1332}, began)
	})
}

func TestJobsOfOneFetchShareABatch(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		var batches [][]int
		b := newJobBatcher(func(_ context.Context, items []int) error {
			batches = append(batches, items)
			return nil
		})
		var all sync.WaitGroup
		for n := range 3 {
			all.Go(func() { _ = b.Do(t.Context(), "", []int{n}) })
			synctest.Wait()
		}
		all.Wait()
		require.Equal(t, [][]int{{0, 1, 2}}, batches)
	})
}
