package api

import (
	"context"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"countersign/internal/deadline"
)

// enqueue starts n requests and returns once they all wait or have returned.
func enqueue(ctx context.Context, l *submitSlots, n, limit int) chan bool {
	results := make(chan bool, n)
	for range n {
		go func() { results <- l.Acquire(ctx, "busy", limit) }()
	}
	synctest.Wait()
	return results
}

func TestFullQueueRefusesOnlyThatCaller(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		var l submitSlots
		require.Len(t, enqueue(t.Context(), &l, 2, 2), 2)
		results := enqueue(t.Context(), &l, submitQueueLength+1, 2)
		require.Len(t, results, 1)
		require.False(t, <-results, "the request beyond the queue is refused at once")
		require.True(t, l.Acquire(t.Context(), "other", 2))

		l.Release("busy")
		synctest.Wait()
		require.Len(t, results, 1)
		require.True(t, <-results, "the slot goes to a waiting request")
		for range submitQueueLength - 1 {
			require.False(t, <-results, "the others time out")
		}
	})
}

func TestCancelledRequestTakesNoSlot(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		var l submitSlots
		require.True(t, l.Acquire(t.Context(), "busy", 1))
		ctx, cancel := context.WithCancel(t.Context())
		results := enqueue(ctx, &l, 1, 1)
		cancel()
		require.False(t, <-results)
		l.Release("busy")
		require.True(t, l.Acquire(t.Context(), "busy", 1))
	})
}

func TestLoweredLimitAppliesAsSlotsAreReleased(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		var l submitSlots
		require.Len(t, enqueue(t.Context(), &l, 2, 2), 2)
		results := enqueue(t.Context(), &l, 1, 1)
		l.Release("busy")
		synctest.Wait()
		require.Empty(t, results)
		l.Release("busy")
		require.True(t, <-results)
	})
}

func TestFloodingCallerGetsFewerSlotsOnlyBesideAnother(t *testing.T) {
	t.Parallel()
	const limit = defaultSubmitting
	for name, c := range map[string]struct {
		otherAgo       time.Duration
		waiting, slots int
	}{
		"flood beside another caller": {time.Second, submitQueueLength + 1, floodLimit},
		"flood alone":                 {activeFor, submitQueueLength + 1, limit},
		"burst that fits the queue":   {time.Second, submitQueueLength, limit},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			synctest.Test(t, func(t *testing.T) {
				var l submitSlots
				require.True(t, l.Acquire(t.Context(), "other", limit))
				time.Sleep(c.otherAgo) //nolint:forbidigo // the bubble's clock
				require.Len(t, enqueue(t.Context(), &l, limit, limit), limit)
				results := enqueue(t.Context(), &l, c.waiting, limit)
				refused := len(results)
				for range limit {
					l.Release("busy")
				}
				synctest.Wait()
				require.Len(t, results, refused+c.slots)

				time.Sleep(deadline.Of(submitQueueWait)) //nolint:forbidigo // the bubble's clock
				synctest.Wait()
				require.Len(t, enqueue(t.Context(), &l, limit-c.slots, limit), limit-c.slots, "an empty queue ends the flood")
			})
		})
	}
}
