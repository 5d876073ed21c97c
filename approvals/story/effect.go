package story

import (
	"time"

	"countersign/approvals"
	"countersign/approvals/outcome"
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

// noRestore is the setBack of a reader that needs only the ticket's own record. That is enough for a final ticket, whose
// problem says whether a restore concerns it. The verifier needs no more either, because its twins in SQL do the same.
var noRestore time.Time

// FinalEffect is the field took_effect, and what a screen asks of a ticket that has ended. It is "" until then, because a
// program submits again after a no.
func FinalEffect(t approvals.Ticket) Effect {
	if !t.Done() {
		return ""
	}
	return EffectOf(t, noRestore)
}

// Succeeded reports whether a ticket has succeeded, and no finding has disproved that.
func Succeeded(t approvals.Ticket) bool {
	return t.State == approvals.Succeeded && FinalEffect(t) == TookEffect
}

// AwaitsFinding reports whether a ticket has ended, and an operator must still find out whether its call took effect.
func AwaitsFinding(t approvals.Ticket) bool { return FinalEffect(t) == EffectUnknown }

// RecordedSend is the released field send_state, as the ticket's events have it.
func RecordedSend(t approvals.Ticket) approvals.SendState { return t.SendState(noRestore) }

// RecordedDoubt is the released field may_have_been_made, as the ticket's events have it. A finding does not change it.
func RecordedDoubt(t approvals.Ticket) bool { return t.InDoubt(noRestore) }

// Code returns one of the codes in package outcome, or "" if the ticket has no problem.
func Code(t approvals.Ticket) string {
	if t.Problem == nil {
		return ""
	}
	return t.Problem.Code
}

// SentAt returns when the last attempt began. It is zero if the call never left, or if a restore lost that record.
func SentAt(t approvals.Ticket) time.Time {
	if RecordedSend(t) == approvals.SendStateNotSent {
		return time.Time{}
	}
	return t.ExecutionStartedAt
}

// StoppedAsDuplicate reports whether a ticket has ended because another one reserves its unique value.
func StoppedAsDuplicate(t approvals.Ticket) bool {
	return Code(t) == outcome.DuplicateCall
}
