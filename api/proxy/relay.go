package proxy

import (
	"context"
	"fmt"
	"log/slog"
	"strconv"
	"time"

	"github.com/labstack/echo/v4"

	"countersign/api/exchange"
	"countersign/api/gate"
	"countersign/approvals"
	"countersign/internal/deadline"
	"countersign/policy"
)

// recordWait is how long a complete response waits for its call to be recorded. If the database stalls for longer, the
// response ends all the same: it is true, and a client that saw it break off might send the write again.
const recordWait = 5 * time.Second

// relay sends a call and streams the upstream's response to the client. It reports whether a response was started. If
// not, the ticket says what happened.
//
// The call runs in its own goroutine, so a client that leaves or reads slowly cannot keep it from being recorded. The
// response ends after the call is recorded, or after recordWait. An incomplete response aborts the connection, so that the
// client cannot mistake it for a complete one.
func (h *Handler) relay(c echo.Context, x *exchange.Exchange, t approvals.Ticket, upstream policy.Upstream, send gate.Send) (responded bool) {
	ctx, cancel := context.WithCancel(c.Request().Context())
	defer cancel()
	patience := max(upstream.Timeout, upstream.IdleTimeout) + gate.RecordingGrace
	silence := time.AfterFunc(patience, cancel)
	defer silence.Stop()
	s := NewBuffer()
	defer s.Close()
	sized := &SizedSink{Buffer: s, Method: t.Call.Method}
	made := make(chan error, 1)
	redirects := h.guardRedirects(c, x, t, linkSink{h.bodyLinks(c, x, t.Call), sized})
	go func() { made <- h.sendDirect(ctx, t.ID, send, redirects) }()
	finish := func(whole bool) bool {
		if !h.forward(c, x, t, s) {
			return true
		}
		if whole {
			x.LastByte, whole = sized.Finish()
		}
		x.Abort = s.Started() && !whole
		if s.Started() {
			exchange.ExtendWriteDeadline(c.Response()) // the last write may be long ago
		}
		return s.Started()
	}
	var unrecorded <-chan time.Time
	for arrived := s.whole; ; {
		select {
		case <-s.Ready():
			silence.Reset(patience)
			if !h.forward(c, x, t, s) {
				return true
			}
		case <-arrived:
			arrived, unrecorded = nil, time.After(deadline.Of(recordWait)) //nolint:forbidigo // connections use the real clock
		case <-unrecorded:
			return finish(true)
		case err := <-made:
			if redirects.refused != nil {
				c.Error(redirects.refused)
				return true
			}
			return finish(err == nil)
		case <-ctx.Done():
			x.Abort = s.Started()
			return x.Abort
		}
	}
}

// sendDirect sends the call and turns a panic into an error. The recovery middleware does not cover this goroutine.
func (h *Handler) sendDirect(ctx context.Context, id string, send gate.Send, sink gate.Sink) (err error) {
	defer func() {
		if r := recover(); r != nil {
			err = fmt.Errorf("panic: %v", r)
			h.Gate.Log.ErrorContext(ctx, "a direct call panicked", slog.String("ticket_id", id), slog.Any("error", err))
		}
	}()
	return send(ctx, sink)
}

// forward writes what has arrived to the client. If that fails, it marks the response to be aborted and returns false.
func (h *Handler) forward(c echo.Context, x *exchange.Exchange, t approvals.Ticket, s *Buffer) bool {
	head, body := s.Take()
	w, method := c.Response(), c.Request().Method
	if head != nil {
		h.upstreamHeader(c, x, t, head.Status, head.Headers)
		if head.Length > 0 { // otherwise the body is chunked, so the client cannot see the end before the call is recorded
			w.Header().Set("Content-Length", strconv.FormatInt(head.Length, 10))
		} else {
			w.Header().Set("X-Accel-Buffering", "no") // or nginx holds back the events of a stream
		}
		w.WriteHeader(head.Status)
	}
	if !w.Committed || Bodiless(method, w.Status) {
		return true // nothing has arrived yet, or the headers go out when the handler returns
	}
	if head != nil || len(body) > 0 {
		x.WriteErr = exchange.WriteBody(w, body)
		x.Abort = x.WriteErr != nil
	}
	return !x.Abort
}
