package api

import (
	"errors"
	"net/http"
	"time"

	"github.com/labstack/echo/v4"

	"countersign/api/exchange"
	"countersign/api/mcp"
	"countersign/api/problem"
	"countersign/api/proxy"
)

// handleError is echo's error handler. It writes every error.
func (s *Server) handleError(err error, c echo.Context) {
	f := classify(err)
	if f.Code == problem.BodyTooLarge {
		f.Detail = s.bodyTooLarge(c)
	}
	x := exchange.Of(c.Request().Context())
	if x.Config != nil {
		named := *f // some errors are shared
		named.Detail = x.Config.Directory().WithNames(f.Detail)
		f = &named
	}
	x.Code, x.Cause = f.Code, f.Cause
	if c.Response().Committed {
		return // part of a response was already sent
	}
	x.WriteErr = writeProblem(c, f)
}

// writeProblem writes a failure as a problem document, as a JSON-RPC error, or in the error format of a held
// request's upstream.
func writeProblem(c echo.Context, f *problem.Error) error {
	if mcp.Serves(c) {
		return mcp.WriteError(c, f)
	}
	if upstream, ok := proxy.UpstreamOf(c.Request()); ok && !exchange.IsAsync(c.Request().Header) {
		return proxy.WriteError(c, f, upstream)
	}
	exchange.SetErrorHeaders(c.Response().Header(), f)
	return exchange.WriteProblem(c, f, f.Status(), "")
}

// classify converts the errors of echo and of this package, and leaves the others to [problem.Of].
func classify(err error) *problem.Error {
	if f, ok := errors.AsType[*problem.Error](err); ok {
		return f
	}
	if framework, ok := errors.AsType[*echo.HTTPError](err); ok {
		return frameworkFailure(framework)
	}
	for _, conflict := range []error{ErrEndpointGone, ErrEndpointUnverified} {
		if errors.Is(err, conflict) {
			return problem.New(problem.Conflict, "%v", conflict)
		}
	}
	return problem.Of(err)
}

// frameworkFailure converts the errors of echo and of the generated code.
func frameworkFailure(e *echo.HTTPError) *problem.Error {
	switch e.Code {
	case http.StatusNotFound:
		return problem.New(problem.NotFound, "no such path; the API is under /v1 (see /openapi.yaml) and the console is at /console/")
	case http.StatusMethodNotAllowed:
		return problem.New(problem.MethodNotAllowed, "this path does not allow that method; see the Allow header")
	case http.StatusRequestEntityTooLarge:
		return problem.New(problem.BodyTooLarge, "the request body is over the limit")
	case http.StatusUnsupportedMediaType:
		return problem.New(problem.UnsupportedMediaType, "the request body must be application/json")
	case http.StatusServiceUnavailable:
		return problem.New(problem.Unavailable, "the request timed out; try again").RetryAfter(5 * time.Second).Because(e)
	case http.StatusBadRequest:
		return problem.New(problem.BadRequest, "a parameter of the request is malformed").Because(e)
	}
	return problem.Unexpected(e)
}
