package gate

import (
	"context"
	"fmt"
	"log/slog"
	"slices"
	"sync"
	"time"

	"countersign/approvals"
	"countersign/db"
	"countersign/internal/call/repeat"
	"countersign/policy"
)

const (
	// startGrace is the least time for which a request waits for its approved call to start, unless it cannot start soon.
	// The request checks that every stopCheckEvery.
	startGrace     = 10 * time.Second
	stopCheckEvery = time.Second
	// RecordingGrace is how long a request waits for a call beyond the upstream's timeout.
	RecordingGrace = 30 * time.Second
)

// Request is a client's request that waits for the outcome of a ticket. Close it before the response ends.
type Request struct {
	// Ticket is the ticket as it was last read. It is not read again after this request has sent the call.
	Ticket   approvals.Ticket
	Upstream policy.Upstream
	// Joined means that an earlier request opened the ticket.
	Joined bool

	gate   *Gate
	client *Client
	submit db.SubmitRequest
	// waitErr is why the last wait ended early, or nil.
	waitErr error
	held    bool
	// canStream means that this request can send the call and stream its response.
	canStream bool
	// resumed means that the client named the ticket. arrivedLate means that the ticket had ended before this request.
	resumed, arrivedLate bool
	// postponed means that a halt or a limit has delayed a call that awaits a request, or that has retry_on.
	postponed bool
	// waiter is the request's place at its ticket, unless its handover is untracked.
	waiter repeat.Waiter

	// mu guards state, which the goroutines that send the call and renew the lease use too. It is held while the store
	// records a change, so that the store sees the changes in order.
	mu    sync.Mutex
	state state
}

// observe applies an event that the store need not record, and returns the new state.
func (h *Request) observe(e event) state {
	h.mu.Lock()
	defer h.mu.Unlock()
	h.state = h.state.next(e)
	return h.state
}

// updateSender decides from h.Ticket who sends its call, and returns that.
func (h *Request) updateSender() sender {
	return h.observe(ticketRead{onRepeat: h.Ticket.SentOnRepeat(), sensitive: h.Ticket.Plan.Sensitive, hasWorkers: h.gate.HasWorkers}).sender
}

func (h *Request) handover() handover {
	h.mu.Lock()
	defer h.mu.Unlock()
	return h.state.handover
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
	// Buffers means that Receive only keeps the response. The client gets it after [Request.HandOver].
	Buffers bool
}

// Wait waits for the approval, and then for the call to end. It returns true as soon as w.Receive does. Otherwise
// h.Ticket says what happened. It is still unfinished if the time ran out, the client left, a newer request took
// over or the server is draining. The ticket is never cancelled.
func (h *Request) Wait(ctx context.Context, w Wait) (responded bool) {
	if !h.held {
		return h.waitUnheld(ctx, w)
	}
	if h.waiter.Caveat == repeat.OtherKey {
		return false
	}
	ctx, stop := h.watchWaiter(ctx)
	defer stop()
	deadline := h.gate.Now().Add(w.For)
	for {
		if h.awaitApproval(ctx, w, deadline.Sub(h.gate.Now())) {
			return true
		}
		if h.Ticket.State.Open() || h.TakenOver() {
			return false
		}
		if h.awaitOutcome(ctx, w, deadline) {
			return true
		}
		if !h.Ticket.State.Open() { // an approval can lapse, which reopens the ticket
			return false
		}
	}
}

// awaitOutcome waits for each attempt of an approved call to start and to end. It waits for a start until the deadline,
// and for an attempt in flight as long as that may take. It returns true as soon as w.Receive does.
func (h *Request) awaitOutcome(ctx context.Context, w Wait, deadline time.Time) (responded bool) {
	inFlight, graceEnd := h.Upstream.Timeout+RecordingGrace, h.gate.Now().Add(startGrace)
	for {
		version := h.Ticket.Version
		if h.awaitStart(ctx, w, deadline, graceEnd) {
			return true
		}
		if !h.Ticket.Plan.HasRetryOn() {
			h.awaitWhile(ctx, inFlight, approvals.Executing)
			return false
		}
		if h.Ticket.State == approvals.Executing && !h.Ticket.AwaitsRetry() {
			h.Ticket, h.waitErr = h.gate.AwaitTicket(ctx, h.client, h.Ticket, inFlight, changedSince(h.Ticket))
		}
		h.postponed = h.postponed || h.Ticket.AwaitsSend() // a repeat must join a call that is still to be sent
		if h.Ticket.State != approvals.Executing || h.Ticket.Version == version {
			return false
		}
	}
}

func changedSince(t approvals.Ticket) WaitCondition {
	return func(version int64, _ approvals.State) bool { return version != t.Version }
}

