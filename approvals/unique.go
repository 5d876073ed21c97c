package approvals

import (
	"slices"
	"time"

	"countersign/approvals/outcome"
)

// Unique is a value that a call must not share with another ticket. The store enforces that.
type Unique struct {
	// Kind names what the value identifies, such as "payout".
	Kind string `json:"kind"`
	// For is how long the ticket keeps the value after its call took effect.
	For time.Duration `json:"for"`
	// Hash covers the kind and the value. It has no key, so it is zero on a ticket.
	Hash [32]byte `json:"-"`
	// Spellings finds the calls that spell the value differently. It can be nil, and it is nil on a ticket.
	Spellings *Spellings `json:"-"`
	// Unreadable says why the call has no such value, or is "". No ticket is opened for that call, unless it is denied
	// or Ask is set.
	Unreadable string `json:"-"`
	// Ask makes an equal or unreadable value a possible copy, instead of refusing the call. It is false on a ticket.
	Ask bool `json:"-"`
}

// Spellings has the hashes of a value's normal forms. Two calls are equal, or similar, if they share a hash in that list.
type Spellings struct{ Equal, Similar [][32]byte }

// checkUnique refuses a call whose unique values cannot be read.
func (p Plan) checkUnique() error {
	for _, u := range p.Unique {
		if u.Unreadable != "" && !u.Ask && p.Action != ActionDeny {
			return refuse(CodeInvalid, "%s", u.Unreadable)
		}
	}
	return nil
}

// storedUnique returns what a ticket records of its plan's unique values.
func (p Plan) storedUnique() (out []Unique) {
	for _, u := range p.Unique {
		if stored := (Unique{Kind: u.Kind, For: u.For}); p.Action != ActionDeny && !slices.Contains(out, stored) {
			out = append(out, stored)
		}
	}
	return out
}

// keepsValues reports whether a failed attempt leaves a ticket in doubt because it has unique values. A failure inside a 2xx
// does not prove that nothing happened: a tool may have timed out at its bank. Only a known rate limit does.
func (t Ticket) keepsValues(a Attempt) bool {
	return len(t.Plan.Unique) > 0 && t.isWrite() && a.Status()/100 == 2 && !a.Throttled
}

// StopDuplicate ends a ticket instead of its next attempt, because another ticket reserves one of its unique values. why
// says so. It returns that transition with CodeDuplicate, or CodeConflict if the ticket can have no attempt.
func (t Ticket) StopDuplicate(actor Actor, why string, now time.Time) (Transition, error) {
	refusal := refuse(CodeDuplicate, "%s", why)
	switch {
	case !t.mayAttempt():
		return Transition{}, refuse(CodeConflict, "nothing to execute: the ticket is %s", t.State)
	case t.State == Executing:
		return t.stopRetries(actor, outcome.DuplicateCall, "the call is not retried because "+why, now), refusal
	}
	return t.failUnsent(actor, outcome.DuplicateCall, why+"; nothing was sent", now), refusal
}
