package repeat

import (
	"time"

	"countersign/approvals"
)

// A client may retry a write that passed without a card, and no approver would see the second call. So such a write starts
// tied to its request: only that request may send it. The tie ends in one of two ways:
//
//   - The call becomes delayed, so that a retry joins its ticket, or its client has got the 202 with that ticket. Any worker may
//     then send it.
//   - The request ends before that, or its process dies. The call is withdrawn, so that the retry is the only call.

// QueuedAfter is the age from which a retry notices an identical call that has not started.
const QueuedAfter = 250 * time.Millisecond

// RequestEnded is the reason for which a call with a broken tie is withdrawn.
const RequestEnded = "its request ended before the call was sent, and a retry could not have found this ticket"

// Tie says who may send a call.
type Tie int

const (
	// Untied means that any worker may send the call.
	Untied Tie = iota
	// Tied means that only its request may.
	Tied
	// Broken means that its request has ended, and no retry can find the call.
	Broken
)

// LacksCard reports whether a ticket's call has passed without a decision of its own, and has not ended.
func LacksCard(t approvals.Ticket) bool {
	passed := t.State == approvals.Approved || t.State == approvals.Executing
	return passed && len(t.Decisions) == 0 && t.Plan.Run == nil
}

// MayBeTied reports whether a ticket's call can be tied to its request. Under on_repeat, no call is sent without a request
// anyway, except for a further attempt at an idempotent upstream without retry_on.
func MayBeTied(t approvals.Ticket) bool {
	alwaysAwaitsRequest := t.SentOnRepeat() && (t.Plan.HasRetryOn() || !t.Plan.Idempotent)
	return LacksCard(t) && !alwaysAwaitsRequest && t.NotBefore.IsZero() && EffectOf(t.Call) != Reads
}

// DelaysAtOnce reports whether a reason to wait makes a call delayed while its client is still there. A turn in a queue does
// not, because identical writes that a program makes in parallel are separate calls.
func DelaysAtOnce(reason approvals.Delay) bool {
	switch reason { //nolint:exhaustive // the others are outages, halts and retries
	case "", approvals.DelayOrder, approvals.DelayRate, approvals.DelayConcurrency, approvals.DelayCaller, approvals.DelayMemory:
		return false
	}
	return true
}
