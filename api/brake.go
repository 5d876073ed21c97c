package api

import (
	"context"
	"errors"
	"log/slog"
	"math/rand/v2"
	"sync"
	"time"

	"github.com/labstack/echo/v4"

	"countersign/db"
)

const (
	// floodFrom is how many submits of a caller are refused within a second until it counts as flooding, floodFor for how long after.
	// stillFrom are enough from then on: who is made to wait sends fewer.
	floodFrom, stillFrom = 200, 50
	floodFor             = 2 * time.Second
	// retrialAfter is when it has to show anew that it is one, or a steady caller that a stall has had refused would be kept a flood by
	// the brake's own refusals. A heavy one does so while its burst is held; a lighter one is let in until it is refused again.
	retrialAfter = 30 * time.Second
	// companyFor is for how long after its last submit a caller is one to be considerate of.
	companyFor = time.Minute
	// leastShare and mostShare bound how many submits a second are taken of a caller that floods; at the most all are.
	leastShare, mostShare = 5, 1000
	// slowFrom is how many times its usual time a submit takes that was held up; firstUsual is the usual time of a caller that is new.
	slowFrom   = 3
	firstUsual = 3 * time.Millisecond
	// The share shrinks with each submit of another caller that was held up. It grows with each that was not, once so many in a row as
	// trustAfter: fewer than one in a hundred are to be held up. While nobody else has submitted for a silence it grows with each step of
	// time, from the least to the most in 14 seconds.
	shrinks, grows = 0.25, 1.02
	trustAfter     = 300
	silence, step  = time.Second, 50 * time.Millisecond
)

// brake keeps a caller that floods from slowing the others down. Taking turns is not enough for that: each submit that is taken brings
// cards, a call and a callback, and once those fill the processors everybody waits in queues that are not ours to order. So of a
// caller that is refused again and again only as many are taken as the others do not notice. One that is alone, or is not refused,
// is never braked. The zero value is ready; it keeps a few words for each caller that has submitted.
type brake struct {
	mu      sync.Mutex
	callers map[string]*habit
	// share is in submits a second, for each that floods, and holds until the last of them has stopped.
	share  float64
	until  time.Time
	judged time.Time // when share was last set
	heard  time.Time // the last submit of somebody who does not flood
	unheld int       // how many of those in a row were not held up
}

// habit is how one caller submits.
type habit struct {
	usual time.Duration // about the median of how long its submits take while nobody floods
	taken time.Time     // the last of them
	burst time.Time     // when it last had many under way
	held  time.Time     // until when those wait

	refused int
	since   time.Time // when refused began to count
	began   time.Time // its last flood
	floods  time.Time // until when
	next    time.Time // when its share allows another
}

func (b *brake) of(caller string) *habit {
	if b.callers == nil {
		b.callers = make(map[string]*habit)
	}
	if b.callers[caller] == nil {
		b.callers[caller] = &habit{usual: firstUsual}
	}
	return b.callers[caller]
}

// standing is how a submit finds the brake.
type standing int

const (
	unbraked    standing = iota // nobody floods
	besideFlood                 // somebody else does
	withinShare                 // its caller does
	beyondShare                 // and has had as much as it gets for now
)

// stands takes nothing of a share.
func (b *brake) stands(caller string, now time.Time) standing {
	b.mu.Lock()
	defer b.mu.Unlock()
	h := b.of(caller)
	switch {
	case !now.Before(b.until):
		return unbraked
	case !now.Before(h.floods):
		return besideFlood
	case b.spent(h, now):
		return beyondShare
	}
	return withinShare
}

// spent reports whether a flood has had its share.
func (b *brake) spent(h *habit, now time.Time) bool {
	if now.Sub(b.heard) > silence && now.Sub(b.judged) > step {
		b.scale(grows, now)
	}
	return now.Before(h.next)
}

// refused notes a submit that was one too many, for whatever limit, and reports whether a flood has begun with it.
func (b *brake) refused(caller string, now time.Time) (begun bool) {
	b.mu.Lock()
	defer b.mu.Unlock()
	h := b.of(caller)
	begun = !now.Before(h.floods)
	if now.Sub(h.since) > time.Second || begun && h.since.Before(h.floods) {
		h.refused, h.since = 0, now
	}
	if h.refused++; h.refused < stillFrom || begun && h.refused < floodFrom {
		return false
	}
	if now.Sub(b.until) >= floodFor { // else it is known how much is too much
		b.share, b.judged, b.unheld = leastShare, now, 0
	}
	if begun {
		h.began = now
	}
	if h.floods = now.Add(min(floodFor, retrialAfter-now.Sub(h.began))); h.floods.After(b.until) {
		b.until = h.floods
	}
	h.burst = time.Time{}
	return begun
}

