package tickets

import (
	"context"
	"fmt"
	"log/slog"
	"sync"
	"time"

	"countersign/db/pg"
	"countersign/internal/concurrency/batch"
	"countersign/internal/deadline"
)

const (
	// maxSubmits is the size of a batch. A larger one gains little and delays its last submit.
	maxSubmits = 64
	// maxQueueWait is how long a caller's oldest submit may have waited before its next is refused.
	maxQueueWait = 2 * time.Second
	// A caller with more than heavyCallerSubmits in this window and the last gets low-priority execute jobs.
	heavyCallerSubmits = 100
	heavyCallerWindow  = 10 * time.Second
)

// submitQueue admits submits and batches them. Callers are served round-robin, so a caller that
// submits too much delays only itself.
type submitQueue struct {
	commit  func(context.Context, []*submission) error
	batches *batch.Batcher[*submission]
	// superseding has a slot for each superseding submit in progress. These are not batched: they
	// wait for a ticket lock, and their refusal rolls the transaction back.
	superseding chan struct{}
	inProgress  sync.WaitGroup

	mu     sync.Mutex
	closed bool
	keys   map[[3]string]bool // the queueKey of each submit in progress
	rates  submitRates
}

func newSubmitQueue(workers, size int, log *slog.Logger, commit func(context.Context, []*submission) error) *submitQueue {
	return &submitQueue{
		commit: commit, superseding: make(chan struct{}, size), keys: make(map[[3]string]bool),
		batches: batch.New(batch.Config[*submission]{
			Run: commit, Workers: workers, MaxSize: maxSubmits, Timeout: pg.BatchTimeout, Fatal: pg.Unavailable,
			MaxQueued: size, MaxWait: deadline.Of(maxQueueWait), Delay: parallelDelay, Logger: log,
		}),
	}
}

// start admits a submit. The channel receives the result of its transaction.
func (q *submitQueue) start(ctx context.Context, sub *submission) (<-chan error, error) {
	key := sub.req.queueKey()
	q.mu.Lock()
	defer q.mu.Unlock()
	switch {
	case q.keys[key]:
		return nil, ErrKeyInProgress
	case q.closed:
		return nil, fmt.Errorf("%w: the store is closed", pg.ErrUnavailable)
	}
	wait, ok := q.enqueue(ctx, sub)
	if !ok {
		return nil, ErrOverloaded
	}
	q.keys[key] = true
	done := make(chan error, 1)
	q.inProgress.Go(func() { // outlives a caller that gives up
		err := wait()
		q.mu.Lock()
		delete(q.keys, key)
		q.mu.Unlock()
		done <- err
	})
	return done, nil
}

// enqueue reserves a place for a submit, and returns the function that waits for its commit.
func (q *submitQueue) enqueue(ctx context.Context, sub *submission) (wait func() error, ok bool) {
	if sub.req.Submission.Supersedes == "" {
		sub.lowPriority = q.rates.add(sub.req.Submission.Caller, time.Now()) > heavyCallerSubmits //nolint:forbidigo // a load measure, never stored
		call, err := q.batches.Add(ctx, sub.req.Submission.Caller, sub)
		return call.Wait, err == nil
	}
	select {
	case q.superseding <- struct{}{}:
	default:
		return nil, false
	}
	return func() error {
		defer func() { <-q.superseding }()
		ctx, cancel := context.WithTimeout(ctx, pg.BatchTimeout)
		defer cancel()
		return q.commit(ctx, []*submission{sub})
	}, true
}

// close refuses new submits and waits for those in progress.
func (q *submitQueue) close() {
	q.mu.Lock()
	q.closed = true
	q.mu.Unlock()
	q.inProgress.Wait()
}

// submitRates counts the submits of each caller in the current window and the one before.
type submitRates struct {
	current, previous map[string]int
	since             time.Time
}

// add counts a submit and returns its caller's total.
func (r *submitRates) add(caller string, now time.Time) int {
	if now.Sub(r.since) > heavyCallerWindow {
		r.current, r.previous, r.since = make(map[string]int), r.current, now
	}
	r.current[caller]++
	return r.current[caller] + r.previous[caller]
}
