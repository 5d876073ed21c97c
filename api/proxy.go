package api

import (
	"context"
	"strings"
	"time"

	"github.com/labstack/echo/v4"

	"countersign/api/internal/proxy"
	"countersign/approvals"
	"countersign/db"
	"countersign/internal/problem"
	"countersign/policy"
)

// ticketHeader and stateHeader tell the proxy's responses apart: the upstream's has only the
// first, Countersign's own about a ticket has both. An upstream cannot set them.
const ticketHeader, stateHeader = "Countersign-Ticket", "Countersign-State"

// routeProxy adds the proxy's routes. They are not generated, because the call is read from the raw request and no
// middleware may consume its parameters or body.
func (s *Server) routeProxy(e *echo.Echo) {
	for _, method := range policy.Methods() {
		who := accessOf(proxyOperation(method))
		e.Add(method, proxy.Prefix+":upstream/*", operations{s}.serveProxy, noStore, s.authenticate, s.rateLimit(who.class), who.authorize, s.limitConcurrency)
	}
	for _, short := range []string{strings.TrimSuffix(proxy.Prefix, "/"), proxy.Prefix, proxy.Prefix + ":upstream"} {
		e.RouteNotFound(short, incompleteProxyURL)
	}
}

// incompleteProxyURL explains a proxy URL that lacks its upstream or path. Leaving the slash off a base URL is an easy
// mistake.
func incompleteProxyURL(c echo.Context) error {
	at := c.Request().URL.EscapedPath()
	if name := strings.TrimPrefix(at, proxy.Prefix); name == "" || len(name) >= len(at) || len(name) > problem.MaxEcho {
		return problem.New(problem.NotFound, "the proxy takes calls at %s{upstream}/{path}", proxy.Prefix)
	}
	return problem.New(problem.NotFound, "the URL has no path after the upstream; write %s/ and the path", at)
}

// proxyOperation returns the operation id in openapi.yaml for a method.
func proxyOperation(method string) string { return "proxy" + method[:1] + strings.ToLower(method[1:]) }

// proxyRequest is a proxied call, checked and planned.
type proxyRequest struct {
	request  db.SubmitRequest
	upstream policy.Upstream
	wait     waitOption
}

// serveProxy handles a proxied request. A call that a rule allows is sent at once and gets the upstream's response. Any
// other call is held if its upstream has a preset, and otherwise gets the response of a submit.
func (o operations) serveProxy(c echo.Context) error {
	ctx, x := c.Request().Context(), exchangeOf(c.Request().Context())
	f, err := o.readProxyRequest(c, x)
	if err != nil {
		return proxyFailure(err)
	}
	// Each wait below has its own timeout.
	proxy.ExtendWriteDeadline(c.Response())
	if o.recordsAccess(c, x, f) {
		return o.serveAccess(c, x, f)
	}
	if f.upstream.Preset != "" {
		return o.serveHeld(c, x, f)
	}
	result, err := o.submitRaw(ctx, x, f.request)
	if err != nil {
		return proxyFailure(err)
	}
	t := result.Ticket
	if f.request.Direct && !result.Replayed && t.State == approvals.Approved && o.relay(c, x, t, f.upstream, o.sendTicket(t.ID)) {
		return nil
	}
	return o.awaitAndRespond(c, x, t, f)
}

// serveHeld holds a request until its call has ended or the hold is over. The response is 2xx only if the upstream's is.
func (o operations) serveHeld(c echo.Context, x *exchange, f proxyRequest) error {
	ctx, hold := c.Request().Context(), f.upstream.Hold
	if f.wait.preferred {
		hold = f.wait.length
	}
	var send sendFunc
	var sendFor time.Duration
	if o.direct != nil && !f.request.Plan.Sensitive && c.Request().ProtoAtLeast(1, 1) { // see proxySubmit
		send = func(t approvals.Ticket) bool {
			return !t.Plan.Sensitive && o.relay(c, x, t, f.upstream, o.sendTicket(t.ID))
		}
		if !f.request.Direct {
			sendFor = hold
		}
	}
	h, err := o.submitOrJoin(ctx, x, f.upstream, f.request, sendFor)
	if err != nil {
		return proxyFailure(err)
	}
	if o.awaitOutcome(ctx, x, h, hold, send) {
		if !x.abort {
			x.writeErr = o.collect(ctx, h, true)
			x.abort = x.writeErr != nil
		}
		return nil
	}
	proxy.ExtendWriteDeadline(c.Response())
	if !h.ticket.Done() {
		return o.stillWaiting(h)
	}
	return o.respondStored(c, x, h.ticket, func(whole bool) error { return o.collect(ctx, h, whole) })
}

// submitOrFind opens a ticket. If that fails, it looks for a ticket under the same key, with a timeout of its own: the
// commit may have succeeded too late, and a caller without a key cannot retry.
func (o operations) submitOrFind(ctx context.Context, x *exchange, request db.SubmitRequest) (db.SubmitResult, error) {
	bounded, cancel := context.WithTimeout(ctx, o.timeout)
	defer cancel()
	result, err := o.tickets.Submit(bounded, request)
	if err == nil {
		return result, nil
	}
	look, cancel := context.WithTimeout(ctx, o.timeout/3)
	defer cancel()
	before, missing := o.tickets.Keyed(look, x.caller.Name, request.Key)
	if missing != nil {
		return db.SubmitResult{}, err
	}
	return db.SubmitResult{Ticket: before, Replayed: true}, nil
}

// awaitAndRespond waits for the ticket to end, if the caller asked to wait or no approval is needed. It responds with
// the upstream's response, the reason why there is none, or the open ticket.
func (o operations) awaitAndRespond(c echo.Context, x *exchange, t approvals.Ticket, f proxyRequest) error {
	ctx := c.Request().Context()
	length := f.wait.length
	if t.Plan.Action == approvals.ActionAllow || t.UsesGrant() { // no approval is needed, so the call ends soon
		length = max(length, f.upstream.Timeout)
	}
	if length > 0 && !t.Done() {
		t, _ = o.waitAfterSubmit(ctx, x, t, waitOption{length: length})
	}
	proxy.ExtendWriteDeadline(c.Response())
	if t.Done() {
		return o.respondStored(c, x, t, func(bool) error { return nil })
	}
	a, err := o.submitResponse(ctx, x, t, x.replayed, f.wait)
	if err != nil {
		return err
	}
	a.header.Set(ticketHeader, t.ID)
	a.header.Set(stateHeader, string(t.State))
	return a.write(c.Response())
}
