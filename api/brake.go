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
	floodFrom = 200
	floodFor  = 2 * time.Second
	// companyFor is for how long after its last submit a caller is one to be considerate of.
	companyFor = time.Minute
	// leastShare and mostShare bound how many submits a second are taken of a caller that floods; at the most all are.
	leastShare, mostShare = 10, 1000
	// slowFrom is how many times its usual time a submit takes that was held up; firstUsual is the usual time of a caller that is new.
	slowFrom   = 3
	firstUsual = 3 * time.Millisecond
	// The share shrinks with each submit of another caller that was held up, and grows with each that was not: it comes to rest
	// where one in thirty is. It grows likewise with each silence without any, or a steady caller that a stall has had refused would
	// be kept a flood by the brake's own refusals: from the least to the most takes 23 seconds.
	shrinks, grows = 0.75, 1.01
	silence        = 50 * time.Millisecond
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
}

// habit is how one caller submits.
type habit struct {
	usual time.Duration // about the median of how long its submits take while nobody floods
	taken time.Time     // the last of them
	burst time.Time     // when it last had many under way
	held  time.Time     // until when those wait

	refused int
	since   time.Time // when refused began to count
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

// refused notes a submit that was one too many, for whatever limit, and reports whether a flood has begun with it.
func (b *brake) refused(caller string, now time.Time) (begun bool) {
	b.mu.Lock()
	defer b.mu.Unlock()
	h := b.of(caller)
	if now.Sub(h.since) > time.Second {
		h.refused, h.since = 0, now
	}
	if h.refused++; h.refused < floodFrom {
		return false
	}
	if !now.Before(b.until) {
		b.share, b.judged = leastShare, now
	}
	begun = !now.Before(h.floods)
	h.floods, b.until = now.Add(floodFor), now.Add(floodFor)
	h.burst = time.Time{}
	return begun
}

// took notes how long it took to commit a submit.
func (b *brake) took(caller string, d time.Duration, now time.Time) {
	b.mu.Lock()
	defer b.mu.Unlock()
	h := b.of(caller)
	h.taken = now
	switch quiet := !now.Before(b.until); {
	case quiet && d > h.usual:
		h.usual += h.usual / 20
	case quiet:
		h.usual = max(h.usual-h.usual/20, time.Millisecond)
	case now.Before(h.floods):
	case d > slowFrom*h.usual:
		if b.scale(shrinks, now); b.share == leastShare { // at which the flood is hardly why
			h.usual += h.usual / 100
		}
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
	if now.Sub(b.judged) > silence {
		b.scale(grows, now)
	}
	if now.Before(h.next) {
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
			s.tooMuch(ctx, x)
			return overShare()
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

// tooMuch notes that a submit is refused for being one too many.
func (s *Server) tooMuch(ctx context.Context, x *exchange) {
	if s.brake.refused(x.who(), s.now()) {
		s.log.WarnContext(ctx, "a caller goes on submitting although it is refused: others come first", slog.String("caller", x.caller.Name))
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
