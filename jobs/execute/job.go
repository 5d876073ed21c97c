package execute

import (
	"context"
	"errors"
	"log/slog"
	"time"

	"countersign/approvals"
	"countersign/db/execution"
	"countersign/db/tickets"
	"countersign/internal/concurrency/sleep"
)

// haltedSnooze is the wait while calls are blocked. unseenSnooze is the wait after tickets.ErrLogUnchecked, which clears
// quickly.
const (
	haltedSnooze = 10 * time.Second
	unseenSnooze = 2 * time.Second
)

// need is what a ticket needs after an execution.
type need int

const (
	// needNothing: the ticket has ended, has another job, or is with another goroutine.
	needNothing need = iota
	// needRoom: the call is queued for a lane.
	needRoom
	// needRequest: only a waiting request may start the call.
	needRequest
	// needOtherProcess: this process cannot make the call, but another one may.
	needOtherProcess
	// needSnooze: a job must run after result.snooze.
	needSnooze
	// needRetry: the execution met an unexpected error.
	needRetry
)

// needsJob reports whether the call stays unsent unless a job runs again.
func (n need) needsJob() bool { return n == needOtherProcess || n == needSnooze || n == needRetry }

// result is how an execution ended.
type result struct {
	need   need
	snooze time.Duration
	// attempted means that an attempt is recorded. err is then nil or ErrIncomplete. Otherwise err says why there was none.
	attempted bool
	err       error
	// freed are the lanes in which a slot became free. full names the lane for needRoom.
	freed []execution.Lane
	full  string
}

// result says what the ticket needs, given the error that ended its execution.
func (x *Execution) result(ctx context.Context) result {
	e, r := x.e, result{attempted: x.stage == begun, err: x.err, freed: x.lanes}
	if later, ok := errors.AsType[*postponement](x.err); ok && x.stage == unclaimed {
		return e.postpone(ctx, x.id, later)
	}
	e.postponed.times.Remove(x.id)
	var full *execution.NoRoomError
	var refusal *approvals.Error
	switch {
	case x.stage != unclaimed: // the end of the claim has inserted any job that is needed
	case errors.As(x.err, &full):
		e.noteQueued(ctx, full)
		r.need, r.full = needRoom, full.Lane
	case errors.Is(x.err, errNoRequest):
		r.need = needRequest
	case errors.As(x.err, &refusal):
		if refusal.Code == approvals.CodeNotDue { // the limit lets the job notice that retry_on was removed
			r.need, r.snooze = needSnooze, min(max(refusal.DueAt.Sub(e.store.Now()), minQueueDelay), e.MaxPostpone)
		}
	case errors.Is(x.err, execution.ErrLogHeld), errors.Is(x.err, execution.ErrHalted), errors.Is(x.err, tickets.ErrEventKeyMissing):
		e.Log.ErrorContext(ctx, "a call is not made while calls are blocked; it will be retried", slog.String("ticket_id", x.id), slog.Any("error", x.err))
		r.need, r.snooze = needSnooze, haltedSnooze
	case errors.Is(x.err, tickets.ErrLogUnchecked):
		e.Log.WarnContext(ctx, "a call is postponed briefly", slog.String("ticket_id", x.id), slog.Any("error", x.err))
		r.need, r.snooze = needSnooze, unseenSnooze
	default:
		r.need = needRetry
	}
	return r
}

// RunJob does the work of an execute job. It makes the ticket's call, then the calls that were queued for its slot. It
// returns a *SnoozeError if the job must run again later.
func (e *Executor) RunJob(ctx context.Context, job Job) error {
	if job.RequestedUntil.IsZero() && e.leftToHolder(ctx, job.TicketID) {
		return &SnoozeError{For: heldSnooze}
	}
	until := e.Now().Add(runQueuedFor)
	r := e.newExecution(job.TicketID, client{requestedUntil: job.RequestedUntil}).run(ctx)
	e.runQueued(ctx, r.freed, until)
	switch r.need {
	case needOtherProcess:
		// Insert a new job. A snoozed one would keep going to the same process, the one that polls first.
		sleep.For(ctx, offerEvery)
		e.enqueueExecute(ctx, []string{job.TicketID})
	case needSnooze:
		return &SnoozeError{For: r.snooze}
	case needRetry:
		return r.err
	case needNothing, needRoom, needRequest:
	}
	return nil
}
