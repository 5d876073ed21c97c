package tickets

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"countersign/internal/concurrency/batch"
)

func TestSubmitRatesCoverTwoWindows(t *testing.T) {
	t.Parallel()
	var rates submitRates
	now := time.Unix(1_800_000_000, 0)
	require.Equal(t, 1, rates.add("busy", now))
	require.Equal(t, 2, rates.add("busy", now))
	require.Equal(t, 1, rates.add("quiet", now))
	require.Equal(t, 3, rates.add("busy", now.Add(heavyCallerWindow+time.Second)))
	require.Equal(t, 2, rates.add("busy", now.Add(2*heavyCallerWindow+2*time.Second)))
}

func TestFewItemsWaitForLargerRunningBatches(t *testing.T) {
	t.Parallel()
	require.Zero(t, parallelDelay(batch.Load{Queued: 1}))
	require.Zero(t, parallelDelay(batch.Load{Queued: 1, Running: 1}))
	require.Equal(t, parallelPoll, parallelDelay(batch.Load{Queued: 1, Running: 2}))
	require.Zero(t, parallelDelay(batch.Load{Queued: 1, Running: 2, Waited: maxParallelDelay}))
	require.Zero(t, parallelDelay(batch.Load{Queued: minParallelBatch, Running: maxSubmits}))
}