// waitUnheld waits only as long as the client asked, unless the call needs no approval and so ends soon.
func (h *Request) waitUnheld(ctx context.Context, w Wait) (responded bool) {
	if h.send(ctx, w) {
		return true
	}
	var grace time.Duration
	if h.Ticket.Plan.Action == approvals.ActionAllow || h.Ticket.UsesGrant() {
		grace = h.Upstream.Timeout
	}
	if w.For > 0 || grace > 0 {
		h.awaitWithGrace(ctx, w.For, grace, UntilDone) // after an error, the client polls
	}
	return false
}

// awaitWithGrace waits up to length until ok is true. It extends the wait to grace, if the call can start soon.
func (h *Request) awaitWithGrace(ctx context.Context, length, grace time.Duration, ok WaitCondition) {
	for length = max(length, 0); ; length = min(grace, stopCheckEvery) {
		var err error
		h.Ticket, err = h.gate.AwaitTicket(ctx, h.client, h.Ticket, length, ok)
		grace -= length
		if err != nil || grace <= 0 || ok(h.Ticket.Version, h.Ticket.State) || ctx.Err() != nil || h.gate.Drained() || h.blocked(ctx) {
			return
		}
	}
}

// blocked reports whether the approved call cannot start now, because of a stop, its backoff or its upstream's pause.
func (h *Request) blocked(ctx context.Context) bool {
	if !h.Ticket.Plan.HasRetryOn() {
		return h.stopped()
	}
	w := h.gate.WaitOf(ctx, h.Ticket)
	paused := w != nil && (w.Reason == approvals.DelayPaused || w.Reason == approvals.DelayRejected)
	return h.stopped() || paused || h.Ticket.RetryAt().After(h.gate.Now())
}

// stopped reports whether the approved call waits for an operator to end a halt or a restore stop.
func (h *Request) stopped() bool {
	stop := h.Ticket.OnHold(h.gate.Store.Hold())
	return stop == approvals.HoldHalted || stop == approvals.HoldLog
}

// awaitApproval waits while the ticket is open, and sends the call if that is this request's job.
func (h *Request) awaitApproval(ctx context.Context, w Wait, length time.Duration) (responded bool) {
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

// send sends the call if it is due and this request is its sender.
func (h *Request) send(ctx context.Context, w Wait) (responded bool) {
	approved := h.Ticket.State == approvals.Approved
	switch h.updateSender() {
	case byOpener:
		startedBySubmit := h.Ticket.State == approvals.Executing
		return (approved || startedBySubmit) && h.stream(w)
	case byWaiter:
		return approved && h.stillWaits(ctx) && h.stream(w)
	case byWaiterOnly: // the first try of a call that needed no approval does not depend on the client, as for byOpener
		undelayed := !h.delayed() && (approved || h.Ticket.State == approvals.Executing)
		if undelayed && h.sendHere(ctx, w) {
			return true
		}
		if undelayed {
			h.awaitWhile(ctx, 0, approvals.Approved) // the call may have ended
		}
	case byWorker, byRequestedWorker: // awaitStart waits for the worker, or keeps trying
	}
	return false
}

// stillWaits returns false if the client has left, or if a newer request has replaced it.
func (h *Request) stillWaits(ctx context.Context) bool {
	return ctx.Err() == nil && (!h.delayed() || h.renew(ctx))
}

// stream sends the call from this process, and passes its response to w.Receive.
func (h *Request) stream(w Wait) (responded bool) {
	id, guard := h.Ticket.ID, h.sinkGuard(w)
	responded = w.Receive(func(ctx context.Context, sink Sink) error { return h.gate.Executor.Direct(ctx, id, guard(ctx, sink)) })
	if responded {
		h.observe(responseRelayed{})
	}
	return responded
}

// awaitWhile waits up to length while the ticket is in one of the states. If the wait fails, h.Ticket stays as it is.
func (h *Request) awaitWhile(ctx context.Context, length time.Duration, states ...approvals.State) {
	moved := func(_ int64, state approvals.State) bool { return !slices.Contains(states, state) }
	h.Ticket, h.waitErr = h.gate.AwaitTicket(ctx, h.client, h.Ticket, length, moved)
}

// endHold lets the workers send the call without delay. If that fails, they send it a few seconds later.
func (h *Request) endHold(ctx context.Context) {
	if join := h.submit.Join; join == nil || join.Hold == 0 {
		return
	}
	bounded, cancel := context.WithTimeout(context.WithoutCancel(ctx), h.gate.Timeout/3)
	defer cancel()
	if err := h.gate.Store.EndHold(bounded, h.Ticket.ID, h.submit.Submission.ID); err != nil {
		h.gate.Log.WarnContext(ctx, "cannot record that a request has stopped waiting", slog.String("ticket_id", h.Ticket.ID), slog.Any("error", err))
	}
}

// Result returns the stored response of the finished ticket, or nil if it ended without one.
func (h *Request) Result(ctx context.Context) (*approvals.Result, error) {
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
