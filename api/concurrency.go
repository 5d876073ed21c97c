package api

import (
	"cmp"
	"context"

	"github.com/labstack/echo/v4"

	"countersign/api/internal/admission"
	"countersign/db"
)

// largeBody is the size from which a body needs one of the few slots for parsing. Evaluating rules can take fifty times
// the body's size in memory, and more parsers than processors would finish no sooner.
const largeBody = 64 << 10

// limitConcurrency holds one of the caller's limits.submitting slots until the request ends or starts to wait.
func (s *Server) limitConcurrency(next echo.HandlerFunc) echo.HandlerFunc {
	return func(c echo.Context) error {
		ctx := c.Request().Context()
		x := exchangeOf(ctx)
		who := x.Principal()
		if !s.submitting.Acquire(ctx, who, cmp.Or(x.Caller.Limits.Submitting, admission.DefaultLimit)) {
			return db.ErrOverloaded
		}
		x.OnRelease(func() { s.submitting.Release(who) })
		return next(c)
	}
}

// acquireLargeBody takes a slot for parsing a large body. The slot is released when the request ends or starts to wait.
func (s *Server) acquireLargeBody(ctx context.Context, x *exchange, body []byte) error {
	if len(body) < largeBody {
		return nil
	}
	ctx, cancel := context.WithTimeout(ctx, s.timeout)
	defer cancel()
	select {
	case s.largeBodies <- struct{}{}:
	case <-ctx.Done():
		return db.ErrOverloaded
	}
	x.OnRelease(func() { <-s.largeBodies })
	return nil
}
