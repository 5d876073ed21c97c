package approvals

import (
	"fmt"
	"slices"
	"time"

	"countersign/approvals/httpmethod"
	"countersign/approvals/outcome"
)

// A ticket stays executing between its attempts, but holds no claim. Whatever would stop or reopen an approved call ends
// such a ticket, in the state that its attempts give.

// AwaitsRetry reports whether the call is between two attempts.
func (t Ticket) AwaitsRetry() bool {
	return t.State == Executing && !t.Attempts.last().EndedAt.IsZero()
}

// AwaitsSend reports whether the call is approved, and waits for its first or its next attempt.
func (t Ticket) AwaitsSend() bool { return t.State == Approved || t.AwaitsRetry() }

// OutlastsOutage reports whether the call waits for an upstream that fails. An allowed call fails at once, because its
// caller is waiting and can repeat it. No one waits for a scheduled call. The caller of a write under a budget must be
// ready to wait, because the budget may be used up.
func (t Ticket) OutlastsOutage() bool {
	return t.Plan.Action != ActionAllow || !t.NotBefore.IsZero() || t.budgetedWrite()
}

// budgetedWrite reports whether a budget has allowed the call, and its method can change the upstream.
func (t Ticket) budgetedWrite() bool { return t.Plan.Budget != nil && t.isWrite() }

// RetryAt returns when the next attempt is due. It is zero unless the call is between two attempts.
func (t Ticket) RetryAt() time.Time {
	if !t.AwaitsRetry() {
		return time.Time{}
	}
	return t.Attempts.Next(t.retries()).RetryAt
}

// DueAt returns the time before which the call cannot be claimed, or zero. Only a response holds a retry back in this way,
// so the call of a dead worker goes on at once.
func (t Ticket) DueAt() time.Time {
	if t.AwaitsRetry() && t.Attempts.lastSent().Kind == Answered {
		return t.RetryAt()
	}
	return t.NotBefore
}

// MayHaveTakenEffect reports whether a call has failed with a response that does not prove that nothing happened.
func (t Ticket) MayHaveTakenEffect() bool {
	if t.State != Failed || t.Result == nil {
		return false
	}
	return t.Problem.Read().MayHaveActed || t.failedWrite(t.Result.Status) // releases up to 0.5.0 did not record it
}

// AttemptInDoubt reports whether the call is between two attempts, and an earlier one may have taken effect.
func (t Ticket) AttemptInDoubt() bool {
	return t.AwaitsRetry() && slices.ContainsFunc(t.Attempts, func(a Attempt) bool { return a.Kind == Unknown || t.failedWrite(a.Status()) })
}

// InDoubt reports whether the upstream must be checked before the call is submitted again. setBack is as for
// [Ticket.MayHaveBeenMade].
func (t Ticket) InDoubt(setBack time.Time) bool {
	endedUnknown := t.Done() && t.SendState(setBack) == SendStateUnknown
	return endedUnknown || t.MayHaveTakenEffect() || t.MayHaveBeenMade(setBack)
}

// failedWrite reports whether the call is a write, and the status leaves open whether the upstream acted on it.
func (t Ticket) failedWrite(status int) bool {
	return isServerError(status) && t.isWrite()
}

// isWrite reports whether the call's method can change the upstream.
func (t Ticket) isWrite() bool { return !httpmethod.Reads(t.Call.Method) }

func (t Ticket) retries() Retries {
	return Retries{Idempotent: t.Plan.Idempotent, On: t.Plan.RetryOn, Throttled: t.Plan.RetryThrottled, Before: t.ExecuteBy}
}

// attempts returns the attempts of a ticket that has a send intent. A ticket that was built without its events counts as
// having one without a response, which fails closed.
func (t Ticket) attempts() Attempts {
	if len(t.Attempts) == 0 {
		return Attempts{{Epoch: t.Epoch, StartedAt: t.ExecutionStartedAt, Kind: Unknown}}
	}
	return t.Attempts
}

