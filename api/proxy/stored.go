package proxy

import (
	"net/http"
	"strconv"

	"github.com/labstack/echo/v4"

	"countersign/api/exchange"
	"countersign/api/gate"
	"countersign/approvals"
	"countersign/internal/call/repeat"
)

// accessHeader replaces ticketHeader for a call that has an access record. Only the upstream's responses have it.
const accessHeader = "Countersign-Access-Record"

// ageHeader has the age in seconds of a response that was stored before its request arrived. Unlike Age, neither an
// upstream nor a cache sets it.
const ageHeader = "Countersign-Result-Age"

// respondStored responds with the stored response of a finished ticket, or the reason why there is none. It records
// the delivery first.
func (h *Handler) respondStored(c echo.Context, x *exchange.Exchange, request *gate.Request) error {
	ctx, t := c.Request().Context(), request.Ticket
	result, err := request.Result(ctx)
	var how gate.Handover
	if result != nil {
		how = gate.Handover{Incomplete: result.Truncated, Status: result.Status}
	}
	if err == nil {
		err = request.HandOver(ctx, how)
	}
	switch caveat := request.Caveat(how); {
	case err != nil:
		return err
	case result == nil:
		return request.NoResponse()
	case request.Misleading() != nil:
		return request.Misleading()
	case caveat != "":
		return request.CaveatError(caveat)
	case result.Truncated:
		return request.Incomplete(result)
	}
	if err := h.guardRedirects(c, x, t, nil).check(result.Status, result.Headers); err != nil {
		return err
	}
	header := h.upstreamHeader(c, x, t, result.Status, result.Headers)
	if x.Replayed {
		header.Set("Idempotent-Replayed", "true")
	}
	if request.ReplaysFailure() {
		discourageRetry(header, result.Status)
	}
	status, body := result.Status, result.Body
	if links := h.bodyLinks(c, x, t.Call); links.edits(status, result.Headers) {
		body = links.rewrite(body)
	}
	if age, stored := request.Age(); stored {
		seconds := strconv.Itoa(int(age.Seconds()))
		header.Set("Age", seconds)
		header.Set(ageHeader, seconds)
	}
	if Bodiless(c.Request().Method, status) {
		body = nil
	} else {
		header.Set("Content-Length", strconv.Itoa(len(body)))
	}
	c.Response().WriteHeader(status)
	if len(body) > 0 {
		_, x.WriteErr = c.Response().Write(body)
	}
	x.Abort = x.WriteErr != nil
	return nil
}

// discourageRetry tells SDKs not to retry an upstream's error.
func discourageRetry(h http.Header, status int) {
	for _, name := range []string{"Stripe-Should-Retry", "X-Should-Retry"} {
		if repeat.Retryable(status) || h.Get(name) != "" {
			h.Set(name, "false")
		}
	}
	h.Del("Retry-After")
	h.Del("Retry-After-Ms")
}

// upstreamHeader replaces Countersign's usual response headers with the upstream's. It rewrites
// URLs, names the ticket and what was dropped, and forbids shared caching.
func (h *Handler) upstreamHeader(c echo.Context, x *exchange.Exchange, t approvals.Ticket, status int, headers []approvals.Header) http.Header {
	header := c.Response().Header()
	x.RequestID = exchange.RequestID(c)
	SetResponseHeaders(header, c.Request().Method, headers)
	RewriteLinks(header, status, t.Call, h.origins(c, x, t.Call))
	if x.AccessRecord != "" {
		header.Set(accessHeader, x.AccessRecord)
	} else {
		header.Set(gate.TicketHeader, t.ID)
	}
	return header
}
