package execution

import (
	"sync"
	"time"
)

// clock estimates the database's time without a query. It uses the local clock only for elapsed time, because that
// clock may be minutes off and may be adjusted.
type clock struct {
	local func() time.Time
	start time.Time

	mu     sync.Mutex
	offset time.Duration // the database's clock minus the local clock
}

func newClock(local func() time.Time) *clock { return &clock{local: local, start: local()} }

func (c *clock) elapsed() time.Duration { return c.local().Sub(c.start) }

func (c *clock) now() time.Time {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.start.Add(c.elapsed() + c.offset)
}

// observe updates the offset from a reading of the database's clock. The reading was taken between sent, a value of
// elapsed, and now. A slow response allows a wide range of offsets, so the current offset is kept if it is in that
// range.
func (c *clock) observe(sent time.Duration, dbTime time.Time) {
	c.mu.Lock()
	defer c.mu.Unlock()
	highest := dbTime.Sub(c.start) - sent
	lowest := dbTime.Sub(c.start) - c.elapsed()
	c.offset = min(max(c.offset, lowest), highest)
}

// Now estimates the database's time without a query. Use it for times that other processes or the database will
// compare. It can move backwards, so do not measure durations with it. Before the first [Store.ReportProcess] it is the
// local time.
func (s *Store) Now() time.Time { return s.clock.now() }
