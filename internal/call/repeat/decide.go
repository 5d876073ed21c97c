// Package repeat decides whether a request repeats an earlier one, and what it gets if so. Every function is pure.
//
// One call is never two successes, a repeat never gets an old success, and a retry is never a second write if the gate can
// know that it is one.
package repeat

import (
	"net/http"
	"time"

	"countersign/approvals"
	"countersign/internal/call/preset"
)

const (
	// WriteWindow is how long the outcome of a write waits for its client.
	WriteWindow = 24 * time.Hour
	// RetryPause is the longest pause between a client's automatic retries. npm pauses for 60 s, and restic for up to 90 s.
	RetryPause = 2 * time.Minute
	// RetrySpan is how long those retries go on. restic gives up after 15 minutes.
	RetrySpan = 20 * time.Minute
	// ShortestTimeout is less than any client waits for a response. A client that leaves sooner has not timed out.
	ShortestTimeout = 250 * time.Millisecond
	// UnconfirmedWindow is how long a repeat still joins a ticket whose outcome went to a client that may have given up.
	UnconfirmedWindow = time.Hour
)

// Key says where the idempotency key of a request came from.
type Key int

const (
	// NoKey means that the request has none.
	NoKey Key = iota
	// GeneratedKey is made up by an SDK. The SDK keeps it for its own retries, and makes a new one each time the
	// program repeats its call.
	GeneratedKey
	// ChosenKey is set by the program.
	ChosenKey
)

// Effect says what a call does to its upstream.
type Effect int

const (
	// Adds is any write that has its effect again each time it is sent, such as a refund.
	Adds Effect = iota
	// Sets is a write that sets state.
	Sets
	// Generates is a write that only returns a model's output, such as a completion.
	Generates
	// Reads changes nothing.
	Reads
)

// Request is a request that may repeat an earlier one.
type Request struct {
	Identity
	// CoveredSince is when the run that covers the call started, or zero.
	CoveredSince time.Time

	Key    Key
	Effect Effect
	// Async means that the client understands tickets, and follows a delayed call by itself.
	Async bool
	// Tool means that the request is a tool call, whose error can carry an earlier result.
	Tool bool
	// Retry means that the client's SDK has marked the request as its retry of an earlier one.
	Retry bool
	// Denied means that the current rules deny the request.
	Denied bool
	// MayRead means that the request's credential may read results, which a join requires.
	MayRead bool
	// ForwardsKey means that the upstream gets the request's own Idempotency-Key, as it would without the gate.
	ForwardsKey bool
	// MayIgnoreKey means that nothing is known about the upstream's use of that key.
	MayIgnoreKey bool
	// OtherDigests also identify the request; see [Identity.Aliases].
	OtherDigests [][32]byte
}

// Earlier is a ticket that the same caller opened for the same request.
type Earlier struct {
	State approvals.State
	// Status is that of the upstream's response, or zero.
	Status int
	// Retries means that the ticket has retry_on. InDoubt is [approvals.Ticket.InDoubt].
	Retries, InDoubt bool
	// FoundEffective means that a finding says that the call took effect, whatever its status was. FoundIneffective
	// means that it says the opposite.
	FoundEffective, FoundIneffective bool
	// SameKey means that the request's key opened or joined the ticket.
	SameKey bool
	// Delayed means that the call needed people's approval, or that it had to wait beyond the end of its request.
	Delayed bool
	// AwaitsSend means that the call is approved, and waits for its first or its next attempt.
	AwaitsSend bool
	// Connected means that a request still waits for the outcome. Keyed means that it has a key.
	Connected, Keyed bool
	// Opened is when the ticket was submitted.
	Opened time.Time
	// Sent is when the call was sent. It is zero if the call has certainly not reached the upstream.
	Sent time.Time
	// Ended is when the ticket ended, or zero.
	Ended time.Time
	// Delivered means that a client has the outcome, or is receiving it.
	Delivered bool
	// Incomplete means that a client was just given an outcome that it may retry by itself, or was given the response when
	// it may have stopped listening.
	Incomplete bool
	// OtherWaiter means that the ticket's latest waiter is a request without this request's key.
	OtherWaiter bool
}

// Match is what a request gets. If several tickets qualify, the highest match counts.
type Match int

const (
	// NewCall opens a new ticket.
	NewCall Match = iota
	// Warn gives the request an earlier ticket only to tell its client that the call was made. The request does not
	// become the ticket's waiter.
	Warn
	// TakeOver gives the request an earlier ticket. The request that waited for that ticket gets an error.
	TakeOver
	// Join gives the request an earlier ticket that no other request waits for.
	Join
	// Replay gives the request the ticket of its key.
	Replay
)

// Decide returns what a request gets, and the index of its ticket in earlier. The index is -1 for [NewCall]. Of two
// tickets with the same match, the first counts.
func Decide(r Request, earlier []Earlier, now time.Time) (match Match, index int) {
	index = -1
	for i, e := range earlier {
		if v := decide(r, e, now); v > match {
			match, index = v, i
		}
	}
	return match, index
}

