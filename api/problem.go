package api

import (
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"net/http"
	"time"

	"github.com/labstack/echo/v4"

	"countersign/approvals"
	"countersign/internal/problem"
)

// handleError is echo's error handler. It writes every error.
func (s *Server) handleError(err error, c echo.Context) {
	f := classify(err)
	if f.Code == problem.BodyTooLarge {
		f.Detail = fmt.Sprintf("the request body is over the limit of %d bytes", s.maxBody)
	}
	x := exchangeOf(c.Request().Context())
	x.code, x.cause = f.Code, f.Cause
	if c.Response().Committed {
		return // part of a response was already sent
	}
	x.writeErr = writeProblem(c, f)
}

// writeProblem writes a failure as a problem document, as a JSON-RPC error, or in the error format of a proxied
// request's preset.
func writeProblem(c echo.Context, f *problem.Error) error {
	if isMCPRoute(c) {
		return writeRPCError(c, f)
	}
	if upstream := presetRouteOf(c.Request()).upstream; upstream.Preset != "" {
		return writePresetError(c, f, upstream)
	}
	setFailureHeaders(c.Response().Header(), f)
	return writeProblemBody(c, f, f.Status())
}

func setFailureHeaders(h http.Header, f *problem.Error) {
	h.Set("Cache-Control", "no-store") // some error statuses are cacheable by default (RFC 9110 section 15.1)
	maps.Copy(h, f.Header)
}

// problemDocument is the schema Problem of openapi.yaml (RFC 9457).
type problemDocument struct {
	Allowed          []string        `json:"allowed,omitempty"`
	Code             string          `json:"code"`
	Detail           string          `json:"detail"`
	Errors           []problem.Item  `json:"errors,omitempty"`
	Instance         string          `json:"instance"`
	RequestID        string          `json:"request_id"`
	State            approvals.State `json:"state,omitempty"`
	Status           int             `json:"status"`
	Title            string          `json:"title"`
	Type             string          `json:"type"`
	ViolatedPolicies []string        `json:"violated-policies,omitempty"`
}

func writeProblemBody(c echo.Context, f *problem.Error, status int) error {
	instance := f.Instance
	if instance == "" {
		instance = problem.Truncate(c.Request().URL.EscapedPath(), problem.MaxEcho)
	}
	body, err := json.Marshal(problemDocument{
		Type: problem.TypeURI(f.Code), Title: f.Title(), Status: status, Code: f.Code, Detail: f.Detail,
		Instance: instance, RequestID: requestID(c),
		Errors: f.Items, Allowed: f.Allowed, State: f.State, ViolatedPolicies: f.Violated,
	})
	if err != nil {
		return err
	}
	c.Response().Header().Set(echo.HeaderContentType, "application/problem+json")
	return writeErrorBody(c, status, append(body, '\n'))
}

func writeErrorBody(c echo.Context, status int, body []byte) error {
	if c.Request().Method == http.MethodHead {
		return c.NoContent(status)
	}
	c.Response().WriteHeader(status)
	_, err := c.Response().Write(body)
	return err
}

// requestID returns Countersign's id for the request, even if a proxied response carries the upstream's.
func requestID(c echo.Context) string {
	if id := exchangeOf(c.Request().Context()).requestID; id != "" {
		return id
	}
	return c.Response().Header().Get(echo.HeaderXRequestID)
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
