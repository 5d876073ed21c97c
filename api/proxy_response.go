package api

import (
	"cmp"
	"fmt"
	"io"
	"net/http"
	"strconv"

	"github.com/labstack/echo/v4"

	"countersign/api/internal/proxy"
	"countersign/approvals"
	"countersign/db"
	"countersign/internal/problem"
)

// accessHeader replaces ticketHeader for a call that has an access record. Only the upstream's responses have it.
const accessHeader = "Countersign-Access-Record"

// respondStored responds with the stored response of a finished ticket, or the reason why there is none. It calls
// collect before the client can see the end of the response.
func (o operations) respondStored(c echo.Context, x *exchange, t approvals.Ticket, collect func(whole bool) error) error {
	result, err := o.tickets.ReadResult(c.Request().Context(), db.Ref{ID: t.ID, Caller: x.caller.Name}, x.actor())
	switch {
	case approvals.ErrorCode(err) == approvals.CodeNotFound:
		return cmp.Or(collect(true), noResponse(t))
	case err != nil:
		return fmt.Errorf("read the result of ticket %s: %w", t.ID, err)
	case result.Truncated:
		return cmp.Or(collect(false), aboutTicket(problem.New(problem.AnswerTruncated,
			"the upstream responded with %d, but its response is incomplete; read the stored part at %s/result", result.Status, ticketPath(t.ID)), t))
	}
	h := o.upstreamHeader(c, x, t, result.Status, result.Headers)
	if x.replayed {
		h.Set("Idempotent-Replayed", "true")
	}
	body := result.Body
	if proxy.Bodiless(c.Request().Method, result.Status) {
		body = nil
	} else {
		h.Set("Content-Length", strconv.Itoa(len(body)))
	}
	c.Response().WriteHeader(result.Status)
	x.writeErr = writeCollected(c.Response(), body, func() error { return collect(true) })
	x.abort = x.writeErr != nil
	return nil
}

// writeCollected writes a body, and calls collect before its last byte.
func writeCollected(w io.Writer, body []byte, collect func() error) error {
	if len(body) == 0 {
		return collect() // the headers go out when the handler returns
	}
	last := len(body) - 1
	if _, err := w.Write(body[:last]); err != nil {
		return err
	}
	if err := collect(); err != nil {
		return err
	}
	_, err := w.Write(body[last:])
	return err
}

// upstreamHeader replaces Countersign's usual response headers with the upstream's. It rewrites
// URLs, names the ticket and what was dropped, and forbids shared caching.
func (o operations) upstreamHeader(c echo.Context, x *exchange, t approvals.Ticket, status int, headers []approvals.Header) http.Header {
	h := c.Response().Header()
	x.requestID = requestID(c)
	proxy.SetResponseHeaders(h, c.Request().Method, headers)
	at := proxy.Origins{PublicURL: o.publicURL, Host: c.Request().Host, HTTPS: c.Scheme() == "https", ByHost: presetRouteOf(c.Request()).byHost}
	if up, known := x.config.Upstream(t.Call.Upstream); known {
		at.Upstream, at.Paths = up.BaseURL, up.Allowlist().Paths
	}
	proxy.RewriteLinks(h, status, t.Call, at)
	if x.accessRecord != "" {
		h.Set(accessHeader, x.accessRecord)
	} else {
		h.Set(ticketHeader, t.ID)
	}
	return h
}

// proxyProblemCodes maps the error code of a ticket to the problem that a proxy client gets.
var proxyProblemCodes = map[string]string{
	"denied": problem.Denied, "denied_by_policy": problem.Denied,
	"expired": problem.Expired, "approval_stale": problem.Expired,
	"binding_violation": problem.BindingViolation, "upstream_unreachable": problem.UpstreamUnreachable,
	"resolved_as_failed": problem.NoResult,
}

// noResponse returns the problem for a ticket that ended without an upstream response.
func noResponse(t approvals.Ticket) error {
	detail := "the ticket is " + string(t.State)
	var code string
	if t.Problem != nil {
		code = proxyProblemCodes[t.Problem.Code]
		detail = t.Problem.Detail
	}
	if reason := denialReason(t); reason != "" {
		detail += ": " + reason
	}
	switch {
	case code != "":
	case t.State == approvals.Denied:
		code = problem.Denied
	case t.State == approvals.Expired:
		code = problem.Expired
	case t.State == approvals.Cancelled:
		code = problem.Cancelled
	case t.State == approvals.OutcomeUnknown:
		code = problem.OutcomeUnknown
	case t.State == approvals.Failed:
		code = problem.CallFailed
	default: // an operator resolved it as succeeded
		code = problem.NoResult
	}
	if t.State == approvals.OutcomeUnknown { // overrides the error of the last attempt
		code = problem.OutcomeUnknown
	}
	return aboutTicket(problem.New(code, "%s", detail), t)
}

// aboutTicket adds the ticket's id, state and link to a problem.
func aboutTicket(f *problem.Error, t approvals.Ticket) error {
	f.State, f.Instance = t.State, ticketPath(t.ID)
	return f.With(ticketHeader, t.ID).With(stateHeader, string(t.State)).
		With("Link", "<"+ticketPath(t.ID)+`>; rel="related"`)
}
