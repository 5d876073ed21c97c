package gate

import (
	"context"
	"fmt"
	"log/slog"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"countersign/approvals"
	"countersign/db/tickets"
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
	submit tickets.SubmitRequest
	effect repeat.Effect
	// keylessWrite means that a retry of the request may not find its ticket.
	keylessWrite bool
	// waitErr is why the last wait ended early, or nil.
	waitErr error
	held    bool
	// canStream means that this request can send the call and stream its response.
	canStream bool
	// resumed means that the client named the ticket. arrivedLate means that the ticket had ended before this request.
	resumed, arrivedLate bool
	// postponed means that the call has had to wait.
	postponed bool
	// delay is why a call that never queues has not started.
	delay approvals.Delay
	// head describes the start of the response that this request streams to its client.
	head atomic.Pointer[responseHead]
	// waiter is the request's place at its ticket, unless its handover is untracked.
	waiter repeat.Waiter

	// mu guards state, which the goroutines that send the call and renew the lease use too. It is held while the store
	// records a change, so that the store sees the changes in order.
	mu    sync.Mutex
	state state
}

// observe applies an event that the store need not record, and returns the new state.
func (r *Request) observe(e event) state {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.state = r.state.next(e)
	return r.state
}

// updateSender decides from r.Ticket who sends its call, and returns that.
func (r *Request) updateSender() sender {
	return r.observe(ticketRead{onRepeat: r.Ticket.SentOnRepeat(), sensitive: r.Ticket.Plan.Sensitive, hasWorkers: r.gate.HasWorkers}).sender
}

