package approvals

import "time"

// Shred records that a ticket's data is destroyed: the call, the response, callback bodies and what people were shown.
// The same transaction deletes the ticket's key. The events and their proofs remain valid. A pending callback is
// abandoned. reason must not be empty.
//
// It returns CodeConflict if the ticket is not final, if an operator must still resolve its call (they may need the
// data), or if it predates per-ticket keys. It returns CodeShredded if the ticket was already shredded.
func (t Ticket) Shred(actor Actor, reason string, now time.Time) (Transition, error) {
	if reason == "" {
		return Transition{}, refuse(CodeInvalid, "the reason is empty")
	}
	if err := checkChars("the reason", reason, MaxComment); err != nil {
		return Transition{}, err
	}
	switch {
	case !t.ShreddedAt.IsZero():
		return Transition{}, refuse(CodeShredded, "the ticket's data was already destroyed")
	case !t.State.Final():
		return Transition{}, refuse(CodeConflict, "the ticket has not ended: it is %s", t.State)
	case t.State == OutcomeUnknown, t.EndedInDoubt() && t.Finding == nil && !t.routineDoubt():
		return Transition{}, refuse(CodeConflict, "the call's outcome is unknown: resolve it first")
	case t.Call.Key.IsZero():
		return Transition{}, refuse(CodeConflict, "the ticket predates per-ticket keys, so its data cannot be shredded separately: "+
			"delete the whole ticket with countersign audit retain")
	}
	c := t.change(actor, now)
	c.record(EventShredded, t.State, Data{Reason: reason})
	c.updateCard()
	return c.done(), nil
}

// routineDoubt reports whether a doubt about the call needs no operator: its caller has a response, no person approved it,
// and it reserves no unique value. Agents cause such doubts all day.
func (t Ticket) routineDoubt() bool {
	return t.Result != nil && len(t.Plan.Stages) == 0 && len(t.Plan.Unique) == 0
}

func (t Ticket) applyShredded(e Event) Ticket {
	uncounted, finding, callback := t.Uncounted, t.Finding, t.Callback
	t = t.Folded()
	t.ShreddedAt, t.Uncounted, t.Finding, t.Callback = e.At, uncounted, finding, callback
	if t.CallbackState == CallbackPending {
		t.CallbackState = CallbackExhausted
	}
	return t
}
