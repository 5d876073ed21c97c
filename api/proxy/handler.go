package proxy

import (
	"strings"
	"time"

	"github.com/labstack/echo/v4"

	"countersign/api/exchange"
	"countersign/api/gate"
	"countersign/api/problem"
	"countersign/approvals"
	"countersign/db/tickets"
	"countersign/internal/call/repeat"
	"countersign/policy"
	"countersign/policy/accesscall"
)

// Handler serves /proxy. It is an adapter over the gate.
type Handler struct {
	Gate   *gate.Gate
	Bodies exchange.Bodies
	// BeginAccess starts a call that gets an access record. Nil: every call gets a ticket.
	BeginAccess accesscall.Begin
	// MaxWait bounds the wait that a client may ask for.
	MaxWait time.Duration
	// Accepted writes the response of a submit, for an asynchronous request whose ticket has not ended.
	Accepted func(c echo.Context, t approvals.Ticket, wait exchange.Wait) error
}

// IncompleteURL explains a proxy URL that lacks its upstream or path. Leaving the slash off a base URL is an easy
// mistake.
func IncompleteURL(c echo.Context) error {
	at := c.Request().URL.EscapedPath()
	if name := strings.TrimPrefix(at, Prefix); name == "" || len(name) >= len(at) || len(name) > problem.MaxEcho {
		return problem.New(problem.NotFound, "the proxy takes calls at %s{upstream}/{path}", Prefix)
	}
	return problem.New(problem.NotFound, "the URL has no path after the upstream; write %s/ and the path. To call the base_url itself, give the upstream preset: generic", at)
}

// plannedCall is a proxied call, checked and planned.
type plannedCall struct {
	request  tickets.SubmitRequest
	upstream policy.Upstream
	wait     exchange.Wait
	async    bool
}

// Serve handles a proxied request. A call that a rule allows is sent at once and gets the upstream's response. Any
// other call is held, unless its client asks for the response of a submit. A held request gets a 2xx only from the
// upstream.
func (h *Handler) Serve(c echo.Context) error {
	ctx, x := c.Request().Context(), exchange.Of(c.Request().Context())
	f, err := h.readRequest(c, x)
	if err != nil {
		return relocateItems(err)
	}
	exchange.ExtendWriteDeadline(c.Response()) // each wait below has its own timeout
	if h.recordsAccess(c, x, f) {
		return h.serveAccess(c, x, f)
	}
	held, length := !f.async, f.wait.Length
	if held && !f.wait.Preferred {
		length = f.upstream.Hold
	}
	request, err := h.Gate.Submit(ctx, x.Client, gate.SubmitParams{
		Submit: f.request, Upstream: f.upstream, Held: held, StreamsAfter: length, UserAgent: c.Request().UserAgent(),
		Retry:   repeat.IsRetry(c.Request().Header),
		Streams: c.Request().ProtoAtLeast(1, 1), // an HTTP/1.0 client cannot detect a stream that breaks off
	})
	if err != nil {
		return relocateItems(err)
	}
	defer func() { request.Close(ctx, x.Abort) }()
	relay := func(send gate.Send) bool { return h.relay(c, x, request.Ticket, f.upstream, send) }
	if request.Wait(ctx, gate.Wait{For: length, Receive: relay}) {
		return nil
	}
	exchange.ExtendWriteDeadline(c.Response())
	switch {
	case request.TakenOver():
		return request.TakenOverError()
	case request.Ticket.Done():
		return request.Failure(h.respondStored(c, x, request))
	case request.MayBeRetry():
		return request.CaveatError(request.InProgressNotice())
	case held, request.Ticket.AwaitsRequest():
		return withHelmAdvice(c.Request(), request.StillWaiting(ctx))
	}
	if err := h.Accepted(c, request.Ticket, f.wait); err != nil {
		return request.Failure(err)
	}
	request.Accepted()
	return nil
}
