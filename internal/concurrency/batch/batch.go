// Package batch combines concurrent calls into batches, so that they share a query or a commit.
//
// A worker takes the items that are queued and does not wait for more, unless Config.Delay says so.
// A lone item therefore runs at once, and batches grow with the load. Workers start on demand and
// exit when the queue is empty, so a Batcher has nothing to close.
package batch

import (
	"context"
	"errors"
	"log/slog"
	"runtime"
	"slices"
	"sync"
	"time"
)

// ErrFull means that the queue refused an item. See Config.MaxQueued and Config.MaxWait.
var ErrFull = errors.New("the queue is full")

// Config describes a Batcher. Only Run is required.
type Config[T any] struct {
	// Run processes a batch. It reports results for single items through the items themselves.
	//
	// If Run fails for several items, or panics, each caller runs its own item again as a batch of
	// one. A bad item then fails only its own caller. Run must be safe to repeat after a failure.
	Run func(ctx context.Context, items []T) error
	// Fatal reports whether an error affects all items alike, such as a lost connection.
	// Every caller gets such an error, and no item runs again.
	Fatal func(error) bool
	// Logger is told when the items of a failed batch run again. It may be nil.
	Logger *slog.Logger
	// Workers is how many batches run at once. Zero means one.
	Workers int
	// MaxSize is the most items in a batch. Zero means no limit.
	MaxSize int
	// Timeout bounds each call of Run. Zero means no limit.
	Timeout time.Duration
	// Delay returns how long a worker sleeps before it asks again. Zero or less starts a batch.
	// It is called under the Batcher's lock.
	Delay func(Load) time.Duration
	// MaxQueued and MaxWait bound the queue. An item is refused if that many are queued, or if the
	// oldest item of its key has waited that long. An item whose key has nothing queued is always
	// accepted. Zero means no limit.
	MaxQueued int
	MaxWait   time.Duration
	// PerKey puts only items of one key into a batch, and runs one batch per key at a time.
	// Without it, a batch takes items from all keys in round-robin order.
	PerKey bool
	// AwaitResult keeps a caller waiting for its running batch after its context has ended. A batch
	// of one is then cancelled with its caller. Without it, the caller returns and the batch goes on.
	AwaitResult bool
}

// Load is the state of a Batcher as Config.Delay sees it.
type Load struct {
	// Queued counts the waiting items, and Running the items of the batches in progress.
	Queued, Running int
	// Waited is the age of the oldest waiting item.
	Waited time.Duration
}

// Batcher runs items in batches. It is safe for concurrent use.
type Batcher[T any] struct {
	config Config[T]

	mu      sync.Mutex
	queue   queue[T]
	workers int
	running []string // for each running batch, the key of its first item
	items   int      // in the running batches
}

// New returns a Batcher.
func New[T any](c Config[T]) *Batcher[T] {
	c.Workers = max(c.Workers, 1)
	return &Batcher[T]{config: c}
}

// Call is an item that was added to a Batcher.
type Call[T any] struct {
	batcher *Batcher[T]
	ctx     context.Context //nolint:containedctx // the worker needs the caller's context
	key     string
	item    T
	added   time.Time

	done  chan struct{} // closed after err and retry are set
	err   error
	retry bool
}

// Do adds an item and waits for its result. Use the key "" if the items have no key.
func (b *Batcher[T]) Do(ctx context.Context, key string, item T) error {
	call, err := b.Add(ctx, key, item)
	if err != nil {
		return err
	}
	return call.Wait()
}

// Add queues an item, or returns ErrFull. The caller must call Wait once.
func (b *Batcher[T]) Add(ctx context.Context, key string, item T) (*Call[T], error) {
	b.mu.Lock()
	defer b.mu.Unlock()
	call := &Call[T]{batcher: b, ctx: ctx, key: key, item: item, added: now(), done: make(chan struct{})}
	if !b.queue.push(call, b.config.MaxQueued, b.config.MaxWait) {
		return nil, ErrFull
	}
	if b.workers < b.config.Workers {
		b.workers++
		go b.work()
	}
	return call, nil
}