// applyAttempt keeps the attempts while the outcome is open.
func (t Ticket) applyAttempt(e Event) Ticket {
	t.Attempts = t.Attempts.After(e)
	if open := t.State == Executing || t.State == OutcomeUnknown; !open || t.Plan.Run != nil {
		t.Attempts = nil
	}
	return t
}

// Summary says in words what the attempts have brought.
func (as Attempts) Summary() string {
	response := as.lastSent().Result
	switch {
	case response == nil:
		return "an attempt got no response"
	case as.Unanswered():
		return fmt.Sprintf("an attempt got no response, the upstream answered a later one with %d", response.Status)
	case as.lastSent().Throttled:
		return fmt.Sprintf("the upstream reported a rate limit or an exhausted quota, with status %d", response.Status)
	}
	return outcome.Answered(response.Status)
}

// ending returns the state and the event data with which attempts end the ticket. p says why there is no success.
// inconclusive is that of the last [Outcome].
func (t Ticket) ending(as Attempts, p *Problem, report map[string]any, inconclusive bool) (State, Data) {
	state, data := as.Next(t.retries()).End, Data{Epoch: t.Epoch, Problem: p}
	if state == OutcomeUnknown { // a failed response would read as the outcome
		return state, data
	}
	data.Result, data.Report = as.lastSent().Result, report
	first := slices.IndexFunc(as, func(a Attempt) bool { return t.failedWrite(a.Status()) })
	inDoubt := first >= 0 || inconclusive || t.keepsValues(as.lastSent())
	if state != Failed || p == nil || !inDoubt {
		return state, data
	}
	facts, detail := p.Read(), p.Detail
	if first >= 0 && !isServerError(as.lastSent().Status()) {
		detail = fmt.Sprintf("an earlier attempt got %d; %s", as[first].Status(), detail)
	}
	facts.MayHaveActed = true
	data.Problem = withFacts(facts, detail).cleaned()
	return state, data
}

// outcomeEvents has the event for each state in which attempts can end a ticket.
var outcomeEvents = map[State]EventType{Succeeded: EventSucceeded, Failed: EventFailed, OutcomeUnknown: EventOutcomeUnknown}

// stopped returns the problem of a call that gets no further attempt.
func (as Attempts) stopped(cause outcome.Cause, why string) *Problem {
	return NewProblem(cause, as.Summary()+", and "+why).cleaned()
}

// stopRetries ends a ticket whose call may not be sent again.
func (t Ticket) stopRetries(actor Actor, cause outcome.Cause, why string, now time.Time) Transition {
	as := t.attempts()
	state, data := t.ending(as, as.stopped(cause, why), t.Reported, false)
	c := t.change(actor, now)
	c.record(outcomeEvents[state], state, data)
	c.updateCard()
	return c.done()
}

func (t Ticket) stopLate(actor Actor, now time.Time) Transition {
	return t.stopRetries(actor, outcome.ApprovalStale, "the time for a retry has passed", now)
}

func (t Ticket) stopCancelled(actor Actor, now time.Time) Transition {
	return t.stopRetries(actor, outcome.Cancelled, t.whyCancelled(), now)
}

func (t Ticket) whyCancelled() string {
	cancel := t.lateCancel()
	return "the call is not retried because it was " + t.cancelDetail(cancel.By, cancel.Reason)
}

// retryUnlisted reports whether the call waits for a retry that the upstream's retry_on no longer allows.
func (t Ticket) retryUnlisted(today Plan) bool {
	current := Retries{Idempotent: t.Plan.Idempotent, On: today.RetryOn, Throttled: today.RetryThrottled}
	return t.AwaitsRetry() && t.Plan.HasRetryOn() && !t.Attempts.worthRetrying(current)
}

func (t Ticket) stopUnlisted(actor Actor, now time.Time) (Transition, error) {
	const why = "its retry_on no longer allows another attempt"
	return t.stopRetries(actor, outcome.RetryUnlisted, why, now), refuse(CodeStalePolicy, why)
}
