package gate

import (
	"context"
	"errors"
	"io"
	"slices"
	"strings"
	"time"

	"countersign/approvals"
	"countersign/db"
	"countersign/internal/call/repeat"
	"countersign/policy"
)

// A handover is the record that a client gets a ticket's outcome. After it, the same request is a new call. If a repeat
// can join the ticket, the handover is stored before the client sees any of the response, so that one call is never two
// successes. A client gets the outcome in one of three ways:
//
//   - Its request reads the stored outcome: [Request.HandOver].
//   - Its request sends the call and streams the response: handoverSink.
//   - It reads the result from the REST API: [Gate.HandOverByID].
//
// No repeat can join a call that was sent without delay and has its response. [Request.Close] records that one afterwards.

// Handover describes how a client gets its outcome.
type Handover struct {
	// Incomplete means that the client gets an error because the stored response is cut.
	Incomplete bool
	// Unconfirmed means that the client may have given up without closing its connection.
	Unconfirmed bool
	// WithResult means that the stored response goes to the client together with a [Request.Caveat].
	WithResult bool
}

// HandOver records that the client is about to get the outcome, so that the same request is a new call. Call it before
// any part of the response is written, and respond with its error if there is one.
func (r *Request) HandOver(ctx context.Context, how Handover) error {
	t, now := r.Ticket, r.gate.Now()
	errorFor := r.joinsFor(how, now)
	isWaiter := r.handover() != untracked
	joinsByRequest := r.submit.Join != nil && r.submit.Join.Mode != db.JoinByKey
	switch {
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
	case r.waiter.Caveat == repeat.MayBeUndone:
		return 0
	case r.waiter.Caveat == repeat.EndedEarlier && !how.WithResult:
		return repeat.RetryPause
	case how.Incomplete && r.effect() != repeat.Reads && !t.SentOnRepeat():
		return max(repeat.RetryPause, t.FinishedAt.Add(repeat.UnknownWindow).Sub(now))
	case how.Incomplete, t.State == approvals.OutcomeUnknown:
		return repeat.RetryPause
	case t.State == approvals.Denied && r.delayed():
		return max(min(repeat.RetryPause, t.FinishedAt.Add(repeat.RetrySpan).Sub(now)), 0)
	case how.Unconfirmed && r.delayed():
		return repeat.UnconfirmedWindow
	}
	return 0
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
	record func(handoverRecorded) error
	// mustFinish means that a client which leaves before the end of the body has not got the result.
	mustFinish bool
}

func (s handoverSink) Head(status int, headers []approvals.Header, length int64) io.Writer {
	events := slices.ContainsFunc(headers, func(h approvals.Header) bool {
		return strings.EqualFold(h.Name, "Content-Type") && strings.HasPrefix(strings.ToLower(h.Value), "text/event-stream")
	})
	if err := s.record(handoverRecorded{stream: length < 0 && (events || !s.mustFinish)}); err != nil {
		return failingWriter{err}
	}
	return s.sink.Head(status, headers, length)
}

type failingWriter struct{ err error }

func (w failingWriter) Write([]byte) (int, error) { return 0, w.err }

// sinkGuard returns the function that wraps the sink of a call which this request sends. That function may run in another
// goroutine, so it does not read r.Ticket.
func (r *Request) sinkGuard(w Wait) func(context.Context, Sink) Sink {
	guarded := r.delayed() && !w.Buffers && r.handover() != untracked
	mustFinish := guarded && r.Ticket.SentOnRepeat() && r.effect() != repeat.Reads
	return func(ctx context.Context, sink Sink) Sink {
		if !guarded {
			return sink
		}
		return handoverSink{sink: sink, mustFinish: mustFinish, record: func(e handoverRecorded) error { return r.recordHandover(ctx, e, 0) }}
	}
}

// HandOverByID records that a caller is about to get the result of its finished ticket from the REST API, so that a repeat
// of the call through the proxy or MCP is a new call. A person who reads the outcome is not that caller.
func (g *Gate) HandOverByID(ctx context.Context, c *Client, ticketID string) error {
	holdsRequests := func(name string) bool {
		u, _ := c.Config.Upstream(name)
		return u.Preset != "" || u.MCP != nil || u.Protocol == policy.ProtocolMCP
	}
	if !slices.ContainsFunc(c.Caller.Upstreams, holdsRequests) {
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
