package api

import (
	"context"
	"slices"
	"sync"
	"time"

	"countersign/internal/deadline"
)

const (
	// defaultSubmitting is the concurrency limit of a caller that has none configured.
	defaultSubmitting = 96
	// submitQueueLength is how many requests of one caller may wait for a slot.
	submitQueueLength = 256
	// submitQueueWait is how long a request waits for a slot.
	submitQueueWait = time.Second
	// floodLimit is the concurrency limit of a caller whose queue has overflowed, until that queue is empty.
	floodLimit = 12
	// activeFor is how long after another caller's request floodLimit applies.
	activeFor = time.Minute
)

// submitSlots is a semaphore for each caller. The zero value is ready to use.
//
// A request over the limit waits in a short queue before its body is read, so a caller that floods the service
// costs little memory and cannot take another caller's slots. It would still take the processors, and fill the
// transactions that it shares with the others. So it gets fewer slots for as long as it floods and another caller is active.
type submitSlots struct {
	mu      sync.Mutex
	callers map[string]*callerSlots // only callers that hold a slot
	// latest is the caller of the latest request, and latestAt its time. otherAt is when any other caller was last seen.
	latest            string
	latestAt, otherAt time.Time
}

type callerSlots struct {
	limit, active int
	queue         []chan struct{} // closed when the request is given a slot
	flooding      bool            // the queue has overflowed since it was last empty
}

// Acquire takes one of a caller's limit slots, waiting in order of arrival. It returns false if the queue is full, or
// if submitQueueWait passes or ctx ends first. After true, call Release once. The limit may differ from call to call.
func (l *submitSlots) Acquire(ctx context.Context, caller string, limit int) bool {
	granted := l.enqueue(caller, limit)
	if granted == nil {
		return false
	}
	select {
	case <-granted:
		return true
	default:
	}
	ctx, cancel := context.WithTimeout(ctx, deadline.Of(submitQueueWait))
	defer cancel()
	select {
	case <-granted:
		return true
	case <-ctx.Done():
		return !l.dequeue(caller, granted)
	}
}

// enqueue returns nil if the queue is full.
func (l *submitSlots) enqueue(caller string, limit int) chan struct{} {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.callers == nil {
		l.callers = make(map[string]*callerSlots)
	}
	s := l.callers[caller]
	if s == nil {
		s = &callerSlots{}
		l.callers[caller] = s
	}
	s.limit = max(limit, 1)
	full := len(s.queue) >= submitQueueLength
	s.flooding = full || s.flooding && len(s.queue) > 0
	if shared := l.arrive(caller); shared && s.flooding {
		s.limit = min(s.limit, floodLimit)
	}
	if full {
		return nil
	}
	granted := make(chan struct{})
	s.queue = append(s.queue, granted)
	s.grant()
	return granted
}

// arrive notes a request, and reports whether another caller has sent one within activeFor.
func (l *submitSlots) arrive(caller string) (shared bool) {
	now := time.Now() //nolint:forbidigo // a load measure, never stored
	if caller != l.latest {
		l.latest, l.otherAt = caller, l.latestAt
	}
	l.latestAt = now
	return now.Sub(l.otherAt) < activeFor
}

// dequeue removes a waiting request. It returns false if the request was given a slot in the meantime.
func (l *submitSlots) dequeue(caller string, granted chan struct{}) bool {
	l.mu.Lock()
	defer l.mu.Unlock()
	s := l.callers[caller]
	i := slices.Index(s.queue, granted)
	if i >= 0 {
		s.queue = slices.Delete(s.queue, i, i+1)
	}
	return i >= 0
}

// Release returns a slot.
func (l *submitSlots) Release(caller string) {
	l.mu.Lock()
	defer l.mu.Unlock()
	s := l.callers[caller]
	s.active--
	s.grant()
	if s.active == 0 {
		delete(l.callers, caller)
	}
}

// grant gives free slots to the head of the queue.
func (s *callerSlots) grant() {
	for s.active < s.limit && len(s.queue) > 0 {
		close(s.queue[0])
		s.queue = s.queue[1:]
		s.active++
	}
}
