package approvals

import (
	"cmp"
	"slices"
	"strings"
	"time"

	"countersign/approvals/outcome"
)

// This file says with which idempotency key a call is sent, and when a success may be the upstream's replay for that key.

// DefaultKeyHeader carries a call's idempotency key, unless its upstream names another header.
const DefaultKeyHeader = "Idempotency-Key"

// IsKeyHeader reports whether a header carries an idempotency key. named is the header that the upstream names, or "".
func IsKeyHeader(name, named string) bool {
	lower := strings.ToLower(name)
	wellKnown := strings.HasSuffix(lower, "idempotency-key") || lower == "paypal-request-id"
	return wellKnown || strings.EqualFold(name, named)
}

// Keys returns all idempotency keys in the call's headers. named is as for [IsKeyHeader].
func (c Call) Keys(named string) (keys []string) {
	for _, h := range c.Headers {
		if IsKeyHeader(h.Name, named) {
			keys = append(keys, strings.Trim(h.Value, `"`))
		}
	}
	return keys
}

// OwnKey returns the header in which the call has a key for its upstream. named is as for [IsKeyHeader].
func (c Call) OwnKey(named string) (_ Header, found bool) {
	for _, h := range c.Headers {
		if h.Value != "" && strings.EqualFold(h.Name, cmp.Or(named, DefaultKeyHeader)) {
			return h, true
		}
	}
	return Header{}, false
}

// DerivedKey is an idempotency key that follows from a call's unique values. If a restore loses the ticket, the same call
// gets the same key again, so the upstream does not act twice.
type DerivedKey struct {
	Value string `json:"value"`
	// Number counts the earlier tickets that were sent with the same values.
	Number int `json:"number"`
	// AfterRestore means that a restore may have lost a ticket with this key.
	AfterRestore bool `json:"after_restore,omitempty"`
}

// LostKeysLast is how long after a restore an upstream is assumed to replay the calls of lost tickets. Nothing tells which
// keys those had, so every derived key of that time may be one.
const LostKeysLast = 24 * time.Hour

const derivedKeyPrefix = "unq_"

// DerivedKeyValue renders 16 bytes as a derived key. It is as long as a ticket id, so it fits wherever that did.
func DerivedKeyValue(digest [16]byte) string {
	return derivedKeyPrefix + idEncoding.EncodeToString(digest[:])
}

// IsDerivedKey reports whether a text has the form of a derived key.
func IsDerivedKey(text string) bool {
	body, found := strings.CutPrefix(text, derivedKeyPrefix)
	return found && ValidTicketID(ticketPrefix+body)
}

// WithKey adds what the store knows about the upstream's key to the plan; see [Plan.DerivedKey] and [Plan.TookKey]. A
// plan without unique values gets no derived key, because its ticket would not count toward the next one.
func (a Accepted) WithKey(derived *DerivedKey, tookKey bool) Accepted {
	a.plan.TookKey = tookKey
	if len(a.plan.Unique) > 0 {
		a.plan.DerivedKey = derived
	}
	return a
}

// DefaultKey returns the idempotency key of every attempt, unless the call has its own.
func (t Ticket) DefaultKey() string {
	if t.Plan.DerivedKey != nil {
		return t.Plan.DerivedKey.Value
	}
	return t.ID
}

// ReplayMark is what a response says about being a replay.
type ReplayMark int

// The values of the header Idempotent-Replayed.
const (
	Unmarked ReplayMark = iota
	MarkedReplay
	MarkedFresh
)

// DoubtReplay makes the success of a write's current attempt inconclusive, if the upstream may only have repeated its
// response to a call that the ticket does not record. That call may have bounced, or may count on another ticket.
// setBack is as for [Ticket.MayHaveBeenMade].
func (t Ticket) DoubtReplay(o Outcome, mark ReplayMark, setBack time.Time) Outcome {
	why := t.whyReplay(mark, setBack)
	if !o.Success || why == "" {
		return o
	}
	o.Success, o.Inconclusive = false, true
	o.Problem = NewProblem(outcome.DespiteStatus, outcome.Answered(o.Result.Status)+outcome.But+why)
	return o
}

// whyReplay says why the response to the current attempt may be a replay, or returns "".
func (t Ticket) whyReplay(mark ReplayMark, setBack time.Time) string {
	const mayRepeat = "it may only have repeated its response to a call that the restore of the database has lost"
	derived := t.Plan.DerivedKey
	switch {
	case mark == MarkedFresh:
		return ""
	case mark == MarkedReplay && !t.Plan.TookKey && !t.ReachedUpstreamBefore():
		return "it only repeated its response to an earlier call with the same idempotency key"
	case derived != nil && derived.AfterRestore:
		return mayRepeat
	case derived == nil && t.Call.Method != "POST":
		return ""
	case t.MayHaveBeenMade(setBack):
		return mayRepeat
	}
	return ""
}

// ReachedUpstreamBefore reports whether the upstream may have acted on an attempt before the current one.
func (t Ticket) ReachedUpstreamBefore() bool {
	all := t.attempts()
	earlier := all[:len(all)-1]
	return earlier.Unanswered() || slices.ContainsFunc(earlier, func(a Attempt) bool { return isServerError(a.Status()) })
}
