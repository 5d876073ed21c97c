package api

import (
	"strings"

	"github.com/labstack/echo/v4"

	"countersign/api/internal/proxy"
	"countersign/db"
	"countersign/internal/gate"
	"countersign/internal/problem"
	"countersign/policy"
)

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
// other call is held if its upstream has a preset, and otherwise gets the response of a submit. A held request gets a
// 2xx only from the upstream.
func (o operations) serveProxy(c echo.Context) error {
	ctx, x := c.Request().Context(), exchangeOf(c.Request().Context())
	f, err := o.readProxyRequest(c, x)
	if err != nil {
		return proxyFailure(err)
	}
	proxy.ExtendWriteDeadline(c.Response()) // each wait below has its own timeout
	if o.recordsAccess(c, x, f) {
		return o.serveAccess(c, x, f)
	}
	held, length := f.upstream.Preset != "", f.wait.length
	if held && !f.wait.preferred {
		length = f.upstream.Hold
	}
	h, err := o.gate.Submit(ctx, x.Client, gate.Request{
		Submit: f.request, Upstream: f.upstream, Held: held, StreamsAfter: length,
		Streams: c.Request().ProtoAtLeast(1, 1), // an HTTP/1.0 client cannot detect a stream that breaks off
	})
	if err != nil {
		return proxyFailure(err)
	}
	relay := func(send gate.Send) bool { return o.relay(c, x, h.Ticket, f.upstream, send) }
	if h.Wait(ctx, gate.Wait{For: length, Receive: relay}) {
		if !x.abort {
			x.writeErr = h.Collect(ctx, true)
			x.abort = x.writeErr != nil
		}
		return nil
	}
	proxy.ExtendWriteDeadline(c.Response())
	switch {
	case h.Ticket.Done():
		return o.respondStored(c, x, h)
	case held:
		return h.StillWaiting()
	}
	return o.respondAccepted(c, h.Ticket, f.wait)
}
