package api

import (
	"context"
	"errors"
	"net/http"
	"strconv"
	"time"

	"github.com/labstack/echo/v4"

	"countersign"
	"countersign/api/problem"
	"countersign/approvals"
	"countersign/db/auditlog"
	"countersign/db/durable"
	"countersign/db/pg"
	"countersign/internal/deadline"
)

// readyTimeout bounds the database queries of /readyz.
const readyTimeout = 2 * time.Second

// Healthz reports that the process is alive. It checks no dependency.
func (o operations) Healthz(c echo.Context) error {
	health := Health{Status: "ok", Version: o.version}
	return response{status: http.StatusOK, body: health}.write(c.Response())
}

// Readyz reports whether the server can serve requests.
func (o operations) Readyz(c echo.Context) error {
	if o.gate.Drained() {
		return problem.New(problem.NotReady, "the server is shutting down").RetryAfter(5 * time.Second)
	}
	ctx, cancel := context.WithTimeout(c.Request().Context(), deadline.Of(readyTimeout))
	defer cancel()
	if err := o.store.Ready(ctx); err != nil {
		return databaseNotReady(err)
	}
	troubles, err := o.store.LogTroubles(ctx)
	if err != nil {
		return databaseNotReady(err)
	}
	if o.logStopped != nil && o.logStopped() {
		troubles = append(troubles, auditlog.Trouble{Part: auditlog.Signer})
	}
	health := Health{Status: "ready", Version: o.version, AuditLog: logHealth(troubles), Calls: callHealth(o.store.Hold())}
	return response{status: http.StatusOK, body: health}.write(c.Response())
}

// databaseNotReady names the cause. The error itself is only logged: it may have addresses, and /readyz needs no key.
func databaseNotReady(err error) *problem.Error {
	detail := "the database is not ready"
	switch outage := durable.Cause(err); {
	case outage != nil:
		detail = outage.What
	case errors.Is(err, context.DeadlineExceeded):
		detail += ": Postgres does not respond in time"
	case errors.Is(err, pg.ErrUnavailable):
		detail += ": Postgres is down, or cannot be reached"
	}
	return problem.New(problem.NotReady, "%s", detail).RetryAfter(5 * time.Second).Because(err)
}

// logHealth summarizes the state of the audit log. It does not affect readiness: tickets can be submitted and decided
// while calls are on hold.
func logHealth(troubles []auditlog.Trouble) HealthAuditLog {
	health := Ok
	for _, t := range troubles {
		if health != Held {
			health = Stopped
		}
		if t.Held {
			health = Held
		}
	}
	return health
}

// callHealth reports whether calls are being sent, or why not.
func callHealth(h approvals.Hold) HealthCalls {
	if h == approvals.HoldNone {
		return Made
	}
	return HealthCalls(h)
}

// Openapi serves openapi.yaml.
func (operations) Openapi(c echo.Context) error {
	c.Response().Header().Set("Content-Length", strconv.Itoa(len(countersign.OpenAPI)))
	return c.Blob(http.StatusOK, "application/yaml", countersign.OpenAPI)
}
