package emulator

import (
	"sync"
	"time"
)

// Clock is the workspace's time. It drives message timestamps, rate limits, event retries, and the expiry of triggers,
// response_urls and tokens. A test can advance it, to see an event's last retry without waiting six minutes. Signatures
// always use real time, because receivers compare them with their own clock. It is safe for concurrent use.
type Clock struct {
	mu    sync.Mutex
	base  func() time.Time
	runs  bool
	ahead time.Duration
	moved chan struct{} // closed and replaced by every Advance
}

// NewClock returns a clock that starts at start and moves only by [Clock.Advance].
func NewClock(start time.Time) *Clock {
	return &Clock{base: func() time.Time { return start }, moved: make(chan struct{})}
}

// RunningClock returns a clock that follows base (nil: real time) and can be moved ahead of it.
func RunningClock(base func() time.Time) *Clock {
	if base == nil {
		base = wallClock
	}
	return &Clock{base: base, runs: true, moved: make(chan struct{})}
}

// Now returns the time.
func (c *Clock) Now() time.Time {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.base().Add(c.ahead)
}

// Advance moves the clock by d, which may be negative, and triggers what has become due.
func (c *Clock) Advance(d time.Duration) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.ahead += d
	close(c.moved)
	c.moved = make(chan struct{})
}

// left returns the time until t, and a channel that closes when the clock is moved.
func (c *Clock) left(t time.Time) (time.Duration, <-chan struct{}) {
	c.mu.Lock()
	defer c.mu.Unlock()
	return t.Sub(c.base().Add(c.ahead)), c.moved
}

// until waits for the clock to reach t. It returns false if stop is closed first.
func (c *Clock) until(t time.Time, stop <-chan struct{}) bool {
	for {
		left, moved := c.left(t)
		if left <= 0 {
			return true
		}
		if !c.wait(left, moved, stop) {
			return false
		}
	}
}

// wait returns when the clock should be read again. It returns false once stop is closed.
func (c *Clock) wait(left time.Duration, moved, stop <-chan struct{}) bool {
	var rings <-chan time.Time // never fires for a manual clock
	if c.runs {
		t := time.NewTimer(left)
		defer t.Stop()
		rings = t.C
	}
	select {
	case <-moved:
	case <-rings:
	case <-stop:
		return false
	}
	return true
}

// now is the workspace's time.
func (s *Server) now() time.Time { return s.clock.Now() }

// Now returns the workspace's time.
func (s *Server) Now() time.Time { return s.now() }

// Advance moves the workspace's clock ahead; see [Clock.Advance].
func (s *Server) Advance(d time.Duration) {
	s.clock.Advance(d)
	s.mu.Lock()
	defer s.mu.Unlock()
	s.touch()
}
