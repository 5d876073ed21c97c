package execute

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"time"

	"countersign/approvals"
	"countersign/approvals/outcome"
	"countersign/db/execution"
	"countersign/db/pg"
	"countersign/db/tickets"
	"countersign/internal/concurrency/sleep"
	"countersign/internal/deadline"
	"countersign/jobs/crashpoint"
)

// A call leaves right after its checks. If anything comes between them, such as an outage of the database, the send intent
// is late. The call is then prepared and checked again.

// checksLast is how long the checks of a send intent are good.
const checksLast = time.Second

var (
	// errLateIntent means that the first commit of a send intent was not acknowledged. The intent may be stored.
	errLateIntent = errors.New("the send intent was not confirmed at once")
	errIntentLost = errors.New("another process has taken over the ticket")
)

// findIntent adopts a send intent that a failed commit has stored after all. It waits for the database, because only this
// process knows that nothing was sent.
func (x *Execution) findIntent(ctx context.Context) {
	inDoubt := x.stage != begun && x.lastDecision.intent
	unacknowledged := mayHaveCommitted(x.err) || errors.Is(x.err, errLateIntent)
	if !inDoubt || !unacknowledged {
		return
	}
	var t approvals.Ticket
	err := x.e.untilAvailable(ctx, func(ctx context.Context) (err error) {
		// Advance locks the ticket, and so waits for a commit that is still in progress.
		t, err = x.e.store.Advance(ctx, tickets.Ref{ID: x.id}, func(approvals.Ticket, time.Time) (approvals.Transition, error) {
			return approvals.Transition{}, nil
		})
		return err
	})
	if err != nil {
		x.err = err
	} else if x.hasOwnIntent(x.lastDecision.claim, t) {
		x.adopt(x.lastDecision, t)
	}
}

// sendLate sends a call whose committed intent could not be used at once. It tries until the checks have a result.
func (x *Execution) sendLate(ctx context.Context) {
	for x.stage == begun && isTemporary(x.err) {
		// No connection is opened, and no credential program runs, for a call that is stopped.
		x.checkFreshness(context.WithoutCancel(ctx), x.ticket)
		x.err = x.recheck(ctx)
		if x.err == nil {
			x.send(x.renew(ctx))
		}
		overdue := !x.e.store.Now().Before(x.ticket.ExecuteBy) && !mayHaveCommitted(x.err) // an outage may hide a restore
		if !isTemporary(x.err) || x.e.Stopping() || overdue {
			return
		}
		sleep.For(context.WithoutCancel(ctx), recheckPause)
	}
}

// renew gives a call a new time limit and connection, and the current credential. It returns the call's context.
func (x *Execution) renew(ctx context.Context) context.Context {
	fresh, timeout, cancel := x.e.directContext(ctx)
	x.cleanups = append(x.cleanups, cancel)
	if leave, running := x.e.directCalls.enter(cancel); running { // a shutdown can cancel only the old context
		x.cleanups = append(x.cleanups, leave)
		ctx = fresh
	}
	if x.client.sink != nil {
		x.client.sink = directSink{x.client.sink, timeout}
	}
	x.call.Conn.Close()
	x.call = x.callOf(x.e.Policy(), x.ticket)
	x.call.Conn, _ = x.e.Sender.Connect(ctx, x.call.Upstream) // without one, Send dials and reports the failure
	x.unreachable = nil
	x.checkedAt = time.Time{}
	return ctx
}

// lastCheck runs just before each try to send the call. It repeats the checks, unless they were just made for this try.
func (x *Execution) lastCheck(ctx context.Context) error {
	if x.e.Now().Sub(x.checkedAt) > deadline.Of(checksLast) {
		x.err = x.recheck(ctx)
	}
	x.checkedAt = time.Time{}
	crashpoint.Hit("execute.checked")
	return x.err
}

// recheck returns why the call would not get its send intent now, or nil. It writes nothing.
func (x *Execution) recheck(ctx context.Context) error {
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), finishTimeout)
	defer cancel()
	t, err := x.e.store.RecheckIntent(ctx, x.id, func(t approvals.Ticket, verify func() error, now time.Time) (approvals.Transition, error) {
		d, err := x.decide(ctx, decision{}, t, verify, now)
		return d.transition, err
	})
	switch {
	case t.ID == "":
		return err
	case !x.hasOwnIntent(x.claim, t):
		return errIntentLost
	}
	x.cancelled = !t.CancelRequestedAt.IsZero()
	return err
}

// refusalCauses has the cause with which each refusal ends a call that has no send intent yet.
var refusalCauses = map[approvals.Code]outcome.Cause{
	approvals.CodeStalePolicy:    outcome.PolicyTightened,
	approvals.CodeDuplicate:      outcome.DuplicateCall,
	approvals.CodeConflict:       outcome.ApprovalWithdrawn,
	approvals.CodeDigestMismatch: outcome.BindingViolation,
}

// refusedOutcome returns the outcome of an attempt that has its send intent, and that a later check has stopped.
func (x *Execution) refusedOutcome(ctx context.Context) approvals.Outcome {
	x.e.Log.WarnContext(ctx, "a delayed call is not sent", slog.String("ticket_id", x.id), slog.Any("error", x.err))
	// An unchecked database may be a restored one. Another worker may have repeated an idempotent call in the lost time.
	mayBeRepeated := errors.Is(x.err, tickets.ErrLogUnchecked) && x.ticket.Plan.Idempotent
	if errors.Is(x.err, execution.ErrLogHeld) || mayBeRepeated {
		const detail = "the database may have been restored to an earlier state; the call may have been sent since, and is not sent again"
		return approvals.Outcome{Kind: approvals.Unknown, Problem: approvals.NewProblem(outcome.TraceLost, detail)}
	}
	cause, why := outcome.Outage, "it could not be checked in time"
	switch refusal, refused := errors.AsType[*approvals.Error](x.err); {
	case x.cancelled:
		cause, why = outcome.Cancelled, "it was cancelled"
	case errors.Is(x.err, execution.ErrHalted):
		why = "an operator halted all calls"
	case errors.Is(x.err, errNoRequest):
		why = errNoRequest.Error()
	case refused:
		cause, why = cmp.Or(refusal.Cause, refusalCauses[refusal.Code], cause), refusal.Message
	}
	detail := fmt.Sprintf("the start of the call was delayed, and then a check stopped it (%s); nothing was sent", why)
	if cause == outcome.Outage {
		detail += "; submit the call again"
	}
	return approvals.Outcome{Kind: approvals.NotSent, Problem: approvals.NewProblem(cause, detail)}
}

// isTemporary reports whether err leaves open if a call may be sent.
func isTemporary(err error) bool {
	var later *postponement
	return mayHaveCommitted(err) || errors.Is(err, errLateIntent) || errors.Is(err, tickets.ErrLogUnchecked) || errors.As(err, &later)
}

// mayHaveCommitted reports whether a transaction that returned err may have been committed.
func mayHaveCommitted(err error) bool {
	return errors.Is(err, pg.ErrUnavailable) || errors.Is(err, context.DeadlineExceeded) || errors.Is(err, context.Canceled)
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
