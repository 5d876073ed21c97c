package gate

import (
	"context"
	"io"
	"log/slog"
	"math/rand/v2"
	"slices"
	"time"

	"countersign/approvals"
	"countersign/db/tickets"
	"countersign/internal/call/repeat"
	"countersign/internal/text/duration"
	"countersign/policy"
)

const (
	// A request that cannot start its call tries again after minSendRetry at first, and at least every maxSendRetry.
	minSendRetry = 100 * time.Millisecond
	maxSendRetry = time.Second
	// requestedFor is how long a worker may send a call after Executor.RequestSend.
	requestedFor = 3 * time.Second
)

// submitOf returns a request's submit, with what only the request knows in each plan that it may get.
func submitOf(c *Client, r SubmitParams) tickets.SubmitRequest {
	submit := r.Submit
	submit.Plan = requestPlan(c, r, submit.Plan)
	submit.Candidates = slices.Clone(submit.Candidates)
	for i, plan := range submit.Candidates {
		plan = requestPlan(c, r, plan)
		if r.Effect == repeat.Reads { // a read under a budget fails at once
			plan.RetryOn, plan.RetryThrottled = nil, false
		}
		submit.Candidates[i] = plan
	}
	return submit
}

// requestPlan says in a plan whether its call needs a waiting request.
func requestPlan(c *Client, r SubmitParams, plan approvals.Plan) approvals.Plan {
	plan.Keyless = r.keylessWrite()
	if !r.Held {
		return plan
	}
	// An agent and the receiver of a callback learn of a late outcome. Any other client takes its error for the last word.
	callback := r.Submit.Submission.Callback
	namesCallback := callback != nil && !callback.Default
	if r.Tool || namesCallback {
		return c.Config.WithLateApproval(plan, r.Upstream, policy.LateSend)
	}
	return c.Config.WithLateApproval(plan, r.Upstream, policy.LateOnRepeat)
}

// started returns the condition that the ticket's next attempt may have started.
func (r *Request) started() WaitCondition {
	if r.Ticket.AwaitsRetry() && r.followsAttempts() {
		return changedSince(r.Ticket)
	}
	return func(_ int64, state approvals.State) bool { return state != approvals.Approved }
}

// awaitStart waits for an attempt to start, until the time that the client asked for, or until graceEnd. It returns true as
// soon as w.Receive does.
func (r *Request) awaitStart(ctx context.Context, w Wait, asked, graceEnd time.Time) (responded bool) {
	if r.Ticket.AwaitsRequest() {
		responded = r.keepTrying(ctx, w, asked, graceEnd)
		leftToWorkers := r.Ticket.AwaitsSend() && !r.Ticket.AwaitsRequest()
		if responded || !leftToWorkers {
			return responded
		}
	}
	r.awaitWithGrace(ctx, asked.Sub(r.gate.Now()), graceEnd.Sub(r.gate.Now()), r.started())
	return false
}

// keepTrying is awaitStart for a call that no worker starts without this request. A halt or a limit may refuse it at first.
func (r *Request) keepTrying(ctx context.Context, w Wait, asked, graceEnd time.Time) (responded bool) {
	deadline := slices.MaxFunc([]time.Time{asked, graceEnd}, time.Time.Compare)
	var permitted time.Time // until when a worker may start the call
	for pause := minSendRetry; r.Ticket.AwaitsRequest() && ctx.Err() == nil && !r.gate.Drained(); pause = min(2*pause, maxSendRetry) {
		var err error
		sendsItself := r.updateSender() == byWaiterOnly
		switch remaining := deadline.Sub(r.gate.Now()); {
		case remaining <= 0, !r.renew(ctx): // a newer request may have taken over
			return false
		case r.Ticket.RetryAt().After(r.gate.Now()):
		case sendsItself:
			if r.sendHere(ctx, w) {
				return true
			}
		case !permitted.IsZero() && r.gate.Now().After(asked) && r.blocked(ctx): // the request ends with its permission
		case remaining > requestedFor && !r.stopped(): // the permission must not outlast this request
			r.RequestSend(ctx)
			permitted = r.gate.Now().Add(requestedFor)
		}
		r.Ticket, err = r.gate.AwaitTicket(ctx, r.client, r.Ticket, jitter(pause), r.started())
		hadItsTurn := sendsItself || pause == maxSendRetry || r.stopped() // a worker needs a moment even if nothing is in the way
		if ctx.Err() == nil && r.Ticket.AwaitsRequest() && hadItsTurn {
			r.postponed = true
		}
		now := r.gate.Now()
		if overdue := now.After(asked) && now.After(permitted); err != nil || (overdue && r.blocked(ctx)) {
			return false
		}
	}
	return false
}

// jitter spreads the tries of requests that arrived together, so that a free slot is taken soon.
func jitter(pause time.Duration) time.Duration {
	return pause/4 + rand.N(pause*3/4) //nolint:gosec // it need not be unpredictable
}

// sendHere sends the call from this process. It streams the response if it can. Otherwise the request reads the stored
// response next, which also records the read of a sensitive result.
func (r *Request) sendHere(ctx context.Context, w Wait) (responded bool) {
	if r.canStream && !r.Ticket.Plan.Sensitive {
		return r.stream(w)
	}
	id, done := r.Ticket.ID, make(chan struct{})
	bounded, cancel := context.WithTimeout(ctx, r.Upstream.Timeout) // an endless stream must not hold the call
	go func() {                                                     // the request must be able to end before its call does
		defer close(done)
		defer cancel()
		defer func() {
			if p := recover(); p != nil {
				r.gate.Log.ErrorContext(ctx, "a direct call panicked", slog.String("ticket_id", id), slog.Any("error", p))
			}
		}()
		_ = r.gate.Executor.Direct(bounded, id, noSink{}) // the ticket says what happened
	}()
	select {
	case <-done:
	case <-ctx.Done():
	}
	return false
}

// noSink takes no part of a response.
type noSink struct{}

func (noSink) Head(int, []approvals.Header, int64) io.Writer { return failingWriter{io.ErrClosedPipe} }

// RequestSend lets a worker send the call in the next few seconds, if it awaits a request.
func (r *Request) RequestSend(ctx context.Context) {
	if !r.Ticket.AwaitsRequest() {
		return
	}
	ctx, cancel := context.WithTimeout(ctx, r.gate.Timeout)
	defer cancel()
	if err := r.gate.Executor.RequestSend(ctx, r.Ticket.ID); err != nil {
		r.gate.Log.WarnContext(ctx, "cannot ask a worker to send a call", slog.String("ticket_id", r.Ticket.ID), slog.Any("error", err))
	}
}

// onRepeatStatus describes an unsent call that is sent only while a request waits.
func (r *Request) onRepeatStatus(restored bool) string {
	t := r.Ticket
	status, when := r.awaited(restored), "within "+duration.AllUnits(t.Plan.ExecuteWithin)+" after the approval"
	if t.AwaitsRequest() {
		status, when = "the call is approved", "before "+UTC(t.ExecuteBy)
		if !restored {
			status += " but has not been sent"
		}
	}
	if repeat.Unrepeatable(t.Call) == "" {
		status += ". Run the same command again " + when + "; that also repeats its earlier calls"
	}
	return status + openQuestion(t)
}