// decide is the table in docs/reference/repeats.md. The first case that fits decides.
func decide(r Request, e Earlier, now time.Time) Match {
	switch {
	case r.Denied && (!e.SameKey || e.State != approvals.Denied):
		return NewCall // its ticket records the denial
	case e.State.Final() && e.Sent.IsZero() && e.State != approvals.Denied:
		return NewCall // nothing was sent, so there is no outcome to protect
	case e.Retries && e.State == approvals.Failed && e.Status == http.StatusTooManyRequests && !e.InDoubt && !e.FoundEffective:
		return NewCall // the upstream has refused every attempt
	case e.SameKey && SendsAgain(r, e):
		return NewCall
	case e.SameKey:
		return Replay
	case r.Key == ChosenKey:
		return NewCall
	case e.State == approvals.Denied && e.Ended.Before(r.CoveredSince):
		return NewCall // nothing was sent, and the run started after the denial
	case e.Connected && !e.State.Open() && e.Opened.Before(r.CoveredSince):
		return NewCall // another request has the call from before the run, and the run covers this one
	case !e.Delayed:
		return decideUndelayed(r, e, now)
	case r.Async:
		return NewCall
	case e.Connected && e.Keyed && r.Key != NoKey:
		return NewCall // an SDK keeps its key for its own retries, so the program made two calls
	case e.State == approvals.Denied:
		return decideDenied(r, e, now)
	}
	return decideDelayed(r, e, now)
}

// decideUndelayed stops what may be the retry of a write. Identical writes that each get their response are separate calls.
func decideUndelayed(r Request, e Earlier, now time.Time) Match {
	switch {
	case r.Effect == Reads, e.State == approvals.Denied:
		return NewCall
	case e.State.Final() && !now.Before(e.Ended.Add(RetryPause)):
		return NewCall
	case e.State == approvals.OutcomeUnknown, e.Incomplete:
		return Warn
	case e.Delivered:
		return NewCall
	case e.Connected && r.Retry && r.Effect != Generates: // a load balancer may keep the connection of a client that has left
		return Warn
	case e.Connected:
		return NewCall
	case e.AwaitsSend:
		return Join
	}
	return Warn
}

// decideDelayed lets a request join a call that has not ended. It never gives a stored success, so it does not matter what
// has happened at the upstream since.
func decideDelayed(r Request, e Earlier, now time.Time) Match {
	mayBeSentAgain := e.Retries && !e.State.Final()
	switch sent := !e.Sent.IsZero() && !mayBeSentAgain; {
	case e.Delivered:
		return NewCall
	case sent && r.Effect == Reads && !e.Incomplete && !r.Tool:
		return NewCall // its response may be older than this request, and a second read does no harm
	case e.State.Final() && now.Before(e.Ended.Add(WriteWindow)):
		return Warn
	case e.State.Final():
		return NewCall
	case e.Incomplete: // its response has begun, and the ticket is about to end
		return Warn
	case e.Connected:
		return TakeOver
	}
	return Join
}

// decideDenied gives a denial to the client that has not seen it, and to that client's automatic retries.
func decideDenied(r Request, e Earlier, now time.Time) Match {
	switch {
	case e.Connected:
		return TakeOver
	case e.Delivered:
		return NewCall
	case r.Effect == Reads, r.Effect == Sets:
		return joinIf(now.Before(e.Ended.Add(RetrySpan)))
	}
	return joinIf(now.Before(e.Ended.Add(WriteWindow)))
}

// SendsAgain reports whether a retry with the key of an earlier ticket is a new call, because the upstream refused that
// one with an error that SDKs retry. An approval is for one call, so a delayed call is never sent again.
func SendsAgain(r Request, e Earlier) bool {
	if r.MayIgnoreKey && InvitesSecondWrite(r.Effect, e.Status) && !e.FoundIneffective {
		return false
	}
	return r.ForwardsKey && !e.Delayed && e.State == approvals.Failed && Retryable(e.Status) && !e.FoundEffective
}

// InvitesSecondWrite reports whether clients retry a response with this status, although its call may have added something.
func InvitesSecondWrite(effect Effect, status int) bool {
	asksForRetry := status == http.StatusServiceUnavailable
	mayHaveActed := status >= http.StatusInternalServerError || preset.GaveUp(status)
	return effect == Adds && mayHaveActed && !asksForRetry
}

// RestartsPause reports whether a request that gets an earlier ticket may be an automatic retry of the ticket's error. If
// so, [RetryPause] starts again before the same request is a new call.
func RestartsPause(v Match, e Earlier, now time.Time) bool {
	if v == Warn {
		return e.Delayed && now.Before(e.Ended.Add(RetrySpan-RetryPause))
	}
	return e.State == approvals.Denied
}

// Retryable reports whether SDKs retry a response with this status by themselves.
func Retryable(status int) bool {
	return status == http.StatusRequestTimeout || status == http.StatusConflict || status == http.StatusTooManyRequests ||
		status >= http.StatusInternalServerError
}

func joinIf(joins bool) Match {
	if joins {
		return Join
	}
	return NewCall
}
