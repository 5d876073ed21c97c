package approvals

import (
	"cmp"
	"slices"
	"strings"
	"time"

	"countersign/approvals/outcome"
)

// Finding is what an operator found at the upstream, about a call that has ended. If By is a worker, it is a late response
// that contradicts an operator. A finding changes neither the ticket's state nor its result, because the caller may have
// acted on them. The newest finding counts.
type Finding struct {
	// Outcome is Succeeded if the call took effect, and Failed if it did not.
	Outcome State `json:"outcome"`
	// Reason says how the operator knows.
	Reason string    `json:"reason"`
	By     Actor     `json:"by"`
	At     time.Time `json:"at"`
	// Earlier counts the ticket's findings before this one. The store sets it.
	Earlier int `json:"earlier,omitempty"`
	// HasCallback means that the latest ticket.checked has this outcome. The store sets it.
	HasCallback bool `json:"has_callback,omitempty"`
}

// TookEffect reports whether the operator found that the call took effect.
func (f Finding) TookEffect() bool { return f.Outcome == Succeeded }

// EndedInDoubt reports whether the ticket has ended without success in a state that will not change, although its call may
// have taken effect. An unknown outcome is not such a state, and neither is one that an operator has resolved.
func (t Ticket) EndedInDoubt() bool {
	resolved := t.Problem != nil && t.Problem.Code == outcome.ResolvedAsFailed
	return t.Done() && t.State != OutcomeUnknown && !resolved && t.InDoubt(time.Time{}) // its problem records any restore
}

// RecordFinding is [Ticket.Resolve] for a ticket that [Ticket.EndedInDoubt]. It returns CodeConflict for any other ticket,
// and for one that has a finding.
func (t Ticket) RecordFinding(actor Actor, tookEffect bool, reason string, now time.Time) (Transition, error) {
	if err := checkResolution(reason); err != nil {
		return Transition{}, err
	}
	const confirm = "; to correct the record, use --correct, correct: true, or the ticket's page"
	switch {
	case t.Finding != nil:
		return Transition{}, refuse(CodeConflict, "%s has already recorded what became of this call"+confirm, t.Finding.By.Name)
	case !t.EndedInDoubt() && t.TakesFinding():
		return Transition{}, refuse(CodeConflict, "the outcome is not unknown: the ticket is %s"+confirm, t.State)
	case !t.EndedInDoubt():
		return Transition{}, refuse(CodeConflict, "the outcome is not unknown: the ticket is %s", t.State)
	}
	return t.Correct(actor, tookEffect, reason, now)
}

// TakesFinding reports whether the ticket has ended in a state that will not change, and its call was or may have been sent.
func (t Ticket) TakesFinding() bool {
	return t.Done() && t.State != OutcomeUnknown && t.SendState(time.Time{}) != SendStateNotSent
}

// Correct records a finding on a ticket that [Ticket.TakesFinding], whatever its record says so far. It returns
// CodeConflict for any other ticket. It changes nothing if the [Ticket.NewestFinding] has the same outcome.
func (t Ticket) Correct(actor Actor, tookEffect bool, reason string, now time.Time) (Transition, error) {
	if err := checkResolution(reason); err != nil {
		return Transition{}, err
	}
	if !t.TakesFinding() {
		return Transition{}, refuse(CodeConflict, "only a call that was sent and has ended can have a finding: the ticket is %s", t.State)
	}
	if newest := t.NewestFinding(); newest != nil && newest.TookEffect() == tookEffect {
		return Transition{}, nil
	}
	f := Finding{Outcome: Failed, Reason: reason, By: actor, At: dbTime(now)}
	if tookEffect {
		f.Outcome = Succeeded
	}
	return Transition{Ticket: t, Finding: &f, Effects: []Effect{UpdateCard{TicketID: t.ID}}}, nil
}

// NewestFinding returns the finding that counts, or nil. An operator's resolution of an unknown outcome is one too.
func (t Ticket) NewestFinding() *Finding {
	end := t.Ending
	resolved := end != nil && end.By.Kind == ActorPerson && !end.Late && (t.State == Succeeded || t.State == Failed)
	if t.Finding == nil && resolved {
		return &Finding{Outcome: t.State, Reason: end.Reason, By: end.By, At: end.At}
	}
	return t.Finding
}

// WithFindingCallback adds the event ticket.checked to the result of a finding on t, and its callback if t has one. If the
// finding was a repeat without new values, it adds the event only if that finding has had none. A shredded ticket
// has no key to store a callback with.
func (tr Transition) WithFindingCallback(t Ticket, actor Actor, now time.Time) Transition {
	newest := cmp.Or(tr.Finding, t.Finding)
	if !tr.Empty() { // it has new values
		t, newest = tr.Ticket, cmp.Or(newest, t.NewestFinding())
	}
	undeliverable := t.Callback != nil && !t.ShreddedAt.IsZero()
	if newest == nil || undeliverable || (newest.HasCallback && tr.Empty()) {
		return tr
	}
	f := *newest
	f.HasCallback = true
	if tr.Finding != nil || t.Finding != nil { // otherwise the ticket's resolution is the newest finding
		t.Finding = &f
	}
	c := t.change(actor, now)
	c.events = slices.Clone(tr.Events)
	c.record(EventChecked, t.State, Data{Outcome: f.Outcome, Reason: f.Reason})
	c.updateCard()
	out := c.done()
	out.Finding = tr.Finding
	return out
}

// checkResolution checks an operator's statement of how they know an outcome.
func checkResolution(reason string) error {
	if strings.TrimSpace(reason) == "" {
		return refuse(CodeInvalid, "the reason is empty")
	}
	return checkChars("the reason", reason, MaxComment)
}
