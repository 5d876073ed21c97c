package gate

import (
	"context"
	"log/slog"

	"countersign/approvals"
	"countersign/internal/call/repeat"
	"countersign/internal/concurrency/sleep"
)

// A ticket has one waiter: the request that may get its outcome. This file keeps that request's lease. The request renews
// the lease while it waits, and loses it to a newer request that joins the ticket. It ends the lease in one of three ways:
//
//   - Its client gets the outcome. handover.go says when that is recorded.
//   - Its client is told that the call is still waiting. [Request.TellToRepeat] records that.
//   - Its client gets nothing, or only a part. [Request.Close] records that, so a repeat can still join the ticket.

// TakenOver reports whether the ticket's outcome belongs to another request.
func (r *Request) TakenOver() bool {
	return r.handover() == takenOver || r.waiter.Caveat == repeat.OtherKey
}

// watchWaiter renews the request's lease until stop is called. The returned context ends if the request is taken over.
func (r *Request) watchWaiter(ctx context.Context) (_ context.Context, stop func()) {
	if r.handover() == untracked || r.Ticket.Done() {
		return ctx, func() {}
	}
	ctx, cancel := context.WithCancel(ctx)
	go func() {
		for range sleep.Ticks(ctx, repeat.RenewEvery) {
			if !r.renew(ctx) {
				cancel()
			}
		}
	}()
	return ctx, cancel
}

// renew returns false if the request was taken over. It ignores a failure of the store, because the handover checks again.
func (r *Request) renew(ctx context.Context) bool {
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.state.handover == waiting {
		bounded, cancel := context.WithTimeout(ctx, r.gate.Timeout)
		defer cancel()
		if current, err := r.gate.Store.RenewWaiter(bounded, r.waiter); err == nil && !current {
			r.state = r.state.next(replaced{})
		}
	}
	return r.state.handover != takenOver
}

// TellToRepeat records that the client is told that its call is still waiting. It reports whether an identical request
// will join the ticket.
func (r *Request) TellToRepeat(ctx context.Context) (joins bool) {
	if ctx.Err() != nil {
		return false // the client has left, and is told nothing
	}
	r.markDelayed(ctx)
	if r.handover() == untracked {
		hasChosenKey := r.submit.Join != nil && r.submit.Join.Waiting.Key == repeat.ChosenKey
		return hasChosenKey || r.Ticket.State.Open()
	}
	return r.endLease(ctx, holdExpired{}) || r.delayed() || r.Ticket.State.Open()
}

// Close ends the request's part in its ticket. broken means that the client did not get the whole response. A repeat can
// then still join the ticket.
func (r *Request) Close(ctx context.Context, broken bool) {
	r.leave(ctx)
	settled := r.Ticket.Done() && r.Ticket.State != approvals.OutcomeUnknown
	r.endLease(ctx, closed{broken: broken, clientLeft: ctx.Err() != nil, delayed: r.delayed(), postponed: r.postponed, settled: settled})
}

// departures says what the store records when a request enters one of these states.
var departures = map[handover]repeat.Departure{
	toldToRepeat: repeat.ToldToRepeat, abandoned: repeat.ToldToRepeat, served: repeat.Served, left: repeat.Left,
}

// endLease applies an event that may end the request's wait, and records the departure if it does.
func (r *Request) endLease(ctx context.Context, e event) (recorded bool) {
	r.mu.Lock()
	defer r.mu.Unlock()
	before := r.state.handover
	r.state = r.state.next(e)
	how, departs := departures[r.state.handover]
	if !departs || r.state.handover == before {
		return false
	}
	bounded, cancel := context.WithTimeout(context.WithoutCancel(ctx), r.gate.Timeout/3)
	defer cancel()
	err := r.gate.Store.Depart(bounded, r.waiter, how)
	if err != nil {
		r.gate.Log.WarnContext(ctx, "cannot record that a request has ended", slog.String("ticket_id", r.waiter.TicketID), slog.Any("error", err))
		return false
	}
	if r.Ticket.SentOnRepeat() && r.Ticket.State.Open() {
		// The card now says what happens to a late approval. If this fails, its confirmation still does.
		_ = r.gate.Store.RefreshCards(bounded, []string{r.Ticket.ID})
	}
	return true
}
