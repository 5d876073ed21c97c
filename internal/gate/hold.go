package gate

import (
	"context"
	"fmt"
	"log/slog"
	"slices"
	"time"

	"countersign/approvals"
	"countersign/db"
	"countersign/policy"
)

const (
	// startGrace is the least time for which a request waits for its approved call to start.
	startGrace = 10 * time.Second
	// RecordingGrace is how long a request waits for a call beyond the upstream's timeout.
	RecordingGrace = 30 * time.Second
	// unknownWindow is how long after its end a repeat joins a ticket whose outcome is unknown, or whose response is
	// incomplete. Clients retry such errors by themselves, which would send the call again.
	unknownWindow = time.Hour
)

// Call is a submitted call whose client waits for the outcome.
type Call struct {
	// Ticket is the ticket as it was last read. It is not read again after this request has sent the call.
	Ticket   approvals.Ticket
	Upstream policy.Upstream
	// Joined means that an earlier request opened the ticket.
	Joined bool

	gate    *Gate
	client  *Client
	request db.SubmitRequest
	held    bool
	sender  sender
}

// Send sends a call from this process and streams its response to sink. The end of ctx does not cancel the call. It
// only says that a stream need not outlast the upstream's timeout.
type Send func(ctx context.Context, sink Sink) error

// Wait says how a request waits for its call.
type Wait struct {
	// For is how long the request waits for a decision.
	For time.Duration
	// UntilQuestion ends the wait when an approver asks a question.
	UntilQuestion bool
	// Receive is called if this request sends the call. It calls send, and reports whether the client got a response.
	Receive func(send Send) (responded bool)
}

// Wait waits for the approval, and then for the call to end. It returns true as soon as w.Receive does. Otherwise
// h.Ticket says what happened. It is still unfinished if the time ran out, the client left or the server is draining.
// The ticket is never cancelled.
func (h *Call) Wait(ctx context.Context, w Wait) (responded bool) {
	if !h.held {
		return h.waitUnheld(ctx, w)
	}
	deadline := h.gate.Now().Add(w.For)
	for {
		if h.awaitApproval(ctx, w, deadline.Sub(h.gate.Now())) {
			return true
		}
		if h.Ticket.State.Open() {
			return false
		}
		h.awaitWhile(ctx, max(deadline.Sub(h.gate.Now()), startGrace), approvals.Approved)
		h.awaitWhile(ctx, h.Upstream.Timeout+RecordingGrace, approvals.Executing)
		if !h.Ticket.State.Open() { // an approval can lapse, which reopens the ticket
			return false
		}
	}
}

// waitUnheld waits only as long as the client asked, unless the call needs no approval and so ends soon.
func (h *Call) waitUnheld(ctx context.Context, w Wait) (responded bool) {
	if h.send(ctx, w) {
		return true
	}
	length := w.For
	if h.Ticket.Plan.Action == approvals.ActionAllow || h.Ticket.UsesGrant() {
		length = max(length, h.Upstream.Timeout)
	}
	if length > 0 {
		h.Ticket, _ = h.gate.AwaitTicket(ctx, h.client, h.Ticket, length, UntilDone) // after an error, the client polls
	}
	return false
}

// awaitApproval waits while the ticket is open, and sends the call if that is this request's job.
func (h *Call) awaitApproval(ctx context.Context, w Wait, length time.Duration) (responded bool) {
	if h.Ticket.Done() {
		return false
	}
	defer h.endHold(ctx)
	if w.UntilQuestion {
		h.awaitWhile(ctx, length, approvals.Pending)
	} else {
		h.awaitWhile(ctx, length, approvals.Pending, approvals.NeedsInfo)
	}
	return h.send(ctx, w)
}

// send sends an approved call, unless a worker does.
func (h *Call) send(ctx context.Context, w Wait) (responded bool) {
	switch {
	case h.sender == byWorker, h.Ticket.State != approvals.Approved, h.Ticket.Plan.Sensitive:
		return false
	case h.sender == byWaiter && ctx.Err() != nil: // the client has left
		return false
	}
	id := h.Ticket.ID
	return w.Receive(func(ctx context.Context, sink Sink) error { return h.gate.Direct(ctx, id, sink) })
}

// awaitWhile waits up to length while the ticket is in one of the states. If the wait fails, h.Ticket stays as it is.
func (h *Call) awaitWhile(ctx context.Context, length time.Duration, states ...approvals.State) {
	left := func(_ int64, state approvals.State) bool { return !slices.Contains(states, state) }
	h.Ticket, _ = h.gate.AwaitTicket(ctx, h.client, h.Ticket, length, left)
}

// endHold lets the workers send the call without delay. If that fails, they send it a few seconds later.
func (h *Call) endHold(ctx context.Context) {
	if h.sender != byWaiter {
		return
	}
	bounded, cancel := context.WithTimeout(context.WithoutCancel(ctx), h.gate.Timeout/3)
	defer cancel()
	if err := h.gate.Store.EndHold(bounded, h.Ticket.ID, h.request.Submission.ID); err != nil {
		h.gate.Log.WarnContext(ctx, "cannot record that a request has stopped waiting", slog.String("ticket_id", h.Ticket.ID), slog.Any("error", err))
	}
}

// Result returns the stored response of the finished ticket, or nil if it ended without one.
func (h *Call) Result(ctx context.Context) (*approvals.Result, error) {
	ctx, cancel := context.WithTimeout(ctx, h.gate.Timeout)
	defer cancel()
	result, err := h.gate.Store.ReadResult(ctx, db.Ref{ID: h.Ticket.ID, Caller: h.client.Caller.Name}, h.client.Actor())
	switch {
	case approvals.ErrorCode(err) == approvals.CodeNotFound:
		return nil, nil
	case err != nil:
		return nil, fmt.Errorf("read the result of ticket %s: %w", h.Ticket.ID, err)
	}
	return &result, nil
}

// Collect records that the client has the outcome, so that the same request is a new call. Call it just before the
// response ends: a client may repeat its request at once. whole is false if the client got less than the upstream's
// whole response.
func (h *Call) Collect(ctx context.Context, whole bool) error {
	if !h.held || !h.Joined && (h.request.Join == nil || h.request.Join.Mode == db.JoinByKey) {
		return nil
	}
	if err := ctx.Err(); err != nil {
		return err // the client has left
	}
	var until time.Time
	if t := h.Ticket; t.State == approvals.OutcomeUnknown || !whole && !IsRead(t.Call.Method) {
		until = t.FinishedAt.Add(unknownWindow)
	}
	bounded, cancel := context.WithTimeout(ctx, h.gate.Timeout)
	defer cancel()
	return h.gate.Store.Collect(bounded, h.Ticket.ID, until)
}
