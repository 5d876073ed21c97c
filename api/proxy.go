package api

import (
	"context"
	"fmt"
	"strings"

	"github.com/labstack/echo/v4"

	"countersign/api/internal/proxy"
	"countersign/approvals"
	"countersign/db"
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
	if name := strings.TrimPrefix(at, proxy.Prefix); name == "" || len(name) >= len(at) || len(name) > maxEcho {
		return fail(codeNotFound, "the proxy takes calls at %s{upstream}/{path}", proxy.Prefix)
	}
	return fail(codeNotFound, "the URL has no path after the upstream; write %s/ and the path", at)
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
// other call gets the response of a submit.
func (o operations) serveProxy(c echo.Context) error {
	ctx, x := c.Request().Context(), exchangeOf(c.Request().Context())
	f, err := o.readProxyRequest(c, x)
	if err != nil {
		return proxyFailure(err)
	}
	// Each wait below has its own timeout.
	proxy.ExtendWriteDeadline(c.Response())
	result, err := o.submitOrFind(ctx, x, f.request)
	if err != nil {
		return proxyFailure(fmt.Errorf("submit a ticket: %w", refusedSubmit(err, false)))
	}
	x.release() // a waiting request does not count as load
	t := result.Ticket
	if result.Replayed && t.ShreddedAt.IsZero() && !proxy.SameSelectors(t.Call, f.request.Submission.Call) {
		return &db.KeyReusedError{Ticket: t.ID} // the key's fingerprint does not cover headers
	}
	x.ticket, x.replayed = t.ID, result.Replayed
	if f.request.Direct && !result.Replayed && t.State == approvals.Approved {
		if answered, err := o.relay(c, x, t, f); answered || err != nil {
			return err
		}
	}
	return o.awaitAndRespond(c, x, t, f)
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
	if t.Plan.Action == approvals.ActionAllow { // no approval is needed, so the call ends soon
		length = max(length, f.upstream.Timeout)
	}
	if length > 0 && !t.Done() {
		t, _ = o.waitAfterSubmit(ctx, x, t, waitOption{length: length})
	}
	if t.Done() {
		return o.respondStored(c, x, t)
	}
	a, err := o.submitResponse(ctx, x, t, x.replayed, f.wait)
	if err != nil {
		return err
	}
	a.header.Set(ticketHeader, t.ID)
	a.header.Set(stateHeader, string(t.State))
	return a.write(c.Response())
}
