package gate

import (
	"context"
	"fmt"
	"io"
	"log/slog"
	"math/rand/v2"
	"slices"
	"time"

	"countersign/approvals"
	"countersign/db"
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

// onRepeat reports whether late_approval is on_repeat for a request that gets a plan. A rule with stages may override the
// upstream's setting. A scheduled call is meant to be sent later.
func onRepeat(c *Client, r SubmitParams, plan approvals.Plan) bool {
	switch {
	case !r.Held || !r.Submit.Submission.NotBefore.IsZero():
		return false
	case plan.Action == approvals.ActionApprove:
		return c.Config.OnRepeat(r.Upstream.Name, plan)
	}
	return r.Upstream.LateApproval == "on_repeat"
}

// submitOf returns a request's submit, with what only the request knows in each plan that it may get.
func submitOf(c *Client, r SubmitParams) db.SubmitRequest {
	submit := r.Submit
	submit.Plan.OnRepeat = submit.Plan.Action != approvals.ActionDeny && onRepeat(c, r, submit.Plan)
	submit.Candidates = slices.Clone(submit.Candidates)
	for i, plan := range submit.Candidates {
		submit.Candidates[i].OnRepeat = onRepeat(c, r, plan)
		if r.Upstream.Protocol == policy.ProtocolMCP && r.Effect == repeat.Reads { // a read under a budget fails at once
			submit.Candidates[i].RetryOn = nil
			submit.Candidates[i].RetryThrottled = false
		}
	}
	return submit
}

// started returns the condition that the ticket's next attempt may have started.
func (h *Request) started() WaitCondition {
	if h.Ticket.AwaitsRetry() && h.Ticket.Plan.HasRetryOn() {
		return changedSince(h.Ticket)
	}
	return func(_ int64, state approvals.State) bool { return state != approvals.Approved }
}

// awaitStart waits for an attempt to start, until the time that the client asked for, or until graceEnd. No worker starts
// a call that awaits a request, so this request keeps trying: a halt or a limit may refuse it at first. It returns true as
// soon as w.Receive does.
func (h *Request) awaitStart(ctx context.Context, w Wait, asked, graceEnd time.Time) (responded bool) {
	if !h.Ticket.AwaitsRequest() {
		h.awaitWithGrace(ctx, asked.Sub(h.gate.Now()), graceEnd.Sub(h.gate.Now()), h.started())
		return false
	}
	deadline := slices.MaxFunc([]time.Time{asked, graceEnd}, time.Time.Compare)
	var permitted time.Time // until when a worker may start the call
	for pause := minSendRetry; h.Ticket.AwaitsRequest() && ctx.Err() == nil && !h.gate.Drained(); pause = min(2*pause, maxSendRetry) {
		var err error
		sendsItself := h.updateSender() == byWaiterOnly
		switch remaining := deadline.Sub(h.gate.Now()); {
		case remaining <= 0, !h.renew(ctx): // a newer request may have taken over
			return false
		case h.Ticket.RetryAt().After(h.gate.Now()):
		case sendsItself:
			if h.sendHere(ctx, w) {
				return true
			}
		case !permitted.IsZero() && h.gate.Now().After(asked) && h.blocked(ctx): // the request ends with its permission
		case remaining > requestedFor && !h.stopped(): // the permission must not outlast this request
			h.RequestSend(ctx)
			permitted = h.gate.Now().Add(requestedFor)
		}
		h.Ticket, err = h.gate.AwaitTicket(ctx, h.client, h.Ticket, jitter(pause), h.started())
		hadItsTurn := sendsItself || pause == maxSendRetry || h.stopped() // a worker needs a moment even if nothing is in the way
		if ctx.Err() == nil && h.Ticket.AwaitsRequest() && hadItsTurn {
			h.postponed = true
		}
		now := h.gate.Now()
		if overdue := now.After(asked) && now.After(permitted); err != nil || overdue && h.blocked(ctx) {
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
func (h *Request) sendHere(ctx context.Context, w Wait) (responded bool) {
	if h.canStream && !h.Ticket.Plan.Sensitive {
		return h.stream(w)
	}
	id, done := h.Ticket.ID, make(chan struct{})
	bounded, cancel := context.WithTimeout(ctx, h.Upstream.Timeout) // an endless stream must not hold the call
	go func() {                                                     // the request must be able to end before its call does
		defer close(done)
		defer cancel()
		defer func() {
			if p := recover(); p != nil {
				h.gate.Log.ErrorContext(ctx, "a direct call panicked", slog.String("ticket_id", id), slog.Any("error", p))
			}
		}()
		_ = h.gate.Executor.Direct(bounded, id, noSink{}) // the ticket says what happened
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
func (h *Request) RequestSend(ctx context.Context) {
	if !h.Ticket.AwaitsRequest() {
		return
	}
	ctx, cancel := context.WithTimeout(ctx, h.gate.Timeout)
	defer cancel()
	if err := h.gate.Executor.RequestSend(ctx, h.Ticket.ID); err != nil {
		h.gate.Log.WarnContext(ctx, "cannot ask a worker to send a call", slog.String("ticket_id", h.Ticket.ID), slog.Any("error", err))
	}
}

// onRepeatStatus describes an unsent call that is sent only while a request waits.
func onRepeatStatus(t approvals.Ticket) string {
	status := "the call is still waiting for approval and has not been sent"
	when := "within " + duration.InWords(t.Plan.ExecuteWithin) + " after the approval"
	if t.AwaitsRequest() {
		status, when = "the call is approved but has not been sent", "before "+t.ExecuteBy.UTC().Format(time.RFC3339)
	}
	status += "; it is sent only while an identical request waits for it"
	if repeat.Unrepeatable(t.Call) == "" {
		status += ". Run the same command again " + when + "; that also repeats any calls that it made before this one"
	}
	if t.State == approvals.NeedsInfo && t.Question != nil {
		status += fmt.Sprintf(". An approver asks: %q", t.Question.Text)
	}
	return status
}
