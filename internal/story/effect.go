package story

import (
	"time"

	"countersign/approvals"
)

// Effect says whether a call took effect.
type Effect string

// The effects of a call.
const (
	TookEffect    Effect = "yes"
	NoEffect      Effect = "no"
	EffectUnknown Effect = "unknown"
)

// EffectOf says whether a ticket's call has taken effect so far. A finding overrules the state. setBack is as for [Of].
// A run that has ended took effect if its command was started. Its calls have their own tickets.
func EffectOf(t approvals.Ticket, setBack time.Time) Effect {
	inFlight := t.State == approvals.Executing && !t.AwaitsRetry()
	endedInDoubt := t.State == approvals.OutcomeUnknown || t.EndedInDoubt()
	commandRan := t.Plan.Run != nil && t.Done() && t.SendState(setBack) == approvals.SendStateSent
	switch {
	case t.Finding != nil && !t.Finding.TookEffect():
		return NoEffect
	case t.Finding != nil, t.State == approvals.Succeeded:
		return TookEffect
	case endedInDoubt, inFlight, t.AttemptInDoubt(), t.MayHaveBeenMade(setBack) && !t.Done():
		return EffectUnknown
	case commandRan && !Resolved(t):
		return TookEffect
	}
	return NoEffect
}

// FinalEffect is the field took_effect. It is "" until the ticket has ended, because a program submits again after a no.
func FinalEffect(t approvals.Ticket) Effect {
	if !t.Done() {
		return ""
	}
	return EffectOf(t, time.Time{})
}

// Succeeded reports whether a ticket has succeeded, and no finding has disproved that.
func Succeeded(t approvals.Ticket) bool {
	return t.State == approvals.Succeeded && EffectOf(t, time.Time{}) == TookEffect
}

// AwaitsFinding reports whether a ticket has ended, and an operator must still find out whether its call took effect.
func AwaitsFinding(t approvals.Ticket) bool {
	return t.Done() && EffectOf(t, time.Time{}) == EffectUnknown
}

// SentAt returns when the last attempt began. It is zero if the call never left, or if a restore lost that record.
func SentAt(t approvals.Ticket) time.Time {
	if t.SendState(time.Time{}) == approvals.SendStateNotSent {
		return time.Time{}
	}
	return t.ExecutionStartedAt
}

// StoppedAsDuplicate reports whether a ticket has ended because another one reserves its unique value.
func StoppedAsDuplicate(t approvals.Ticket) bool {
	return t.Problem != nil && t.Problem.Code == string(approvals.CodeDuplicate)
}
