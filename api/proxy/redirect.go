package proxy

import (
	"io"
	"strings"

	"github.com/labstack/echo/v4"

	"countersign/api/exchange"
	"countersign/api/gate"
	"countersign/api/problem"
	"countersign/approvals"
	"countersign/internal/call/preset"
)

// locationHeader has the target of a redirect that was not passed on.
const locationHeader = "Countersign-Location"

// redirectGuard keeps a client's key from leaving through a redirect. Clients remove Authorization when they follow one
// to another host, but they keep any other header.
type redirectGuard struct {
	// keyHeader is the header that the client would keep, or "".
	keyHeader string
	ticket    approvals.Ticket
	origins   Origins

	// sink gets every response that passes. refused is the error for one that did not.
	sink    gate.Sink
	refused error
}

func (h *Handler) guardRedirects(c echo.Context, x *exchange.Exchange, t approvals.Ticket, sink gate.Sink) *redirectGuard {
	g := &redirectGuard{ticket: t, sink: sink}
	g.keyHeader = preset.KeySurvivesRedirect(c.Request().Header, presetRouteOf(c.Request()).upstream.KeyFrom)
	if g.keyHeader != "" {
		g.origins = h.origins(c, x, t.Call)
	}
	return g
}

// check returns the error that replaces a redirect to another host. A redirect without its Location would not do: curl
// takes that for a success.
func (g *redirectGuard) check(status int, headers []approvals.Header) error {
	if g.keyHeader == "" || !isRedirect(status) {
		return nil
	}
	links := newLinkRewriter(g.ticket.Call, g.origins)
	links.redirect = true
	for _, h := range headers {
		if !strings.EqualFold(h.Name, "Location") {
			continue
		}
		if to := links.url(h.Value); to != "" && !strings.HasPrefix(to, "/") {
			return problem.New(problem.NoResult, "the call was sent (%s), and the upstream responded with a %d to another host, where your client "+
				"would send the Countersign key in %s; fetch the URL in the header %s without the key, or send the key in Authorization",
				g.ticket.ID, status, g.keyHeader, locationHeader).With(locationHeader, to)
		}
	}
	return nil
}

// Head implements [gate.Sink].
func (g *redirectGuard) Head(status int, headers []approvals.Header, length int64) io.Writer {
	g.refused = g.check(status, headers)
	if g.refused != nil {
		return io.Discard
	}
	return g.sink.Head(status, headers, length)
}