func (r *Request) handover() handover {
	r.mu.Lock()
	defer r.mu.Unlock()
	return r.state.handover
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
// r.Ticket says what happened. It is still unfinished if the time ran out, the client left, a newer request took
// over or the server is draining. Only a call that never queues is cancelled.
func (r *Request) Wait(ctx context.Context, w Wait) (responded bool) {
	if r.waiter.Caveat == repeat.OtherKey || r.MayBeRetry() {
		return false
	}
	ctx, stop := r.keepLease(ctx)
	defer stop()
	switch {
	case r.Ticket.NeverQueues():
		return r.waitKeyless(ctx, w)
	case r.held:
		return r.waitHeld(ctx, w)
	}
	return r.waitAsync(ctx, w)
}

func (r *Request) waitKeyless(ctx context.Context, w Wait) (responded bool) {
	defer r.endHold(ctx)
	if r.sendOrWithdraw(ctx, w) {
		return true
	}
	r.awaitWhile(ctx, r.Upstream.Timeout+RecordingGrace, approvals.Executing)
	return false
}

func (r *Request) waitHeld(ctx context.Context, w Wait) (responded bool) {
	deadline := r.gate.Now().Add(w.For)
	for {
		if r.awaitApproval(ctx, w, deadline.Sub(r.gate.Now())) {
			return true
		}
		if r.Ticket.State.Open() || r.TakenOver() {
			return false
		}
		if r.awaitOutcome(ctx, w, deadline) {
			return true
		}
		if !r.Ticket.State.Open() { // an approval can lapse, which reopens the ticket
			return false
		}
	}
}

// awaitOutcome waits for each attempt of an approved call to start and to end. It waits for a start until the deadline,
// or for startGrace, and for an attempt in flight as long as that may take. It returns true as soon as w.Receive does.
func (r *Request) awaitOutcome(ctx context.Context, w Wait, deadline time.Time) (responded bool) {
	inFlight, graceEnd := r.Upstream.Timeout+RecordingGrace, r.gate.Now().Add(startGrace)
	for {
		version := r.Ticket.Version
		if r.awaitStart(ctx, w, deadline, graceEnd) {
			return true
		}
		if !r.followsAttempts() {
			r.awaitWhile(ctx, inFlight, approvals.Executing)
			return false
		}
		if r.Ticket.State == approvals.Executing && !r.Ticket.AwaitsRetry() {
			r.Ticket, r.waitErr = r.gate.AwaitTicket(ctx, r.client, r.Ticket, inFlight, changedSince(r.Ticket))
		}
		r.postponed = r.postponed || r.Ticket.AwaitsSend() // a repeat must join a call that is still to be sent
		if r.Ticket.State != approvals.Executing || r.Ticket.Version == version {
			return false
		}
	}
}

// followsAttempts reports whether the request must look at its ticket between two attempts.
func (r *Request) followsAttempts() bool { return r.Ticket.Plan.HasRetryOn() }

func changedSince(t approvals.Ticket) WaitCondition {
	return func(version int64, _ approvals.State) bool { return version != t.Version }
}

// waitAsync waits only as long as the client asked, unless the call needs no approval and so ends soon.
func (r *Request) waitAsync(ctx context.Context, w Wait) (responded bool) {
	if r.send(ctx, w) {
		return true
	}
	var grace time.Duration
	if r.Ticket.Plan.Action == approvals.ActionAllow || r.Ticket.UsesGrant() {
		grace = r.Upstream.Timeout
	}
	if w.For > 0 || grace > 0 {
		r.awaitWithGrace(ctx, w.For, grace, UntilDone) // after an error, the client polls
	}
	return false
}

// awaitWithGrace waits up to length until ok is true. It extends the wait to grace, if the call can start soon.
func (r *Request) awaitWithGrace(ctx context.Context, length, grace time.Duration, ok WaitCondition) {
	for length = max(length, 0); ; length = min(grace, stopCheckEvery) {
		var err error
		r.Ticket, err = r.gate.AwaitTicket(ctx, r.client, r.Ticket, length, ok)
		grace -= length
		if err != nil || grace <= 0 || ok(r.Ticket.Version, r.Ticket.State) || ctx.Err() != nil || r.gate.Drained() || r.blocked(ctx) {
			return
		}
	}
}

// blocked reports whether the approved call cannot start now, because of a stop, its backoff or its upstream's pause.
func (r *Request) blocked(ctx context.Context) bool {
	if !r.Ticket.Plan.HasRetryOn() {
		return r.stopped()
	}
	w := r.gate.WaitOf(ctx, r.Ticket)
	paused := w != nil && (w.Reason == approvals.DelayPaused || w.Reason == approvals.DelayRejected)
	return r.stopped() || paused || r.Ticket.RetryAt().After(r.gate.Now())
}

// stopped reports whether the approved call waits for an operator to end a halt or a restore stop.
func (r *Request) stopped() bool {
	stop := r.Ticket.OnHold(r.gate.Store.Hold())
	return stop == approvals.HoldHalted || stop == approvals.HoldLog
}

// awaitApproval waits while the ticket is open, and sends the call if that is this request's job.
func (r *Request) awaitApproval(ctx context.Context, w Wait, length time.Duration) (responded bool) {
	if r.Ticket.Done() {
		return false
	}
	defer r.endHold(ctx)
	if w.UntilQuestion {
		r.awaitWhile(ctx, length, approvals.Pending)
	} else {
		r.awaitWhile(ctx, length, approvals.Pending, approvals.NeedsInfo)
	}
	return r.send(ctx, w)
}

// send sends the call if it is due and this request is its sender.
func (r *Request) send(ctx context.Context, w Wait) (responded bool) {
	approved := r.Ticket.State == approvals.Approved
	switch r.updateSender() {
	case byOpener:
		startedBySubmit := r.Ticket.State == approvals.Executing
		return (approved || startedBySubmit) && r.stream(w)
	case byWaiter:
		return approved && r.stillWaits(ctx) && r.stream(w)
	case byWaiterOnly: // the first try of a call that needed no approval does not depend on the client
		undelayed := !r.delayed() && (approved || r.Ticket.State == approvals.Executing)
		if undelayed && r.sendHere(ctx, w) {
			return true
		}
		if undelayed {
			r.awaitWhile(ctx, 0, approvals.Approved) // the call may have ended
		}
	case byWorker, byRequestedWorker: // awaitStart waits for the worker, or keeps trying
	}
	return false
}

// stillWaits returns false if the client has left, or if a newer request has replaced it.
func (r *Request) stillWaits(ctx context.Context) bool {
	return ctx.Err() == nil && (!r.delayed() || r.renew(ctx))
}

// stream sends the call from this process, and passes its response to w.Receive.
func (r *Request) stream(w Wait) (responded bool) {
	id, guard := r.Ticket.ID, r.sinkGuard(w)
	responded = w.Receive(func(ctx context.Context, sink Sink) error { return r.gate.Executor.Direct(ctx, id, guard(ctx, sink)) })
	if responded {
		r.observe(responseRelayed{})
	}
	return responded
}

// awaitWhile waits up to length while the ticket is in one of the states. If the wait fails, r.Ticket stays as it is.
func (r *Request) awaitWhile(ctx context.Context, length time.Duration, states ...approvals.State) {
	moved := func(_ int64, state approvals.State) bool { return !slices.Contains(states, state) }
	r.Ticket, r.waitErr = r.gate.AwaitTicket(ctx, r.client, r.Ticket, length, moved)
}

// endHold lets the workers send the call without delay. If that fails, they send it a few seconds later.
func (r *Request) endHold(ctx context.Context) {
	if join := r.submit.Join; join == nil || join.Hold == 0 {
		return
	}
	bounded, cancel := context.WithTimeout(context.WithoutCancel(ctx), r.gate.Timeout/3)
	defer cancel()
	if err := r.gate.Store.EndHold(bounded, r.Ticket.ID, r.submit.Submission.ID); err != nil {
		r.gate.Log.WarnContext(ctx, "cannot record that a request has stopped waiting", slog.String("ticket_id", r.Ticket.ID), slog.Any("error", err))
	}
}

// Result returns the stored response of the finished ticket, or nil if it ended without one.
func (r *Request) Result(ctx context.Context) (*approvals.Result, error) {
	ctx, cancel := context.WithTimeout(ctx, r.gate.Timeout)
	defer cancel()
	result, err := r.gate.Store.ReadResult(ctx, tickets.Ref{ID: r.Ticket.ID, Caller: r.client.Caller.Name}, r.client.Actor())
	switch {
	case approvals.ErrorCode(err) == approvals.CodeNotFound:
		return nil, nil
	case err != nil:
		return nil, fmt.Errorf("read the result of ticket %s: %w", r.Ticket.ID, err)
	}
	return &result, nil
}
