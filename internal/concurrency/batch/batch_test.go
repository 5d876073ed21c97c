package batch_test

import (
	"context"
	"errors"
	"slices"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"countersign/internal/concurrency/batch"
)

var errBad, errDown = errors.New("bad item"), errors.New("down")

// rig records batches. An item's key is its first letter. An item that ends in "!" blocks its batch until release.
type rig struct {
	*batch.Batcher[string]

	t       *testing.T
	gate    chan struct{}
	mu      sync.Mutex
	batches []string
}

func withRig(t *testing.T, c batch.Config[string], test func(*rig)) {
	t.Helper()
	synctest.Test(t, func(t *testing.T) {
		r := &rig{t: t, gate: make(chan struct{})}
		c.Run, c.Fatal = r.run, func(err error) bool { return errors.Is(err, errDown) }
		r.Batcher = batch.New(c)
		test(r)
	})
}

func (r *rig) run(ctx context.Context, items []string) error {
	r.mu.Lock()
	r.batches = append(r.batches, strings.Join(items, " "))
	r.mu.Unlock()
	switch {
	case strings.HasSuffix(items[0], "!"):
		select {
		case <-r.gate:
		case <-ctx.Done():
			return errDown
		}
	case slices.Contains(items, "panic"):
		panic("mine")
	case slices.Contains(items, "bad"):
		return errBad
	case slices.Contains(items, "down"):
		return errDown
	}
	return nil
}

func (r *rig) add(items ...string) (calls []*batch.Call[string]) {
	for _, item := range items {
		call, err := r.Add(r.t.Context(), item[:1], item)
		require.NoError(r.t, err)
		calls = append(calls, call)
		synctest.Wait()
	}
	return calls
}

func (r *rig) release() []string {
	close(r.gate)
	synctest.Wait()
	return r.batches
}

func TestKeysAreServedRoundRobin(t *testing.T) {
	t.Parallel()
	withRig(t, batch.Config[string]{MaxSize: 4}, func(r *rig) {
		r.add("x!", "a1", "a2", "a3", "a4", "b1", "c1")
		require.Equal(t, []string{"x!", "a1 b1 c1 a2", "a3 a4"}, r.release())
	})
}

func TestFullQueueAcceptsOnlyNewKeys(t *testing.T) {
	t.Parallel()
	withRig(t, batch.Config[string]{MaxQueued: 3, MaxWait: time.Second}, func(r *rig) {
		r.add("x!", "a1")
		time.Sleep(2 * time.Second) //nolint:forbidigo // synctest's clock
		require.ErrorIs(t, r.Do(r.t.Context(), "a", "a2"), batch.ErrFull, "a1 has waited too long")
		r.add("b1", "b2")
		require.ErrorIs(t, r.Do(r.t.Context(), "b", "b3"), batch.ErrFull)
		r.add("c1")
		require.Equal(t, []string{"x!", "a1 b1 c1 b2"}, r.release())
	})
}

func TestBlockedKeyDoesNotDelayOtherKeys(t *testing.T) {
	t.Parallel()
	withRig(t, batch.Config[string]{Workers: 2, PerKey: true}, func(r *rig) {
		r.add("a!", "a1", "a2", "b1")
		require.Equal(t, []string{"a!", "b1", "a1 a2"}, r.release())
	})
}

func TestBadItemFailsOnlyItsCaller(t *testing.T) {
	t.Parallel()
	withRig(t, batch.Config[string]{MaxSize: 2}, func(r *rig) {
		calls := r.add("x!", "a", "bad", "c", "panic", "e", "down")
		r.release()
		require.NoError(t, calls[1].Wait())
		require.ErrorIs(t, calls[2].Wait(), errBad)
		require.NoError(t, calls[3].Wait())
		require.PanicsWithValue(t, "mine", func() { _ = calls[4].Wait() })
		require.ErrorIs(t, calls[5].Wait(), errDown, "a fatal error reaches the whole batch")
	})
}

func TestCancelledCaller(t *testing.T) {
	t.Parallel()
	for await, want := range map[bool]error{true: errDown, false: context.Canceled} {
		withRig(t, batch.Config[string]{AwaitResult: await}, func(r *rig) {
			first, cancelFirst := context.WithCancel(r.t.Context())
			running, err := r.Add(first, "", "x!")
			require.NoError(t, err)
			synctest.Wait()
			second, cancelSecond := context.WithCancel(r.t.Context())
			cancelSecond()
			require.ErrorIs(t, r.Do(second, "", "queued"), context.Canceled)
			cancelFirst()
			require.ErrorIs(t, running.Wait(), want)
			synctest.Wait()
			require.Equal(t, []string{"x!"}, r.release(), "the withdrawn item never runs")
		})
	}
}

func TestDelayAndTimeout(t *testing.T) {
	t.Parallel()
	linger := func(l batch.Load) time.Duration { return time.Second - l.Waited }
	withRig(t, batch.Config[string]{Delay: linger, Timeout: time.Minute}, func(r *rig) {
		require.ErrorIs(t, r.add("x!", "a")[1].Wait(), errDown)
		require.Equal(t, []string{"x! a"}, r.release())
	})
}

func TestDelaySeesTheRunningItems(t *testing.T) {
	t.Parallel()
	untilAsMany := func(l batch.Load) time.Duration { return time.Duration(min(l.Running-l.Queued, 1)) * time.Second }
	withRig(t, batch.Config[string]{Workers: 3, Delay: untilAsMany}, func(r *rig) {
		r.add("x!", "y!", "a")
		require.Equal(t, 1, r.Len(), "one item does not start a batch beside two")
		require.NoError(t, r.add("b")[0].Wait())
		require.Equal(t, []string{"x!", "y!", "a b"}, r.release())
	})
}

func TestLoaderFetchesEachKeyOnce(t *testing.T) {
	t.Parallel()
	loader := batch.NewLoader(batch.LoaderConfig[int, int]{Workers: 2, Fetch: func(_ context.Context, keys []int) (map[int]int, error) {
		out := map[int]int{}
		for _, k := range keys {
			out[k] += 10 * k
		}
		delete(out, 0)
		return out, nil
	}})
	var wg sync.WaitGroup
	for i := range 200 {
		wg.Go(func() {
			value, found, err := loader.Load(t.Context(), i%3)
			if err != nil || found != (i%3 != 0) || value != 10*(i%3) {
				t.Errorf("Load(%d) = %d, %t, %v", i%3, value, found, err)
			}
		})
	}
	wg.Wait()
}
