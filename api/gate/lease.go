package gate

import (
	"context"
	"log/slog"
	"maps"
	"slices"
	"sync"

	"countersign/approvals"
	"countersign/internal/call/repeat"
	"countersign/internal/concurrency/sleep"
)

// A ticket has one waiter: the request that may get its outcome. This file keeps that request's lease. The gate renews
// the lease while the request waits. The request loses it to a newer request that joins the ticket, or ends it in one of
// three ways:
//
//   - Its client gets the outcome. handover.go says when that is recorded.
//   - Its client is told that the call is still waiting. [Request.TellToRepeat] records that.
//   - Its client gets nothing, or only a part. [Request.Close] records that, so a repeat can still join the ticket.

// TakenOver reports whether the ticket's outcome belongs to another request.
func (r *Request) TakenOver() bool {
	return r.handover() == takenOver || r.waiter.Caveat == repeat.OtherKey
}

// leases has the waiting requests of a process, so that one statement renews them all.
type leases struct {
	mu sync.Mutex
	// waits has the function that ends each request's wait.
	waits map[*Request]context.CancelFunc
	// renewing means that a goroutine renews the leases. It ends when there are none.
	renewing bool
}

// keepLease renews the request's lease until stop is called, and ends it as soon as the client leaves. The returned context
// also ends if the request is taken over.
func (r *Request) keepLease(ctx context.Context) (_ context.Context, stop func()) {
	if r.handover() == untracked || r.Ticket.Done() {
		return ctx, func() {}
	}
	leave := func() { r.endLease(ctx, disconnected{}) }
	stopWatching := context.AfterFunc(ctx, leave)
	waiting, cancel := context.WithCancel(ctx)
	l := &r.gate.leases
	l.mu.Lock()
	defer l.mu.Unlock()
	if !l.renewing {
		l.waits, l.renewing = make(map[*Request]context.CancelFunc), true
		go r.gate.renewLeases(context.WithoutCancel(ctx))
	}
	l.waits[r] = cancel
	return waiting, func() {
		stopWatching()
		if ctx.Err() != nil { // the watcher may not have run yet, and the response that follows would count as received
			leave()
		}
		cancel()
		l.mu.Lock()
		defer l.mu.Unlock()
		delete(l.waits, r)
	}
}

func (g *Gate) renewLeases(ctx context.Context) {
	for range sleep.Ticks(ctx, repeat.RenewEvery) {
		waits := g.leases.current()
		if len(waits) == 0 {
			return
		}
		for _, r := range g.renew(ctx, slices.Collect(maps.Keys(waits))...) {
			waits[r]()
		}
	}
}

// current returns a copy of the waits. If there are none, the renewing goroutine must end.
func (l *leases) current() map[*Request]context.CancelFunc {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.renewing = len(l.waits) > 0
	return maps.Clone(l.waits)
}

// renew renews the leases of some requests, and returns those that were taken over. It ignores a failure of the store,
// because the handover checks again.
func (g *Gate) renew(ctx context.Context, requests ...*Request) (lost []*Request) {
	waiters := make([]repeat.Waiter, len(requests))
	for i, r := range requests {
		waiters[i] = r.waiter
	}
	ctx, cancel := context.WithTimeout(ctx, g.Timeout)
	defer cancel()
	indexes, _ := g.Store.RenewWaiters(ctx, waiters)
	for _, i := range indexes {
		if requests[i].observe(leaseLost{}).handover == takenOver {
			lost = append(lost, requests[i])
		}
	}
	return lost
}

// renew returns false if the request was taken over.
func (r *Request) renew(ctx context.Context) bool {
	if r.handover() == waiting {
		r.gate.renew(ctx, r)
	}
	return r.handover() != takenOver
}

// TellToRepeat records that the client is told that its call is still waiting. It reports whether an identical request
// will join the ticket.
func (r *Request) TellToRepeat(ctx context.Context) (joins bool) {
	if ctx.Err() != nil {
		return false // the client has left, and is told nothing
	}
	if r.handover() == untracked {
		hasChosenKey := r.submit.Join != nil && r.submit.Join.Waiting.Key == repeat.ChosenKey
		return hasChosenKey || r.Ticket.State.Open()
	}
	defer r.refreshCards(ctx)
	return r.endLease(ctx, holdExpired{}) || r.delayed() || r.Ticket.State.Open()
}

// Close ends the request's part in its ticket. broken means that the client did not get the whole response. A repeat can
// then still join the ticket.
func (r *Request) Close(ctx context.Context, broken bool) {
	settled := r.Ticket.Done() && r.Ticket.State != approvals.OutcomeUnknown
	clientLeft := ctx.Err() != nil
	if clientLeft && !r.delayed() && r.head.Load().satisfies(r.gate.Now()) {
		broken = false
	}
	if r.endLease(ctx, closed{broken: broken, clientLeft: clientLeft, delayed: r.delayed(), settled: settled}) || clientLeft {
		r.refreshCards(ctx)
	}
}

// Accepted records that the client of an asynchronous request has got the 202 with its ticket.
func (r *Request) Accepted() { r.observe(responseRelayed{}) }

// departures says what the store records when a request enters one of these states.
var departures = map[handover]repeat.Departure{
	toldToRepeat: repeat.ToldToRepeat, served: repeat.Served, left: repeat.Left,
}

// endLease applies an event that may end the request's wait, and records the departure if it does. It may run in another
// goroutine, so it does not read r.Ticket.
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
	return true
}

// refreshCards has the card say what happens to a late approval. If that fails, its confirmation still does.
func (r *Request) refreshCards(ctx context.Context) {
	if !r.Ticket.SentOnRepeat() || !r.Ticket.State.Open() {
		return
	}
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), r.gate.Timeout/3)
	defer cancel()
	_ = r.gate.Store.RefreshCards(ctx, []string{r.Ticket.ID})
}
