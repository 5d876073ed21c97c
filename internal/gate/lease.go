package gate

import (
	"context"
	"log/slog"
	"time"

	"countersign/approvals"
	"countersign/internal/call/repeat"
)

// A ticket has one waiter: the request that may get its outcome. This file keeps that request's lease. The request renews
// the lease while it waits, and loses it to a newer request that joins the ticket. It ends the lease in one of three ways:
//
//   - Its client gets the outcome. handover.go says when that is recorded.
//   - Its client is told that the call is still waiting. [Request.TellToRepeat] records that.
//   - Its client gets nothing, or only a part. [Request.Close] records that, so a repeat can still join the ticket.

// TakenOver reports whether the ticket's outcome belongs to another request.
func (h *Request) TakenOver() bool {
	return h.handover() == takenOver || h.waiter.Caveat == repeat.OtherKey
}

// watchWaiter renews the request's lease until stop is called. The returned context ends if the request is taken over.
func (h *Request) watchWaiter(ctx context.Context) (_ context.Context, stop func()) {
	if h.handover() == untracked || h.Ticket.Done() {
		return ctx, func() {}
	}
	ctx, cancel := context.WithCancel(ctx)
	go func() {
		ticker := time.NewTicker(repeat.RenewEvery)
		defer ticker.Stop()
		for {
			select {
			case <-ctx.Done():
				return
			case <-ticker.C:
			}
			if !h.renew(ctx) {
				cancel()
			}
		}
	}()
	return ctx, cancel
}

// renew returns false if the request was taken over. It ignores a failure of the store, because the handover checks again.
func (h *Request) renew(ctx context.Context) bool {
	h.mu.Lock()
	defer h.mu.Unlock()
	if h.state.handover == waiting {
		bounded, cancel := context.WithTimeout(ctx, h.gate.Timeout)
		defer cancel()
		if current, err := h.gate.Store.RenewWaiter(bounded, h.waiter); err == nil && !current {
			h.state = h.state.next(replaced{})
		}
	}
	return h.state.handover != takenOver
}

// TellToRepeat records that the client is told that its call is still waiting. It reports whether an identical request
// will join the ticket.
func (h *Request) TellToRepeat(ctx context.Context) (joins bool) {
	if ctx.Err() != nil {
		return false // the client has left, and is told nothing
	}
	if h.handover() == untracked {
		hasChosenKey := h.submit.Join != nil && h.submit.Join.Waiting.Key == repeat.ChosenKey
		return hasChosenKey || h.Ticket.State.Open()
	}
	return h.endLease(ctx, holdExpired{}) || h.delayed() || h.Ticket.State.Open()
}

// Close ends the request's part in its ticket. broken means that the client did not get the whole response. A repeat can
// then still join the ticket.
func (h *Request) Close(ctx context.Context, broken bool) {
	settled := h.Ticket.Done() && h.Ticket.State != approvals.OutcomeUnknown
	h.endLease(ctx, closed{broken: broken, clientLeft: ctx.Err() != nil, delayed: h.delayed(), postponed: h.postponed, settled: settled})
}

// departures says what the store records when a request enters one of these states.
var departures = map[handover]repeat.Departure{
	toldToRepeat: repeat.ToldToRepeat, abandoned: repeat.ToldToRepeat, served: repeat.Served, left: repeat.Left,
}

// endLease applies an event that may end the request's wait, and records the departure if it does.
func (h *Request) endLease(ctx context.Context, e event) (recorded bool) {
	h.mu.Lock()
	defer h.mu.Unlock()
	before := h.state.handover
	h.state = h.state.next(e)
	how, departs := departures[h.state.handover]
	if !departs || h.state.handover == before {
		return false
	}
	bounded, cancel := context.WithTimeout(context.WithoutCancel(ctx), h.gate.Timeout/3)
	defer cancel()
	err := h.gate.Store.Depart(bounded, h.waiter, how)
	if err != nil {
		h.gate.Log.WarnContext(ctx, "cannot record that a request has ended", slog.String("ticket_id", h.waiter.TicketID), slog.Any("error", err))
	}
	return err == nil
}
