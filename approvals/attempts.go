package approvals

import (
	"cmp"
	"slices"
	"time"

	"countersign/approvals/outcome"
)

// MaxEpochs is the maximum number of attempts at an idempotent upstream that has no retry_on.
const MaxEpochs = 5

const (
	minRetryPause = time.Second
	// Under retry_on, a pause grows to 1/pauseShare of the time since the first attempt. A day then has only a few
	// hundred attempts, whatever Retry-After says.
	pauseShare = 20
	// lastRetryMargin is how long before the deadline the last attempt is due, if the backoff would pass the deadline.
	lastRetryMargin = 2 * time.Second
	// maxRetryAfter is longer than any execute_within.
	maxRetryAfter = 25 * time.Hour
)

const (
	statusUnauthorized        = 401
	statusNotFound            = 404
	statusConflict            = 409
	statusTooManyRequests     = 429
	statusInternalServerError = 500
)

// Attempt is one send intent, and what came of it.
type Attempt struct {
	// Epoch identifies the claim that made the attempt. Not every claim makes one.
	Epoch int64
	// EndedAt is zero while the attempt is in flight.
	StartedAt, EndedAt time.Time
	// Kind is Unknown until more is known. It and the remaining fields are as in [Outcome].
	Kind        OutcomeKind
	Success     bool
	RateLimited bool
	Throttled   bool
	RetryAfter  time.Duration
	Result      *ResultSummary
}

// Status returns the status that the response counts as, or zero if there was no response.
func (a Attempt) Status() int {
	switch {
	case a.RateLimited, a.Throttled:
		return statusTooManyRequests
	case a.Result == nil:
		return 0
	}
	return a.Result.Status
}

// Attempts are the attempts of one call, oldest first.
type Attempts []Attempt

// Retries says when a call may be sent again.
type Retries struct {
	// Idempotent, On and Throttled are [Plan.Idempotent], [Plan.RetryOn] and [Plan.RetryThrottled].
	Idempotent bool
	On         []StatusRange
	Throttled  bool
	// Before is the deadline for the start of an attempt.
	Before time.Time
}

// configured reports whether retry_on has any entry.
func (r Retries) configured() bool { return len(r.On) > 0 || r.Throttled }

// didNothing reports whether retry_on states that the response to an attempt had no effect.
func (r Retries) didNothing(a Attempt) bool {
	if a.Throttled {
		return r.Throttled
	}
	return inRanges(a.Status(), r.On) && !isServerError(a.Status())
}

// Next is what follows a call's attempts.
type Next struct {
	// RetryAt is when the call is sent again. It is zero if the ticket ends now.
	RetryAt time.Time
	// End is the state in which the ticket ends if it has no further attempt.
	End State
}

// Next says what follows the attempts so far. No other function proposes another attempt. A cancel, an inconclusive
// response or the recheck can still stop one.
func (as Attempts) Next(r Retries) Next {
	// 1. A success settles the outcome. After an attempt without a response, nothing else does.
	if as.last().Success {
		return Next{End: Succeeded}
	}
	next := Next{End: Failed}
	if as.Unanswered() {
		next.End = OutcomeUnknown
	}

	// 2. Another attempt must be safe, and must have a chance.
	if !as.worthRetrying(r) {
		return next
	}

	// 3. It must start before the deadline.
	at := as.last().EndedAt.Add(as.pause(r))
	if at.Before(r.Before) {
		next.RetryAt = dbTime(at)
	}
	return next
}

func (as Attempts) worthRetrying(r Retries) bool {
	left := as.lastSent()
	status := left.Status()
	if !as.Unanswered() {
		return r.didNothing(left) || r.Idempotent && inRanges(status, r.On)
	}
	exhausted := !r.configured() && len(as) >= MaxEpochs
	temporary := status == statusConflict || status == statusTooManyRequests || isServerError(status)
	return r.Idempotent && !exhausted && (left.Kind == Unknown || temporary || r.didNothing(left))
}

