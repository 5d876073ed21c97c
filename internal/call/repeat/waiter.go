package repeat

import (
	"errors"
	"time"

	"countersign/approvals"
)

const (
	// Lease is how long a request counts as connected after its process last said so.
	Lease = 10 * time.Second
	// RenewEvery is how often a process renews the leases of its waiting requests, and learns which were taken over.
	RenewEvery = time.Second
)

// ErrMayNotJoin means that a request repeats an earlier one, but its credential may not read results. Nothing was
// opened, because that would send the call twice.
var ErrMayNotJoin = errors.New("the request repeats an earlier one, and may not read its result")

// Waiter is a request that waits for the outcome of a ticket. A ticket has one waiter at a time, and only that waiter
// may be given a success. That is why one call is never two successes.
type Waiter struct {
	TicketID  string
	RequestID string
	// Name is what the ticket knows its waiter by. Requests with the same key share it, because they are one call. It is
	// empty for a request that only gets a caveat, and does not become the waiter.
	Name string
	// Caveat says why this waiter must not be given the stored response as a success.
	Caveat Caveat
}

// Caveat is a reason to tell a client that its call was made before, instead of reporting a success.
type Caveat int

const (
	// NoCaveat means that the outcome is the waiter's own.
	NoCaveat Caveat = iota
	// MayBeRetry means that the request may be the retry of a write that was not delayed.
	MayBeRetry
	// EndedEarlier means that a delayed call ended before the request arrived.
	EndedEarlier
	// OtherKey means that a request without this request's key has got the outcome.
	OtherKey
)

// Waits reports whether the request is its ticket's waiter.
func (w Waiter) Waits() bool { return w.Name != "" }

// CaveatOf returns the caveat for a request that got an earlier ticket.
func CaveatOf(v Match, e Earlier) Caveat {
	maySucceed := e.State == approvals.Succeeded || e.State == approvals.Executing
	switch {
	case v == Warn && e.Delayed:
		return EndedEarlier
	case v == Warn:
		return MayBeRetry
	case v == Replay && maySucceed && e.OtherWaiter && (e.Delivered || e.Incomplete):
		return OtherKey
	}
	return NoCaveat
}

// Departure says how a waiter's request ended.
type Departure int

const (
	// Left means that the client got no outcome, or only a part of the response.
	Left Departure = iota
	// ToldToRepeat means that the client is told that the call is still waiting.
	ToldToRepeat
	// Served means that the client got the outcome of a call that was not delayed.
	Served
)
