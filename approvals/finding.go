package approvals

import "time"

// Finding is what an operator found at the upstream, about a call that ended in doubt. If By is a worker, it is a late
// response that contradicts an operator's resolution. A finding changes neither the ticket's state nor its result, because
// the caller may have acted on them.
type Finding struct {
	// Outcome is Succeeded if the call took effect, and Failed if it did not.
	Outcome State `json:"outcome"`
	// Reason says how the operator knows.
	Reason string    `json:"reason"`
	By     Actor     `json:"by"`
	At     time.Time `json:"at"`
}

// TookEffect reports whether the operator found that the call took effect.
func (f Finding) TookEffect() bool { return f.Outcome == Succeeded }

// EndedInDoubt reports whether the ticket has ended without success in a state that will not change, although its call may
// have taken effect. An unknown outcome is not such a state, and neither is one that an operator has resolved.
func (t Ticket) EndedInDoubt() bool {
	resolved := t.Problem != nil && t.Problem.Code == resolvedAsFailed
	return t.Done() && t.State != OutcomeUnknown && !resolved && t.InDoubt(time.Time{})
}

// RecordFinding is [Ticket.Resolve] for a ticket that [Ticket.EndedInDoubt]. It returns CodeConflict for any other ticket,
// and for one that has a finding.
func (t Ticket) RecordFinding(actor Actor, tookEffect bool, reason string, now time.Time) (Transition, error) {
	if err := checkResolution(reason); err != nil {
		return Transition{}, err
	}
	switch {
	case t.Finding != nil:
		return Transition{}, refuse(CodeConflict, "%s has already recorded what became of this call", t.Finding.By.Name)
	case !t.EndedInDoubt():
		return Transition{}, refuse(CodeConflict, "the outcome is not in doubt: the ticket is %s", t.State)
	}
	f := Finding{Outcome: Failed, Reason: reason, By: actor, At: dbTime(now)}
	if tookEffect {
		f.Outcome = Succeeded
	}
	return Transition{Ticket: t, Finding: &f, Effects: []Effect{UpdateCard{TicketID: t.ID}}}, nil
}

// checkResolution checks an operator's statement of how they know an outcome.
func checkResolution(reason string) error {
	if reason == "" {
		return refuse(CodeInvalid, "the reason is empty")
	}
	return checkChars("the reason", reason, MaxComment)
}
