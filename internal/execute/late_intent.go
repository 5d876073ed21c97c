package execute

import (
	"context"
	"errors"
	"time"

	"countersign/approvals"
	"countersign/db"
	"countersign/internal/concurrency/sleep"
)

// tooLate is the outcome of a call that may no longer start when its send intent is confirmed.
var tooLate = approvals.Outcome{Kind: approvals.NotSent, Problem: &approvals.Problem{
	Code: "approval_stale", Detail: "the database was unavailable when the call was to start, and the call could not start later; nothing was sent; submit the call again",
}}

// intentInDoubt reports whether a commit has failed that may still have stored the send intent.
func (x *execution) intentInDoubt() bool {
	return x.stage != begun && x.lastDecision.intent && mayHaveCommitted(x.err)
}

// confirm waits for the database, because only this process knows that nothing was sent. If the send intent is there,
// confirm adopts it, and reports whether the call may still start. It returns the context for the remaining steps, because
// the outage has used up the time of ctx.
func (x *execution) confirm(ctx context.Context) (_ context.Context, inTime bool) {
	own := x.lastDecision.claim
	var found, allowed bool
	var t approvals.Ticket
	err := x.e.untilAvailable(ctx, func(ctx context.Context) (err error) {
		// Claim locks the ticket, and so waits for a commit that is still in progress. It changes nothing here.
		t, err = x.e.Store.Claim(ctx, x.id, nil, func(t approvals.Ticket, verify func() error, now time.Time) (approvals.Transition, error) {
			found = x.hasOwnIntent(own, t)
			allowed = found && x.couldStart(own, t, verify(), now)
			return approvals.Transition{}, nil
		})
		return err
	})
	if err != nil || !found {
		return ctx, false
	}
	x.adopt(decision{claim: own, intent: true}, t)
	x.call.Conn.Close() // it has been idle for too long
	x.err = nil

	ctx, _, cancel := x.e.directContext(ctx)
	x.cleanups = append(x.cleanups, cancel)
	leave, running := x.e.directCalls.enter(cancel)
	if running {
		x.cleanups = append(x.cleanups, leave)
	}
	return ctx, running && allowed && !x.e.callsHalted(ctx)
}

// couldStart reports whether the call would get its send intent now, if it had none yet.
func (x *execution) couldStart(c claim, t approvals.Ticket, unproven error, now time.Time) bool {
	t.State = approvals.Approved
	if t.AwaitsRequest() && !x.client.waits(now) {
		return false
	}
	_, err := x.authorize(c, t, unproven, now)
	return err == nil
}

// mayHaveCommitted reports whether a transaction that returned err may have been committed.
func mayHaveCommitted(err error) bool {
	return errors.Is(err, db.ErrUnavailable) || errors.Is(err, context.DeadlineExceeded) || errors.Is(err, context.Canceled)
}

// untilAvailable repeats a database operation until the database responds or this process stops. It goes on after ctx
// has ended.
func (e *Executor) untilAvailable(ctx context.Context, operation func(context.Context) error) error {
	ctx = context.WithoutCancel(ctx)
	for {
		bounded, cancel := context.WithTimeout(ctx, finishTimeout)
		err := operation(bounded)
		cancel()
		if !mayHaveCommitted(err) || e.Stopping() {
			return err
		}
		sleep.For(ctx, commitRetry)
	}
}
