package account

import (
	"countersign/approvals"
	"countersign/internal/problemtext"
)

// Found says what became of a call. It follows the finder's name.
func Found(f approvals.Finding) string {
	if f.TookEffect() {
		return "found that the call took effect"
	}
	return "found that the call had no effect"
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

// Contradicted reports whether a late response has shown that an operator's resolution was wrong. The ticket's finding is
// then that of the response.
func Contradicted(t approvals.Ticket) bool { return t.Finding != nil && Resolved(t) }

// Settled says how a ticket with a finding ended. The finding replaces the advice to check the upstream.
func Settled(t approvals.Ticket) string {
	cause := t.Finding.Reason
	if p := t.ShownProblem(); p != nil && !Contradicted(t) {
		cause = problemtext.Read(p.Detail).WithoutDoubt()
	}
	return cause + "; " + Finder(*t.Finding) + " has since " + Found(*t.Finding)
}
