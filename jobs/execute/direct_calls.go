package execute

import (
	"context"
	"fmt"
	"sync"
	"time"

	"countersign/internal/deadline"
)

// cancelGrace is how long Stop waits for cancelled direct calls to record their outcome.
const cancelGrace = 5 * time.Second

// directCalls tracks the running direct calls. It accepts calls between Start and Stop.
type directCalls struct {
	mu      sync.Mutex
	open    bool
	life    context.Context //nolint:containedctx // ends when new calls are refused
	end     context.CancelFunc
	next    int
	cancels map[int]context.CancelFunc
	running sync.WaitGroup
}

func (d *directCalls) accept() {
	d.mu.Lock()
	defer d.mu.Unlock()
	d.open, d.cancels = true, make(map[int]context.CancelFunc)
	d.life, d.end = context.WithCancel(context.Background())
}

// accepting returns a context that ends when new calls are refused. Only a call that has entered may use it.
func (d *directCalls) accepting() context.Context {
	d.mu.Lock()
	defer d.mu.Unlock()
	return d.life
}

// enter reports whether new calls are accepted. The caller must call leave when it ends.
func (d *directCalls) enter(cancel context.CancelFunc) (leave func(), ok bool) {
	d.mu.Lock()
	defer d.mu.Unlock()
	if !d.open {
		return nil, false
	}
	n := d.next
	d.next++
	d.cancels[n] = cancel
	d.running.Add(1)
	return func() {
		d.mu.Lock()
		defer d.mu.Unlock()
		delete(d.cancels, n)
		d.running.Done()
	}, true
}

// stopping reports whether new calls are refused.
func (d *directCalls) stopping() bool {
	d.mu.Lock()
	defer d.mu.Unlock()
	return !d.open
}

func (d *directCalls) refuse() {
	d.mu.Lock()
	defer d.mu.Unlock()
	if d.open {
		d.end()
	}
	d.open = false
}

// drain waits for the running calls. If ctx ends first, it cancels them, waits briefly for their outcomes to be
// recorded, and returns ctx's error.
func (d *directCalls) drain(ctx context.Context) error {
	done := make(chan struct{})
	go func() {
		defer close(done)
		d.running.Wait()
	}()
	select {
	case <-done:
		return nil
	case <-ctx.Done():
	}
	d.cancelAll()
	grace := time.NewTimer(deadline.Of(cancelGrace))
	defer grace.Stop()
	select {
	case <-done:
	case <-grace.C:
	}
	return fmt.Errorf("direct calls were cancelled: %w", ctx.Err())
}

func (d *directCalls) cancelAll() {
	d.mu.Lock()
	defer d.mu.Unlock()
	for _, cancel := range d.cancels {
		cancel()
	}
}