// took notes how long it took to commit a submit.
func (b *brake) took(caller string, d time.Duration, now time.Time) {
	b.mu.Lock()
	defer b.mu.Unlock()
	h := b.of(caller)
	if h.taken = now; now.Before(h.floods) {
		return
	}
	b.heard = now
	switch quiet := !now.Before(b.until); {
	case quiet && d > h.usual:
		h.usual += h.usual / 20
	case quiet:
		h.usual = max(h.usual-h.usual/20, time.Millisecond)
	case d > slowFrom*h.usual:
		b.unheld = 0
		if b.scale(shrinks, now); b.share == leastShare { // at which the flood is hardly why
			h.usual += h.usual / 100
		}
	case b.unheld < trustAfter:
		b.unheld++
	default:
		b.scale(grows, now)
	}
}

func (b *brake) scale(by float64, now time.Time) {
	b.share, b.judged = min(max(b.share*by, leastShare), mostShare), now
}

// admits reports whether a submit is to be worked on.
func (b *brake) admits(caller string, now time.Time) bool {
	b.mu.Lock()
	defer b.mu.Unlock()
	h := b.callers[caller]
	if h == nil || !now.Before(h.floods) {
		return true
	}
	if b.spent(h, now) {
		return false
	}
	if b.share < mostShare && b.hasCompany(h, now) {
		h.next = now.Add(time.Duration(float64(time.Second) / b.share))
	}
	return true
}

func (b *brake) hasCompany(of *habit, now time.Time) bool {
	for _, h := range b.callers {
		if h != of && !now.Before(h.floods) && now.Sub(h.taken) < companyFor {
			return true
		}
	}
	return false
}

// braked is crowded for what opens tickets. The brake comes after the line: who stood there when a flood began is part of it.
func (s *Server) braked(next echo.HandlerFunc) echo.HandlerFunc {
	inside := s.crowded(func(c echo.Context) error {
		ctx := c.Request().Context()
		x := exchangeOf(ctx)
		if err := s.holdBurst(ctx, x.who()); err != nil {
			return err
		}
		if !s.brake.admits(x.who(), s.now()) {
			return s.turnAway(ctx, x)
		}
		return next(c)
	})
	return func(c echo.Context) error {
		ctx := c.Request().Context()
		err := inside(c)
		if _, full := errors.AsType[*db.QuotaError](err); full || errors.Is(err, db.ErrOverloaded) {
			s.tooMuch(ctx, exchangeOf(ctx))
		}
		return err
	}
}

// overShare is what a caller is told that is braked. Its clients are asked back at different times, so that those who do as they
// are told are no flood when they come.
func overShare() *failure {
	f := fail(codeQuotaExceeded, "this caller goes on submitting although it is refused, and others come first until it waits as "+
		"Retry-After says; nothing was done, and no key was used up")
	f.violated = []string{"fair-share"}
	return f.retryAfter(floodFor + rand.N(4*floodFor)) //nolint:gosec // no secret
}

// tooMuch notes that a submit is refused for being one too many. That of a flood is answered when no other is under way.
func (s *Server) tooMuch(ctx context.Context, x *exchange) {
	if s.brake.refused(x.who(), s.now()) {
		s.log.WarnContext(ctx, "a caller goes on submitting although it is refused: others come first", slog.String("caller", x.caller.Name))
	}
	if s.brake.stands(x.who(), s.now()) >= withinShare {
		x.whenDone(s.crossing.giveWay(giveWayFor))
	}
}

// commit is Store.Submit, timed for the brake.
func (s *Server) commit(ctx context.Context, x *exchange, r db.SubmitRequest) (db.SubmitResult, error) {
	began := s.now()
	result, err := s.store.Submit(ctx, r)
	if now := s.now(); err == nil && len(r.Submission.Call.Body) < heavyBody { // a large one takes long by itself
		s.brake.took(x.who(), now.Sub(began), now)
	}
	return result, err
}
