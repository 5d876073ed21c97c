package repeat

import (
	"time"

	"countersign/approvals"
)

// Under late_approval: send, a repeat gets a stored result, so the gate must guess whether that result is still true. The
// guess errs both ways, and more cases cannot fix that. Add none: on_repeat needs no guess.

const (
	// StateWindow is how long the response of a call that reads or sets state counts as current.
	StateWindow = 10 * time.Minute
	// UnknownWindow is the least time for which a delayed call with an unknown outcome is not sent again.
	UnknownWindow = time.Hour
)

// guess decides the repeat of a delayed call under send.
func guess(r Request, e Earlier, now time.Time) Match {
	switch {
	case e.State == approvals.OutcomeUnknown:
		return joinIf(now.Before(e.Ended.Add(UnknownWindow)) || (!e.Delivered && now.Before(e.Ended.Add(WriteWindow))))
	case r.Effect != Adds && e.Overwritten:
		return NewCall
	case e.Connected:
		return TakeOver
	case e.Delivered:
		return NewCall
	case !e.State.Final():
		return Join
	case r.Effect != Adds:
		return joinIf(now.Before(e.Sent.Add(StateWindow)))
	case !now.Before(e.Ended.Add(WriteWindow)):
		return NewCall
	case e.Overwritten && (r.MaySkipCard || e.Buried):
		return Warn // the write may have been for another object, and no card would say that this is a second call
	}
	return joinIf(!e.Overwritten)
}
