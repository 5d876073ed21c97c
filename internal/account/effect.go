package account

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
func EffectOf(t approvals.Ticket, setBack time.Time) Effect {
	inFlight := t.State == approvals.Executing && !t.AwaitsRetry()
	endedInDoubt := t.State == approvals.OutcomeUnknown || t.EndedInDoubt()
	switch {
	case t.Finding != nil && !t.Finding.TookEffect():
		return NoEffect
	case t.Finding != nil, t.State == approvals.Succeeded:
		return TookEffect
	case endedInDoubt, inFlight, t.AttemptInDoubt(), t.MayHaveBeenMade(setBack) && !t.Done():
		return EffectUnknown
	}
	return NoEffect
}
