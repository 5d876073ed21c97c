package api

import (
	"context"
	"runtime"
	"time"

	"countersign/db"
)

const (
	// burstFrom is how many submits of a caller may be under way without being a burst, burstsApart how long after one the next is a new one.
	burstFrom   = 8
	burstsApart = time.Minute
	// probation is how long a new burst is held on two processors, and the shorter the more there are. What five times overruns them
	// has filled its line and been refused floodFrom times by then.
	probation = 400 * time.Millisecond
)

// delay says how long a submit is to wait that is one of so many of its caller. A flood is known by what is refused, and hundreds of its
// tickets would be open by then, whose calls take the processors for seconds. So where others submit too, a burst waits once, until it
// has shown whether it is one.
func (b *brake) delay(caller string, underWay int, now time.Time) time.Duration {
	if underWay <= burstFrom {
		return 0
	}
	b.mu.Lock()
	defer b.mu.Unlock()
	h := b.of(caller)
	if now.Before(h.floods) {
		return 0
	}
	if now.Sub(h.burst) > burstsApart && b.hasCompany(h, now) {
		h.held = now.Add(2 * probation / time.Duration(max(runtime.GOMAXPROCS(0), 2)))
	}
	h.burst = now
	if wait := h.held.Sub(now); wait > 0 && wait <= probation { // or the clock was set back
		return wait
	}
	return 0
}

// holdBurst waits until a submit may be begun.
func (s *Server) holdBurst(ctx context.Context, caller string) error {
	wait := s.brake.delay(caller, s.crowds.underWay(caller), s.now())
	if wait == 0 {
		return nil
	}
	timer := time.NewTimer(wait)
	defer timer.Stop()
	select {
	case <-timer.C:
		return nil
	case <-ctx.Done():
		return db.ErrOverloaded
	}
}