// Len returns the number of queued items.
func (b *Batcher[T]) Len() int {
	b.mu.Lock()
	defer b.mu.Unlock()
	return b.queue.size
}

// Wait returns the result of the item. If the context ends while the item is still queued, the
// item never runs and Wait returns the context's error.
func (c *Call[T]) Wait() error {
	select {
	case <-c.done:
	case <-c.ctx.Done():
		if c.batcher.withdraw(c) || !c.batcher.config.AwaitResult {
			return c.ctx.Err()
		}
		<-c.done
	}
	if c.retry {
		return c.batcher.run(c.ctx, []T{c.item})
	}
	return c.err
}

func (b *Batcher[T]) withdraw(c *Call[T]) bool {
	b.mu.Lock()
	defer b.mu.Unlock()
	return b.queue.remove(c)
}

// work runs batches until none is left to take.
func (b *Batcher[T]) work() {
	for {
		// Go schedules a new goroutine ahead of the others. Yield, so that callers that are
		// ready to add their items get into this batch.
		runtime.Gosched()
		calls, delay := b.take()
		switch {
		case delay > 0:
			time.Sleep(delay) //nolint:forbidigo // a scheduling delay, independent of the injected clock
		case len(calls) == 0:
			return
		default:
			b.process(calls)
		}
	}
}

// take returns the next batch or a delay. If it returns neither, the worker must exit.
func (b *Batcher[T]) take() ([]*Call[T], time.Duration) {
	b.mu.Lock()
	defer b.mu.Unlock()
	if b.config.Delay != nil && b.queue.size > 0 {
		load := Load{Queued: b.queue.size, Running: b.items, Waited: now().Sub(b.queue.oldest())}
		if delay := b.config.Delay(load); delay > 0 {
			return nil, delay
		}
	}
	limit := b.config.MaxSize
	if limit == 0 {
		limit = b.queue.size
	}
	var calls []*Call[T]
	if b.config.PerKey {
		calls = b.queue.popOneKey(limit, b.running)
	} else {
		calls = b.queue.popRoundRobin(limit)
	}
	if len(calls) == 0 {
		b.workers--
		return nil, 0
	}
	b.running, b.items = append(b.running, calls[0].key), b.items+len(calls)
	return calls, 0
}

// process runs one batch and hands the result to its callers.
func (b *Batcher[T]) process(calls []*Call[T]) {
	retry, err := b.attempt(calls)
	b.mu.Lock()
	i := slices.Index(b.running, calls[0].key)
	b.running, b.items = slices.Delete(b.running, i, i+1), b.items-len(calls)
	b.mu.Unlock()
	for _, c := range calls {
		c.retry, c.err = retry, err
		close(c.done)
	}
}

// attempt runs a batch and reports whether each caller must run its item again.
func (b *Batcher[T]) attempt(calls []*Call[T]) (retry bool, err error) {
	defer func() {
		if recover() != nil {
			retry = true // the item at fault panics again, in its caller's goroutine
		}
	}()
	ctx := calls[0].ctx
	if len(calls) > 1 || !b.config.AwaitResult {
		ctx = context.WithoutCancel(ctx)
	}
	items := make([]T, len(calls))
	for i, c := range calls {
		items[i] = c.item
	}
	err = b.run(ctx, items)
	retry = err != nil && len(calls) > 1 && (b.config.Fatal == nil || !b.config.Fatal(err))
	if retry && b.config.Logger != nil {
		b.config.Logger.InfoContext(ctx, "a batch failed, so its items are retried one by one", slog.Int("items", len(items)), slog.Any("error", err))
	}
	return retry, err
}

func (b *Batcher[T]) run(ctx context.Context, items []T) error {
	if b.config.Timeout > 0 {
		var cancel context.CancelFunc
		ctx, cancel = context.WithTimeout(ctx, b.config.Timeout)
		defer cancel()
	}
	return b.config.Run(ctx, items)
}

func now() time.Time { return time.Now() } //nolint:forbidigo // measures time in the queue only
