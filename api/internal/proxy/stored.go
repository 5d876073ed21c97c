package proxy

import (
	"cmp"
	"io"
	"net/http"
	"strconv"

	"github.com/labstack/echo/v4"

	"countersign/api/internal/exchange"
	"countersign/approvals"
	"countersign/internal/gate"
	"countersign/internal/problem"
)

// accessHeader replaces ticketHeader for a call that has an access record. Only the upstream's responses have it.
const accessHeader = "Countersign-Access-Record"

// respondStored responds with the stored response of a finished ticket, or the reason why there is none. It collects
// the outcome before the client can see the end of the response.
func (p *Handler) respondStored(c echo.Context, x *exchange.Exchange, call *gate.Call) error {
	ctx, t := c.Request().Context(), call.Ticket
	result, err := call.Result(ctx)
	switch {
	case err != nil:
		return err
	case result == nil:
		return cmp.Or(call.Collect(ctx, true), gate.NoResponse(t))
	case result.Truncated:
		return cmp.Or(call.Collect(ctx, false), gate.AboutTicket(problem.New(problem.AnswerTruncated,
			"the upstream responded with %d, but its response is incomplete; read the stored part at %s/result", result.Status, gate.TicketPath(t.ID)), t))
	}
	if err := p.guardRedirects(c, x, t, nil).check(result.Status, result.Headers); err != nil {
		return cmp.Or(call.Collect(ctx, true), err)
	}
	h := p.upstreamHeader(c, x, t, result.Status, result.Headers)
	if x.Replayed {
		h.Set("Idempotent-Replayed", "true")
	}
	body := result.Body
	if Bodiless(c.Request().Method, result.Status) {
		body = nil
	} else {
		h.Set("Content-Length", strconv.Itoa(len(body)))
	}
	c.Response().WriteHeader(result.Status)
	x.WriteErr = writeCollected(c.Response(), body, func() error { return call.Collect(ctx, true) })
	x.Abort = x.WriteErr != nil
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
func (p *Handler) upstreamHeader(c echo.Context, x *exchange.Exchange, t approvals.Ticket, status int, headers []approvals.Header) http.Header {
	h := c.Response().Header()
	x.RequestID = exchange.RequestID(c)
	SetResponseHeaders(h, c.Request().Method, headers)
	RewriteLinks(h, status, t.Call, p.origins(c, x, t.Call))
	if x.AccessRecord != "" {
		h.Set(accessHeader, x.AccessRecord)
	} else {
		h.Set(gate.TicketHeader, t.ID)
	}
	return h
}
