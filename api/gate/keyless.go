package gate

import (
	"context"
	"log/slog"
	"time"

	"countersign/api/problem"
	"countersign/approvals"
	"countersign/db/tickets"
	"countersign/internal/deadline"
	"countersign/policy"
)

// A write without a key and without a card never queues; see [approvals.Ticket.NeverQueues]. Its request sends it, or
// withdraws it and tells the client to retry.

const (
	// turnWait is how long such a call waits for a limit or for its turn. It tries again at least every turnRetry.
	turnWait  = 2 * time.Second
	turnRetry = 150 * time.Millisecond
	// outageRetryAfter is the pause that a client is asked for if the end of a delay is not known.
	outageRetryAfter = 10 * time.Second
)

// sendOrWithdraw sends a call that never queues. It returns true as soon as w.Receive does. Otherwise the call has started
// or ended, unless the store has failed.
func (r *Request) sendOrWithdraw(ctx context.Context, w Wait) (responded bool) {
	if startedBySubmit := r.Ticket.State == approvals.Executing && !r.Joined; startedBySubmit {
		return r.sendHere(ctx, w)
	}
	until := r.gate.Now().Add(deadline.Of(turnWait))
	for r.Ticket.State == approvals.Approved && r.mayKeepTrying(ctx, until) {
		if !r.gate.HasWorkers {
			r.RequestSend(ctx)
		} else if r.sendHere(ctx, w) {
			return true
		}
		r.awaitWhile(ctx, jitter(turnRetry), approvals.Approved)
		r.readDelay(ctx)
	}
	r.withdraw(ctx)
	return false
}

func (r *Request) mayKeepTrying(ctx context.Context, until time.Time) bool {
	return ctx.Err() == nil && !r.gate.Drained() && endsSoon(r.delay) && r.gate.Now().Before(until)
}

func (r *Request) readDelay(ctx context.Context) {
	ctx, cancel := context.WithTimeout(ctx, r.gate.Timeout/3)
	defer cancel()
	r.delay, _ = r.gate.Store.Delay(ctx, r.Ticket) // after an error, the next try asks again
}

// endsSoon reports whether a call waits only for its turn, and not for the end of an outage or a halt.
func endsSoon(reason approvals.Delay) bool {
	switch reason { //nolint:exhaustive // the others last longer
	case "", approvals.DelayOrder, approvals.DelayRate, approvals.DelayConcurrency, approvals.DelayCaller, approvals.DelayMemory, approvals.DelayConfig:
		return true
	}
	return false
}

// withdraw cancels a call that has not started, even if the client has left. If that fails, the ticket's timer does it.
func (r *Request) withdraw(ctx context.Context) {
	if r.Ticket.State != approvals.Approved {
		return
	}
	reason := approvals.DelayQueued.Why()
	if ctx.Err() != nil {
		reason = approvals.RequestEnded
	} else if r.delay != "" {
		reason = r.delay.Why()
	}
	bounded, cancel := context.WithTimeout(context.WithoutCancel(ctx), r.gate.Timeout)
	defer cancel()
	after, err := r.gate.Store.Advance(bounded, tickets.Ref{ID: r.Ticket.ID}, func(t approvals.Ticket, now time.Time) (approvals.Transition, error) {
		return t.Withdraw(reason, now)
	})
	if err != nil {
		r.gate.Log.WarnContext(ctx, "cannot cancel a call that was not sent in time", slog.String("ticket_id", r.Ticket.ID), slog.Any("error", err))
		return
	}
	r.Ticket = after
}

// RetryAfter returns when the client may retry a call that the gate has withdrawn. It is zero for any other call.
func (r *Request) RetryAfter() time.Duration {
	t := r.Ticket
	if !t.Withdrawn() || t.Ending == nil || t.Ending.By.Kind != approvals.ActorPolicy {
		return 0
	}
	return retryAfter(r.delay, r.Upstream)
}

func retryAfter(reason approvals.Delay, u policy.Upstream) time.Duration {
	switch {
	case reason == approvals.DelayRate && u.Rate.N > 0:
		return (u.Rate.Per / time.Duration(u.Rate.N)).Truncate(time.Second) + time.Second
	case reason == approvals.DelayBreaker:
		return max(u.Breaker.For, time.Second)
	case endsSoon(reason):
		return time.Second
	}
	return outageRetryAfter
}

// notSentError returns the error for a call that the gate has withdrawn.
func (r *Request) notSentError() error {
	f := problem.New(problem.NotSent, "%s. Retry in %s", WhyEnded(r.Ticket, r.Directory()), r.RetryAfter())
	return AboutTicket(f.RetryAfter(r.RetryAfter()), r.Ticket)
}
