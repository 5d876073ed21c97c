package gate

import (
	"context"
	"errors"
	"io"
	"slices"
	"strings"
	"time"

	"countersign/approvals"
	"countersign/db/tickets"
	"countersign/internal/call/repeat"
	"countersign/internal/deadline"
)

// A handover is the record that a client gets a ticket's outcome. After it, the same request is a new call. If a repeat
// can join the ticket, the handover is stored before the client sees any of the response, so that one call is never two
// successes. A client gets the outcome in one of three ways:
//
//   - Its request reads the stored outcome: [Request.HandOver].
//   - Its request sends the call and streams the response: handoverSink.
//   - It reads the result from the REST API: [Gate.HandOverByID].
//
// If a call was sent without delay, and its client has a response that it will not retry, [Request.Close] records that
// afterwards.

// Handover describes how a client gets its outcome.
type Handover struct {
	// Incomplete means that the client gets an error because the stored response is cut.
	Incomplete bool
	// Unconfirmed means that the client may have given up without closing its connection.
	Unconfirmed bool
	// WithResult means that the stored response goes to the client together with a [Request.Caveat].
	WithResult bool
	// Status is that of the upstream's response, or zero.
	Status int
}

// HandOver records that the client is about to get the outcome, so that the same request is a new call. Call it before
// any part of the response is written, and respond with its error if there is one.
func (r *Request) HandOver(ctx context.Context, how Handover) error {
	t, now := r.Ticket, r.gate.Now()
	errorFor := r.joinsFor(how, now)
	isWaiter := r.handover() != untracked
	joinsByRequest := r.submit.Join != nil && r.submit.Join.Mode != tickets.JoinByKey
	switch {
	case r.MayBeRetry():
		return nil
	case !isWaiter && (r.resumed || joinsByRequest):
		var until time.Time
		if errorFor > 0 {
			until = now.Add(errorFor)
		}
		return r.gate.recordCollected(ctx, t.ID, until)
	case !isWaiter, !r.delayed() && errorFor == 0:
		return nil
	}
	err := r.recordHandover(ctx, handoverRecorded{}, errorFor)
	switch {
	case !errors.Is(err, errTakenOver):
		return err
	case t.Done() && t.Result == nil && t.State != approvals.Succeeded:
		return nil // any number of requests may get a denial or an unknown outcome
	}
	return r.TakenOverError()
}

// joinsFor returns how long a repeat still joins the ticket after its outcome is handed over. Clients retry these
// outcomes by themselves, which would open a second card or send the call again.
func (r *Request) joinsFor(how Handover, now time.Time) time.Duration {
	t := r.Ticket
	switch {
	case r.waiter.Caveat == repeat.EndedEarlier && !how.WithResult:
		return repeat.RetryPause
	case how.Incomplete, t.State == approvals.OutcomeUnknown:
		return repeat.RetryPause
	case r.waiter.Caveat == repeat.NoCaveat && r.invitesSecondWrite(how.Status):
		return repeat.RetryPause
	case t.State == approvals.Denied && r.delayed():
		return max(min(repeat.RetryPause, t.FinishedAt.Add(repeat.RetrySpan).Sub(now)), 0)
	case how.Unconfirmed && r.delayed():
		return repeat.UnconfirmedWindow
	}
	return 0
}

// invitesSecondWrite reports whether the client may retry a response with this status, and has no key to make that safe.
func (r *Request) invitesSecondWrite(status int) bool {
	return r.keylessWrite && r.submit.Join != nil && r.submit.Join.Waiting.Key == repeat.NoKey && repeat.InvitesSecondWrite(r.effect, status)
}

var errTakenOver = errors.New("a newer request took over the ticket")

// recordHandover records the handover in the store, unless the client has left or the request was taken over.
func (r *Request) recordHandover(ctx context.Context, e handoverRecorded, errorFor time.Duration) error {
	r.mu.Lock()
	defer r.mu.Unlock()
	if err := ctx.Err(); err != nil && r.state.handover != takenOver {
		return err
	}
	// The write must not outlive this function, or it could follow the departure.
	bounded, cancel := context.WithTimeout(context.WithoutCancel(ctx), r.gate.Timeout)
	defer cancel()
	switch current, err := r.gate.Store.Deliver(bounded, r.waiter, errorFor); {
	case err != nil:
		return err
	case !current:
		r.state = r.state.next(replaced{})
		return errTakenOver
	}
	r.state = r.state.next(e)
	return nil
}

// handoverSink records the handover before it passes on a response. If it cannot, the client gets none of it.
type handoverSink struct {
	sink   Sink
	record func(status int, length int64, events bool) error
}

func (s handoverSink) Head(status int, headers []approvals.Header, length int64) io.Writer {
	events := slices.ContainsFunc(headers, func(h approvals.Header) bool {
		return strings.EqualFold(h.Name, "Content-Type") && strings.HasPrefix(strings.ToLower(h.Value), "text/event-stream")
	})
	if err := s.record(status, length, events); err != nil {
		return failingWriter{err}
	}
	return s.sink.Head(status, headers, length)
}

type failingWriter struct{ err error }

func (w failingWriter) Write([]byte) (int, error) { return 0, w.err }

// sinkGuard returns the function that wraps the sink of a call which this request sends. That function may run in another
// goroutine, so it does not read r.Ticket.
func (r *Request) sinkGuard(w Wait) func(context.Context, Sink) Sink {
	if w.Buffers || r.handover() == untracked {
		return func(_ context.Context, sink Sink) Sink { return sink }
	}
	delayed := r.delayed()
	mustFinish := r.effect != repeat.Reads // a client that leaves before the end of the body has not got the result
	return func(ctx context.Context, sink Sink) Sink {
		return handoverSink{sink: sink, record: func(status int, length int64, events bool) error {
			if r.invitesSecondWrite(status) {
				return r.recordHandover(ctx, handoverRecorded{}, repeat.RetryPause)
			}
			if delayed {
				return r.recordHandover(ctx, handoverRecorded{stream: length < 0 && (events || !mustFinish)}, 0)
			}
			r.head.Store(&responseHead{at: r.gate.Now(), events: events})
			r.observe(responseRelayed{})
			return nil
		}}
	}
}

// responseHead says when a response began, and whether it is a stream of events.
type responseHead struct {
	at     time.Time
	events bool
}

// satisfies reports whether a client that leaves a response now has what it wanted, and has not timed out. It may want only
// the status, or the first events. The head is nil before the response has begun.
func (h *responseHead) satisfies(now time.Time) bool {
	return h != nil && (h.events || now.Sub(h.at) < deadline.Of(repeat.ShortestTimeout))
}

// HandOverByID records that a caller is about to get the result of its finished ticket from the REST API, so that a repeat
// of the call through the proxy or MCP is a new call. A person who reads the outcome is not that caller.
func (g *Gate) HandOverByID(ctx context.Context, c *Client, ticketID string) error {
	if c.Caller.Name == "" {
		return nil
	}
	return g.recordCollected(ctx, ticketID, time.Time{})
}

func (g *Gate) recordCollected(ctx context.Context, ticketID string, until time.Time) error {
	if err := ctx.Err(); err != nil {
		return err // the client has left
	}
	bounded, cancel := context.WithTimeout(ctx, g.Timeout)
	defer cancel()
	return g.Store.Collect(bounded, ticketID, until)
}