// pause returns the time between the last attempt and the next: its Retry-After, or else a time that doubles.
func (as Attempts) pause(r Retries) time.Duration {
	last := as.last()
	if last.Status() == statusUnauthorized { // the call queues at once, and the upstream's pause spaces the probes
		return max(last.RetryAfter, minRetryPause)
	}
	pause := cmp.Or(last.RetryAfter, minRetryPause<<min(len(as)-1, 5))
	if r.configured() {
		pause = max(pause, last.EndedAt.Sub(as[0].StartedAt)/pauseShare)
		// Calls that were refused together must not return together. The microseconds of the start serve as jitter.
		pause -= pause / 2 * time.Duration(last.StartedAt.UnixMicro()%1000) / 1000
		pause = min(pause, r.Before.Sub(last.EndedAt)-lastRetryMargin)
	}
	return max(pause, last.RetryAfter, minRetryPause)
}

// Unanswered reports whether an attempt may have left and has no response.
func (as Attempts) Unanswered() bool {
	return slices.ContainsFunc(as, func(a Attempt) bool { return a.Kind == Unknown })
}

func (as Attempts) last() Attempt {
	if len(as) == 0 {
		return Attempt{}
	}
	return as[len(as)-1]
}

// lastSent returns the last attempt that may have left, or the zero Attempt.
func (as Attempts) lastSent() Attempt {
	for _, a := range slices.Backward(as) {
		if a.Kind != NotSent {
			return a
		}
	}
	return Attempt{}
}

// awaitResponse reports whether the last attempt belongs to a claim, and has no response yet.
func (as Attempts) awaitResponse(epoch int64) bool {
	return as.last().Epoch == epoch && as.last().Kind == Unknown
}

// withEnd returns a copy in which the last attempt has ended as a says.
func (as Attempts) withEnd(a Attempt) Attempts {
	a.Epoch, a.StartedAt = as.last().Epoch, as.last().StartedAt
	return append(slices.Clone(as[:len(as)-1]), a)
}

// releaseData returns the data of the event that ends an attempt which is followed by another.
func (a Attempt) releaseData() Data {
	cause, reason := outcome.Idempotent, "upstream is idempotent: it will be asked again"
	switch {
	case a.Kind == NotSent:
		cause, reason = outcome.NotSent, "this attempt did not leave: the upstream will be asked again"
	case a.Throttled:
		cause, reason = outcome.Throttled, "the upstream throttled the call: it will be asked again"
	case a.Status() == statusTooManyRequests:
		cause, reason = outcome.RateLimited, "the upstream limits its rate: it will be asked again"
	case a.Status() == statusUnauthorized:
		cause, reason = outcome.Rejected, "the upstream rejected the credential: it will be asked again"
	}
	return Data{Epoch: a.Epoch, Result: a.Result, Number: int(a.RetryAfter / time.Second), Reason: reason, Cause: cause}
}

// After returns the attempts after an event. Only ticket.executing and ticket.claim_released change them.
func (as Attempts) After(e Event) Attempts {
	d := e.Data
	if e.Type == EventExecuting {
		return append(slices.Clip(as), Attempt{Epoch: d.Epoch, StartedAt: e.At, Kind: Unknown})
	}
	if e.Type != EventClaimReleased || !as.awaitResponse(d.Epoch) {
		return as
	}
	cause := d.Why()
	a := Attempt{
		EndedAt: e.At, Kind: Unknown, Result: d.Result,
		RateLimited: cause == outcome.RateLimited, Throttled: cause == outcome.Throttled, RetryAfter: time.Duration(d.Number) * time.Second,
	}
	if d.Result != nil {
		a.Kind = Answered
	} else if cause == outcome.NotSent {
		a.Kind = NotSent
	}
	return as.withEnd(a)
}

func isServerError(status int) bool { return status >= statusInternalServerError }
