// Package repeat decides whether a request repeats an earlier one, and what it gets if so. Every function is pure.
//
// decide.go has what holds under both values of late_approval: one call is never two successes, and a call that the gate
// did not delay behaves as it would without the gate. on_repeat.go has the rule for a delayed call under on_repeat. The
// files guess*.go have all that send must guess instead.
package repeat

import (
	"net/http"
	"time"

	"countersign/approvals"
)

const (
	// WriteWindow is how long the outcome of a write waits for its client.
	WriteWindow = 24 * time.Hour
	// RetryPause is the longest pause between a client's automatic retries. npm pauses for 60 s, and restic for up to 90 s.
	RetryPause = 2 * time.Minute
	// RetrySpan is how long those retries go on. restic gives up after 15 minutes.
	RetrySpan = 20 * time.Minute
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
	// Sets is a write that sets state, which a later write can undo.
	Sets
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
	// OnRepeat means that late_approval is on_repeat for the request.
	OnRepeat bool
	// Denied means that the current rules deny the request.
	Denied bool
	// MayRead means that the request's credential may read results, which a join requires.
	MayRead bool
	// ForwardsKey means that the upstream gets the request's own Idempotency-Key, as it would without the gate.
	ForwardsKey bool
	// MaySkipCard means that a rule, a budget, a grant or a run may let a new call pass, so that no approver sees its history.
	MaySkipCard bool
	// Hints may be nil. It is a pointer because Request is released as a comparable type.
	Hints *Hints
}

// Hints are what the gate knows about a request beyond its identity.
type Hints struct {
	// OtherDigests also identify the request; see [Identity.Aliases].
	OtherDigests [][32]byte
	// ToolReads is set for a call of an MCP server's tool. It reports whether the tool with this path only reads.
	ToolReads func(path string) bool
	// CallReads reports whether an HTTP call, with its headers and body, is known to change nothing. It may be nil.
	CallReads func(approvals.Call) bool
}

// hints returns the request's hints, or their zero value.
func (r Request) hints() Hints {
	if r.Hints == nil {
		return Hints{}
	}
	return *r.Hints
}

// OtherDigests returns the digests besides Digest that identify a request.
func OtherDigests(r Request) [][32]byte {
	if r.FormerDigest == [32]byte{} {
		return r.hints().OtherDigests
	}
	return append([][32]byte{r.FormerDigest}, r.hints().OtherDigests...)
}

// Earlier is a ticket that the same caller opened for the same request.
type Earlier struct {
	State approvals.State
	// Status is that of the upstream's response, or zero.
	Status int
	// Retries means that the ticket has retry_on. InDoubt is [approvals.Ticket.InDoubt].
	Retries, InDoubt bool
	// FoundEffective means that a finding says that the call took effect, whatever its status was.
	FoundEffective bool
	// SameKey means that the request's key opened or joined the ticket.
	SameKey bool
	// Delayed means that the call needed people's approval, or has waited for an outage, a halt or a retry. So is one that
	// waited for its turn until its client left, or was told to wait.
	Delayed bool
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
	// Incomplete means that a client was just given an error instead of the upstream's response, or was given the
	// response when it may have stopped listening.
	Incomplete bool
	// OtherWaiter means that the ticket's latest waiter is a request without this request's key.
	OtherWaiter bool
	// Overwritten means that a later write may have undone this call; see [Request.UndoneBy]. Only send uses it, and Buried.
	Overwritten bool
	// Buried means that so many calls to its path have followed that a new card might not name this one.
	Buried bool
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
	ended, unknown := e.State.Final(), e.State == approvals.OutcomeUnknown
	switch {
	case r.Denied && (!e.SameKey || e.State != approvals.Denied):
		return NewCall // its ticket records the denial
	case ended && e.Sent.IsZero() && e.State != approvals.Denied:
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
		return joinIf(r.Effect != Reads && (unknown || e.Incomplete) && now.Before(e.Ended.Add(RetryPause)))
	case e.Connected && e.Keyed && r.Key != NoKey:
		return NewCall // an SDK keeps its key for its own retries, so the program made two calls
	case e.State == approvals.Denied:
		return decideDenied(r, e, now)
	case r.OnRepeat:
		return decideOnRepeat(r, e, now)
	}
	return guess(r, e, now)
}

// decideDenied gives a denial to the client that has not seen it, and to that client's automatic retries.
func decideDenied(r Request, e Earlier, now time.Time) Match {
	switch {
	case e.Connected:
		return TakeOver
	case e.Delivered:
		return NewCall
	case r.Effect != Adds:
		return joinIf(now.Before(e.Ended.Add(RetrySpan)))
	}
	return joinIf(now.Before(e.Ended.Add(WriteWindow)))
}

// SendsAgain reports whether a retry with the key of an earlier ticket is a new call, because the upstream refused that
// one with an error that SDKs retry. An approval is for one call, so a delayed call is never sent again.
func SendsAgain(r Request, e Earlier) bool {
	return r.ForwardsKey && !e.Delayed && e.State == approvals.Failed && Retryable(e.Status) && !e.FoundEffective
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
