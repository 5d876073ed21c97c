package api

import (
	"context"
	"sync"
	"time"

	"github.com/labstack/echo/v4"
)

// giveWayFor is how long at most a submit of a flood waits for those of others.
const giveWayFor = 50 * time.Millisecond

// othersFirst has a flood wait while a submit of somebody else is under way. Only to refuse thousands a second takes half of a
// processor, and neither Go nor the kernel knows whose turn it should be.
func (s *Server) othersFirst(next echo.HandlerFunc) echo.HandlerFunc {
	return func(c echo.Context) error {
		ctx := c.Request().Context()
		x := exchangeOf(ctx)
		switch s.brake.stands(x.who(), s.now()) {
		case unbraked:
		case besideFlood:
			x.whenDone(s.crossing.goFirst())
		case withinShare:
			s.crossing.giveWay(giveWayFor)()
		case beyondShare:
			return s.turnAway(ctx, x)
		}
		return next(c)
	}
}

// turnAway refuses a submit of a flood.
func (s *Server) turnAway(ctx context.Context, x *exchange) error {
	s.tooMuch(ctx, x)
	return overShare()
}

// crossing lets some go first, and the rest one at a time: hundreds who were let go at once would stand before whoever comes next.
// The zero value is empty.
type crossing struct {
	mu   sync.Mutex
	on   int
	line []*waiter
}

type waiter struct {
	turn chan struct{}
	gone bool
}

// goFirst does not wait. leave is to be called once.
func (c *crossing) goFirst() (leave func()) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.on++
	return c.leave
}

// giveWay waits until nobody else is on it, but no longer than most. leave is to be called once.
func (c *crossing) giveWay(most time.Duration) (leave func()) {
	if w := c.queue(); w != nil {
		patience := time.NewTimer(most)
		defer patience.Stop()
		select {
		case <-w.turn:
		case <-patience.C:
			c.mu.Lock()
			defer c.mu.Unlock()
			c.letOn(w)
		}
	}
	return c.leave
}

// queue returns nil where there is no need to wait.
func (c *crossing) queue() *waiter {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.on == 0 {
		c.on++
		return nil
	}
	w := &waiter{turn: make(chan struct{})}
	c.line = append(c.line, w)
	return w
}

func (c *crossing) leave() {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.on--; c.on == 0 && len(c.line) > 0 {
		c.letOn(c.line[0])
	}
}

// letOn leaves the line empty, or with somebody at its head who still waits.
func (c *crossing) letOn(w *waiter) {
	if !w.gone {
		w.gone = true
		c.on++
		close(w.turn)
	}
	for len(c.line) > 0 && c.line[0].gone {
		c.line = c.line[1:]
	}
}
