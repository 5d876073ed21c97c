package api

import (
	"encoding/json"
	"fmt"
	"maps"
	"net/http"

	"github.com/labstack/echo/v4"
)

// maxEcho bounds how much of the client's input a problem repeats, in bytes.
const maxEcho = 256

// handleError is echo's error handler. It writes every error.
func (s *Server) handleError(err error, c echo.Context) {
	f := failureOf(err)
	if f.code == codeBodyTooLarge {
		f.detail = fmt.Sprintf("the request body is over the limit of %d bytes", s.maxBody)
	}
	x := exchangeOf(c.Request().Context())
	x.code, x.cause = f.code, f.cause
	if c.Response().Committed {
		return // part of a response was already sent
	}
	x.writeErr = writeProblem(c, f)
}

// writeProblem writes a failure as a problem document, as a JSON-RPC error, or in the error format of a proxied
// request's preset.
func writeProblem(c echo.Context, f *failure) error {
	if isMCPRoute(c) {
		return writeRPCError(c, f)
	}
	if upstream := presetRouteOf(c.Request()).upstream; upstream.Preset != "" {
		return writePresetError(c, f, upstream)
	}
	setFailureHeaders(c.Response().Header(), f)
	return writeProblemBody(c, f, problemKinds[f.code].status)
}

func setFailureHeaders(h http.Header, f *failure) {
	h.Set("Cache-Control", "no-store") // some error statuses are cacheable by default (RFC 9110 section 15.1)
	maps.Copy(h, f.header)
}

func writeProblemBody(c echo.Context, f *failure, status int) error {
	kind := problemKinds[f.code]
	instance := f.instance
	if instance == "" {
		instance = truncate(c.Request().URL.EscapedPath(), maxEcho)
	}
	body, err := json.Marshal(Problem{
		Type: kind.uri(f.code), Title: kind.title, Status: status, Code: f.code, Detail: f.detail,
		Instance: instance, RequestID: requestID(c),
		Errors: f.errors, Allowed: f.allowed, State: f.state, ViolatedPolicies: f.violated,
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

// truncate shortens s to at most n bytes at a rune boundary, and adds an ellipsis if it did.
func truncate(s string, n int) string {
	if len(s) <= n {
		return s
	}
	for n > 0 && s[n]&0xC0 == 0x80 {
		n--
	}
	return s[:n] + "…"
}
