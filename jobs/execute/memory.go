package execute

import (
	"context"
	"runtime/debug"
	"sync"
	"time"

	"golang.org/x/sync/semaphore"
)

const (
	// smallResponse is the default max_response. The shares are enough to bound calls that keep no more than that.
	smallResponse = 1 << 20
	// minResponseMemory has room for two of the largest responses.
	minResponseMemory = 16 << 20
	// memoryWait is how long an execution waits for memory. The call is then postponed. A waiting request has that much
	// patience beyond the upstream's timeout.
	memoryWait = 25 * time.Second
)

// responseMemory bounds the bytes of the large responses that this process may have to hold at once. A call reserves its
// upstream's max_response before its send intent, so that a call which was sent never waits for memory.
type responseMemory struct{ bytes *semaphore.Weighted }

// newResponseMemory takes an eighth of Go's memory limit. Storing a response copies it, and garbage doubles the heap.
func newResponseMemory() responseMemory {
	return responseMemory{semaphore.NewWeighted(max(debug.SetMemoryLimit(-1)/8, minResponseMemory))}
}

// reserve waits up to wait for the memory of a response with the given limit. It gives up when gone is closed.
func (m responseMemory) reserve(ctx context.Context, limit int64, wait time.Duration, gone <-chan struct{}) (_ *reservation, ok bool) {
	if limit <= smallResponse {
		return nil, true
	}
	if !m.bytes.TryAcquire(limit) {
		ctx, cancel := context.WithTimeout(ctx, wait)
		defer cancel()
		go func() {
			select {
			case <-gone:
				cancel()
			case <-ctx.Done():
			}
		}()
		if m.bytes.Acquire(ctx, limit) != nil {
			return nil, false
		}
	}
	return &reservation{from: m.bytes, size: limit}, true
}

// reservation is the memory of one call. It is nil for a call that needs none.
type reservation struct {
	from *semaphore.Weighted

	mu   sync.Mutex
	size int64
}

// shrink frees all but size bytes.
func (r *reservation) shrink(size int64) {
	if r == nil {
		return
	}
	r.mu.Lock()
	defer r.mu.Unlock()
	if size < r.size {
		r.from.Release(r.size - size)
		r.size = size
	}
}

// reserveMemory reserves the memory for a response of an upstream, unless the execution has done so.
func (x *Execution) reserveMemory(ctx context.Context, upstream string, wait time.Duration) (ok bool) {
	if x.memory != nil {
		return true
	}
	u, _ := x.e.Policy().Upstream(upstream)
	x.memory, ok = x.e.memory.reserve(ctx, u.MaxResponseBytes, wait, x.client.gone)
	return ok
}
