package execute

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"time"

	"countersign/approvals"
	"countersign/db/tickets"
	"countersign/jobs/upstream"
)

// directWithin is how long the send intent of a submit waits for Direct. The call is then sent without a client.
const directWithin = 10 * time.Second

// SubmitDirect is [db.Store.Submit] for a request that calls [Executor.Direct] next. If the call is allowed and can be sent
// at once, one transaction commits the ticket, its claim and its send intent, and the returned ticket is executing.
//
// That call may be sent even if SubmitDirect returns an error, or if Direct is never called. But under on_repeat, an error
// means that the call is never sent, so its client may retry.
func (e *Executor) SubmitDirect(ctx context.Context, req tickets.SubmitRequest) (tickets.SubmitResult, error) {
	s := req.Submission
	if !req.Direct || s.Supersedes != "" || len(upstream.Lanes(e.Policy(), s.Call.Upstream, s.Caller)) > 0 {
		return e.store.Submit(ctx, req)
	}
	d := e.newDirectCall(ctx, s.ID)
	d.submit = &req
	d.client.gone = req.Gone
	d.freshness.notNeeded = true // an allowed call has no approvers

	// The transaction cannot be interrupted, but the request must end in time.
	var result tickets.SubmitResult
	var err error
	ended := make(chan struct{})
	go func() {
		defer close(ended)
		result, err = e.store.SubmitAndBegin(ctx, req, d.decideAtOpen)
	}()
	select {
	case <-ended:
	case <-ctx.Done():
		go func() {
			<-ended
			if err == nil && !result.Replayed && result.Ticket.NeverQueues() {
				d.withdraw()
			}
			d.runWithoutClient()
		}()
		return tickets.SubmitResult{}, fmt.Errorf("submit: %w", ctx.Err())
	}

	switch last, t := d.lastDecision, result.Ticket; {
	case err != nil: // the commit may have succeeded
		go d.runWithoutClient()
	case last.intent && t.ID == d.id && d.hasOwnIntent(last.claim, t):
		d.adopt(last, t)
		e.keepSubmitted(d)
	default: // Direct takes all steps itself
		d.close(ctx)
	}
	return result, err
}

// decideAtOpen returns the claim and the send intent for a ticket that is being opened, if that is all the call needs.
// For any other call it returns an empty transition. That call is left to Direct, which also records a refusal.
//
// It runs on the batch writer's goroutine, and is not pure: for a send intent, it admits the call.
func (d *directCall) decideAtOpen(t approvals.Ticket, now time.Time) approvals.Transition {
	d.lastDecision = decision{}
	if d.outlastsOutage(t) { // its send intent waits for a connection
		return approvals.Transition{}
	}
	decided, err := d.decide(d.ctx, decision{}, t, func() error { return nil }, now) // no row exists yet that could have been changed
	if err == nil && decided.intent && len(decided.claim.lanes) == 0 && d.admit(t.Call.Upstream) {
		d.lastDecision = decided
	}
	return d.lastDecision.transition
}

// admit takes what a call needs in this process, without waiting. A submit does that only for a send intent, so that
// queued submits use up nothing.
func (d *directCall) admit(upstream string) bool {
	if d.locked { // an earlier try of the transaction has admitted it
		return true
	}
	if !d.reserveMemory(d.ctx, upstream, 0) {
		return false
	}
	leave, ok := d.e.enterDirect(d.ctx, d.cancel, d.e.directShares, upstream)
	if ok {
		d.cleanups = append(d.cleanups, leave)
	}
	return ok && d.lock()
}

// submittedCall is a call whose send intent is committed, and that waits for Direct.
type submittedCall struct {
	call    *directCall
	overdue *time.Timer
}

// keepSubmitted keeps a call for Direct.
func (e *Executor) keepSubmitted(d *directCall) {
	e.submittedCalls.Store(d.id, submittedCall{d, time.AfterFunc(directWithin, func() {
		if _, left := e.submittedCalls.LoadAndDelete(d.id); left {
			d.runWithoutClient()
		}
	})})
}

// takeSubmitted returns the call that SubmitDirect has kept for a ticket, if there is one.
func (e *Executor) takeSubmitted(id string) (_ *directCall, found bool) {
	kept, _ := e.submittedCalls.LoadAndDelete(id)
	submitted, found := kept.(submittedCall)
	if found {
		submitted.overdue.Stop()
	}
	return submitted.call, found
}

// withdraw cancels the call of a submit that was committed after its client had been told to retry. That frees the unique
// values and the budget, which the retry needs.
func (d *directCall) withdraw() {
	_, err := d.e.store.Advance(d.ctx, tickets.Ref{ID: d.id}, func(t approvals.Ticket, now time.Time) (approvals.Transition, error) {
		return t.Withdraw(approvals.RequestEnded, now)
	})
	if err != nil {
		d.e.Log.Warn("cannot cancel a call whose request has ended; its timer will", slog.String("ticket_id", d.id), slog.Any("error", err))
	}
}

// runWithoutClient finishes the call of a submit that Direct does not follow.
func (d *directCall) runWithoutClient() {
	if !d.lastDecision.intent {
		d.close(d.ctx)
		return
	}
	var err error
	defer func() { // no job's worker recovers this goroutine, or logs its error
		if p := recover(); p != nil {
			err = fmt.Errorf("the stored ticket is inconsistent: %v", p)
		}
		if err != nil && !errors.Is(err, ErrIncomplete) && approvals.ErrorCode(err) == "" {
			d.e.Log.Warn("cannot make an allowed call; the sweep will check its ticket", slog.String("ticket_id", d.id), slog.Any("error", err))
		}
	}()
	d.client = client{}
	err = d.run(d.ctx).err
}

// awaitSubmit waits for the transaction of a submit that has returned an error. Any send intent of it is late.
func (x *Execution) awaitSubmit(ctx context.Context) error {
	err := x.e.untilAvailable(ctx, func(ctx context.Context) error { return x.e.store.AwaitSubmit(ctx, *x.submit) })
	return cmp.Or(err, errLateIntent)
}
