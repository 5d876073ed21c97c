package api

import (
	"cmp"

	"github.com/labstack/echo/v4"

	"countersign/api/internal/admission"
	"countersign/api/internal/exchange"
	"countersign/db"
)

// limitConcurrency holds one of the caller's limits.submitting slots until the request ends or starts to wait.
func (s *Server) limitConcurrency(next echo.HandlerFunc) echo.HandlerFunc {
	return func(c echo.Context) error {
		ctx := c.Request().Context()
		x := exchange.Of(ctx)
		who := x.Principal()
		if !s.submitting.Acquire(ctx, who, cmp.Or(x.Caller.Limits.Submitting, admission.DefaultLimit)) {
			return db.ErrOverloaded
		}
		x.OnRelease(func() { s.submitting.Release(who) })
		return next(c)
	}
}
