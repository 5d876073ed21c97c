package story

import (
	"countersign/approvals"
)

// Found says what became of a call. It follows the finder's name.
func Found(f approvals.Finding) string {
	if f.TookEffect() {
		return "found that the call took effect"
	}
	return "found that the call had no effect"
}

// Resolution is [Found] for an operator who has resolved an unknown outcome to a state.
func Resolution(state approvals.State) string { return Found(approvals.Finding{Outcome: state}) }

// FoundEffective reports whether a call has failed, and a finding says that it took effect. Screens lead with the finding.
func FoundEffective(t approvals.Ticket) bool {
	return t.State == approvals.Failed && t.Finding != nil && t.Finding.TookEffect()
}

// Finder says who made a finding, without a person's name.
func Finder(f approvals.Finding) string {
	if f.By.Kind == approvals.ActorWorker {
		return f.By.Name
	}
	return "an operator"
}

// Resolved reports whether an operator recorded the outcome of a ticket, after it was unknown.
func Resolved(t approvals.Ticket) bool {
	return t.Ending != nil && t.Done() && EndOf(t).Resolved
}

// Contradicted reports whether the ticket's finding is a late response, which has shown that an operator was wrong.
func Contradicted(t approvals.Ticket) bool {
	return t.Finding != nil && t.Finding.By.Kind == approvals.ActorWorker
}

// Overruled reports whether a finding says the opposite of the ticket's state and response.
func Overruled(t approvals.Ticket) bool {
	found := FinalEffect(t)
	t.Finding = nil
	stated := FinalEffect(t)
	return stated != EffectUnknown && stated != found
}

// Reversed reports whether the ticket's finding has turned a yes into a no, or a no into a yes.
func Reversed(t approvals.Ticket) bool { return Findings(t) > 1 || Overruled(t) }

// Findings counts the service events with a finding on a ticket. A finding need not raise the ticket's version, so only
// both numbers show that a ticket is unchanged.
func Findings(t approvals.Ticket) int {
	if t.Finding == nil {
		return 0
	}
	return t.Finding.Earlier + 1
}

// Settled says how a ticket with a finding ended. The finding replaces the advice to check the upstream.
func Settled(t approvals.Ticket) string {
	cause := t.Finding.Reason
	if p := t.ShownProblem(); p != nil && !Resolved(t) {
		cause = p.WithoutDoubt()
	}
	return cause + "; " + Finder(*t.Finding) + " has since " + Found(*t.Finding)
}
