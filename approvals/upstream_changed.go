package approvals

import (
	"time"

	"countersign/approvals/outcome"
)

// EndStranded ends a waiting ticket whose call cannot be sent because its upstream's configuration has changed. An open
// ticket is cancelled and an approved one fails, both with the problem binding_violation. It returns CodeConflict if
// the ticket is not waiting, or if a worker has claimed it and will make the same check.
func (t Ticket) EndStranded(now time.Time) (Transition, error) {
	const reason = "the upstream's configuration changed after this call was submitted; nothing was sent; submit the call again"
	return t.endWaiting(outcome.BindingViolation, reason, now)
}

// endWaiting cancels an open ticket, or fails an approved one that no worker has claimed.
func (t Ticket) endWaiting(cause outcome.Cause, reason string, now time.Time) (Transition, error) {
	switch {
	case t.State == Approved && t.Worker == "":
		return t.failUnsent(timer, cause, reason, now), nil
	case !t.State.Open():
		return Transition{}, refuse(CodeConflict, "the ticket is not waiting: it is %s", t.State)
	}
	c := t.change(timer, now)
	c.cancelUnsent(cause, reason)
	return c.done(), nil
}

// cancelUnsent cancels an open ticket for a reason of the service's own.
func (c *change) cancelUnsent(cause outcome.Cause, reason string) {
	c.record(EventCancelled, Cancelled, Data{Reason: reason, Problem: NewProblem(cause, reason)})
	c.updateCard()
}
