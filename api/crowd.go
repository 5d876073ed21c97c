package api

import (
	"context"
	"errors"
	"slices"
	"sync"
	"time"

	"github.com/labstack/echo/v4"

	"countersign/db"
)

const (
	// submitsAtOnce is how many submits of one caller are worked on at once, submitsInLine how many more of its requests wait for that, with
	// nothing read of them yet, and lineFor how long.
	submitsAtOnce = 96
	submitsInLine = 256
	lineFor       = time.Second
	// fullAtOnce and fullInLine are likewise of a caller that has as many open tickets as it may: it is refused anyway, and to find that out,
	// call by call, costs as much as to open a ticket. Whoever has room, closes a ticket or asks for one again is still heard. Having
	// had room so often in a row as fullUntil it is a caller like others.
	fullAtOnce = 4
	fullInLine = 16
	fullUntil  = 64
)

// heavyBody is from which size on a body is one of few that are worked on at once: what is made of it to judge the call can take
// fifty times its size, and where there are no more processors it would be done no sooner.
const heavyBody = 64 << 10

// crowds keep whoever sends more than can be written from taking the processors and the memory from everybody else: what is
// refused is refused before it costs anything.
type crowds struct {
	mu      sync.Mutex
	callers map[string]*crowd
}

// crowd is the requests of one caller.
type crowd struct {
	inside int
	line   []chan struct{}
	full   int // how often it has to have room yet; 0: it had room
}

// places is how many of its requests are worked on, and how many more may wait.
func (q *crowd) places() (atOnce, inLine int) {
	if q.full > 0 {
		return fullAtOnce, fullInLine
	}
	return submitsAtOnce, submitsInLine
}

func newCrowds() *crowds { return &crowds{callers: make(map[string]*crowd)} }

// enter waits for a place. False: there was none.
func (c *crowds) enter(ctx context.Context, caller string) bool {
	turn, inside := c.queue(caller)
	if turn == nil {
		return inside
	}
	patience := time.NewTimer(lineFor)
	defer patience.Stop()
	select {
	case <-turn:
		return true
	case <-patience.C:
	case <-ctx.Done():
	}
	return !c.giveUp(caller, turn)
}

func (c *crowds) queue(caller string) (turn chan struct{}, inside bool) {
	c.mu.Lock()
	defer c.mu.Unlock()
	q := c.callers[caller]
	if q == nil {
		q = &crowd{}
		c.callers[caller] = q
	}
	atOnce, inLine := q.places()
	switch {
	case q.inside < atOnce:
		q.inside++
		return nil, true
	case len(q.line) >= inLine:
		return nil, false
	}
	turn = make(chan struct{})
	q.line = append(q.line, turn)
	return turn, false
}

// giveUp leaves the line. False: the place was had meanwhile.
func (c *crowds) giveUp(caller string, turn chan struct{}) bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	q := c.callers[caller]
	at := slices.Index(q.line, turn)
	if at >= 0 {
		q.line = slices.Delete(q.line, at, at+1)
	}
	return at >= 0
}

// leave hands the place on.
func (c *crowds) leave(caller string) {
	c.mu.Lock()
	defer c.mu.Unlock()
	q := c.callers[caller]
	if atOnce, _ := q.places(); len(q.line) > 0 && q.inside <= atOnce {
		close(q.line[0])
		q.line = q.line[1:]
		return
	}
	if q.inside--; q.inside == 0 {
		delete(c.callers, caller)
	}
}

// underWay is how many requests of a caller are worked on, for one of them to ask.
func (c *crowds) underWay(caller string) int {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.callers[caller].inside
}

// heard notes whether a request that was worked on found its caller to have room for another ticket.
func (c *crowds) heard(caller string, room bool) {
	c.mu.Lock()
	defer c.mu.Unlock()
	q := c.callers[caller]
	switch {
	case q == nil: // nobody else is there
	case !room:
		q.full = fullUntil
	case q.full > 0:
		q.full--
	}
}

// crowded lets submits, and questions what would become of one, in as far as there is a place for those of their caller.
func (s *Server) crowded(next echo.HandlerFunc) echo.HandlerFunc {
	return func(c echo.Context) error {
		ctx := c.Request().Context()
		x := exchangeOf(ctx)
		who := x.who()
		if !s.crowds.enter(ctx, who) {
			return db.ErrOverloaded
		}
		x.whenDone(func() { s.crowds.leave(who) })
		err := next(c)
		var over *db.QuotaError
		s.crowds.heard(who, !errors.As(err, &over))
		return err
	}
}

// lift waits for a place for what is made of a body that has been read, until the request is done.
func (s *Server) lift(ctx context.Context, x *exchange, body []byte) error {
	if len(body) < heavyBody {
		return nil
	}
	patience, cancel := context.WithTimeout(ctx, s.timeout)
	defer cancel()
	select {
	case s.heavy <- struct{}{}:
	case <-patience.Done():
		return db.ErrOverloaded
	}
	x.whenDone(func() { <-s.heavy })
	return nil
}
