package api

import (
	"cmp"
	"time"

	"github.com/labstack/echo/v4"

	"countersign/api/exchange"
	"countersign/api/problem"
)

// limitConcurrency holds one of the caller's limits.submitting slots until the request ends or starts to wait.
func (s *Server) limitConcurrency(next echo.HandlerFunc) echo.HandlerFunc {
	return func(c echo.Context) error {
		ctx := c.Request().Context()
		x := exchange.Of(ctx)
		who, limit := x.Principal(), cmp.Or(x.Caller.Limits.Submitting, defaultSubmitting)
		if !s.submitting.Acquire(ctx, who, limit) {
			return problem.New(problem.Overloaded, "too many submits are waiting, because at most %d are handled at once (the caller's limits.submitting); "+
				"nothing was done, try again", limit).RetryAfter(time.Second)
		}
		x.OnRelease(func() { s.submitting.Release(who) })
		return next(c)
	}
}
