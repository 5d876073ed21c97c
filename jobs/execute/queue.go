package execute

import (
	"context"
	"errors"
	"log/slog"
	"slices"
	"sync"
	"time"

	"countersign/approvals"
	"countersign/db/execution"
	"countersign/jobs/upstream"
)

const (
	// A call that finds no room in its lanes is queued in the database, without a job.
	//
	// runQueuedFor is how long a job goes on to make queued calls. Together with the longest call, it stays below
	// Timeout.
	runQueuedFor = 15 * time.Second
	// maxQueueMisses bounds how many dequeued tickets in a row may turn out not to be ready.
	maxQueueMisses = 8
	// minQueueDelay is the shortest delay of the queue timer.
	minQueueDelay = 20 * time.Millisecond
	// sweepBatch is the most queued calls that one sweep takes from a lane.
	sweepBatch = 200
	// A full lane is logged once per queueLogEvery.
	queueLogEvery, maxLoggedLanes = time.Minute, 1024
)

// runQueued gives freed slots to queued calls. Until the deadline, it makes one of those calls at a time itself, and
// inserts jobs for the others. The sweep handles anything that it misses.
func (e *Executor) runQueued(ctx context.Context, freed []execution.Lane, until time.Time) {
	for try := 0; len(freed) > 0 && try < maxQueueMisses; try++ {
		next, err := e.dequeue(ctx, freed)
		if err != nil {
			e.Log.WarnContext(ctx, "cannot take the next queued call", slog.Any("error", err))
		}
		if len(next) == 0 {
			return
		}
		if !e.Now().Before(until) || e.directCalls.stopping() || e.callsHalted(ctx) {
			e.enqueueExecute(ctx, next)
			return
		}
		e.enqueueExecute(ctx, next[1:])
		r := e.newExecution(next[0], client{}).run(ctx)
		if r.need.needsJob() {
			e.enqueueExecute(ctx, next[:1])
		}
		switch {
		case len(r.freed) > 0:
			freed, try = r.freed, -1
		case r.need == needRequest: // its request tries again within a second; if not, the sweep hands the slot on
			return
		case slices.ContainsFunc(freed, func(l execution.Lane) bool { return l.Name() == r.full }):
			return
		}
	}
}

// dequeue takes one ticket from the queue of each lane.
func (e *Executor) dequeue(ctx context.Context, lanes []execution.Lane) (out []string, err error) {
	bounded, cancel := context.WithTimeout(context.WithoutCancel(ctx), beginTimeout)
	defer cancel()
	for _, l := range lanes {
		if l.Pausable {
			continue // only time makes room in it
		}
		ids, err := e.store.TakeWaiting(bounded, l.Name(), 1)
		if err != nil {
			return out, err
		}
		out = append(out, ids...)
	}
	return out, nil
}

// enqueueExecute inserts execute jobs. If that fails, the sweep inserts them later.
func (e *Executor) enqueueExecute(ctx context.Context, ids []string) {
	if len(ids) == 0 {
		return
	}
	jobs := make([]Job, 0, len(ids))
	for _, id := range ids {
		jobs = append(jobs, Job{TicketID: id})
	}
	bounded, cancel := context.WithTimeout(context.WithoutCancel(ctx), beginTimeout)
	defer cancel()
	err := e.Enqueue(bounded, jobs...)
	if err != nil {
		e.Log.WarnContext(ctx, "cannot insert execute jobs; the sweep will retry", slog.Int("calls", len(ids)), slog.Any("error", err))
	}
}

// noteQueued logs that a lane is full, and sets the timer for when its rate limit or circuit breaker admits a call.
func (e *Executor) noteQueued(ctx context.Context, full *execution.NoRoomError) {
	e.queueTimer.fireWithin(full.Wait, e.Now())
	if full.Reason != approvals.DelayOrder && e.queueLog.Take(full.Lane, 1, queueLogEvery, e.Now()).Allowed {
		e.Log.WarnContext(ctx, "calls are queued behind a limit", slog.String("lane", full.Lane), slog.Bool("breaker_open", full.Open),
			slog.Int64("wait_ms", full.Wait.Milliseconds()))
	}
}

// SweepQueues inserts jobs for as many queued calls as their lanes admit. That is needed after a worker dies, a
// rate limit refills or a circuit breaker allows a trial. It also inserts jobs for queued calls past their deadline,
// which fail them.
func (e *Executor) SweepQueues(ctx context.Context) error {
	over, failed := e.store.TakeOverdue(ctx, sweepBatch)
	e.enqueueExecute(ctx, over)
	lines, now, err := e.store.Lines(ctx)
	errs, config := []error{failed, err}, e.Policy()
	for _, line := range lines {
		n, wait := line.Room(upstream.LaneNamed(config, line.Lane), now, sweepBatch)
		e.queueTimer.fireWithin(wait, e.Now())
		if n == 0 {
			continue
		}
		ids, err := e.store.TakeWaiting(ctx, line.Lane, n)
		errs = append(errs, err)
		e.enqueueExecute(ctx, ids)
	}
	return errors.Join(errs...)
}

// SweepOrder inserts jobs for the calls that waited for an earlier one, if that has ended without a worker.
func (e *Executor) SweepOrder(ctx context.Context) error {
	ids, err := e.store.TakeUnblocked(ctx, sweepBatch)
	e.enqueueExecute(ctx, ids)
	return err
}

// QueuesDue receives a value when [Executor.SweepQueues] should run at once.
func (e *Executor) QueuesDue() <-chan struct{} { return e.queueTimer.fired }

// queueTimer fires when a rate limit or a circuit breaker will admit a queued call. The sweep would be up to a second late.
type queueTimer struct {
	fired chan struct{}
	timer *time.Timer

	mu  sync.Mutex
	due time.Time // zero: not set
}

func newQueueTimer() *queueTimer {
	q := &queueTimer{fired: make(chan struct{}, 1)}
	q.timer = time.AfterFunc(time.Hour, func() {
		q.mu.Lock()
		defer q.mu.Unlock()
		q.due = time.Time{}
		select {
		case q.fired <- struct{}{}:
		default:
		}
	})
	q.timer.Stop()
	return q
}

// fireWithin sets the timer, unless it will fire sooner already or d is not positive.
func (q *queueTimer) fireWithin(d time.Duration, now time.Time) {
	q.mu.Lock()
	defer q.mu.Unlock()
	if due := now.Add(d); d > 0 && (q.due.IsZero() || due.Before(q.due)) {
		q.due = due
		q.timer.Reset(max(d, minQueueDelay))
	}
}
