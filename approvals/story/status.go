package story

import (
	"time"

	"countersign/approvals"
)

// words has the states whose word differs from their name.
var words = map[approvals.State]string{
	approvals.Pending:        "approval needed",
	approvals.NeedsInfo:      "question open",
	approvals.Executing:      "sending",
	approvals.OutcomeUnknown: "outcome unknown",
}

// Word returns what every screen calls a state. JSON, CSV and filters use its name.
func Word(s approvals.State) string {
	if word, differs := words[s]; differs {
		return word
	}
	return string(s)
}

// Status is a ticket's state in a heading or a row.
type Status struct {
	// State gives the status its colour.
	State approvals.State
	// Text is the state's word, followed by whatever the word alone would hide. A disproved success is "no effect", and a
	// disproved failure is "took effect".
	Text string
	// Caveat is true if the call may have had, or had, another effect than the state suggests.
	Caveat bool
}

// StatusOf returns the status of a ticket. setBack is when the database was last restored, or zero.
func StatusOf(t approvals.Ticket, now, setBack time.Time) Status {
	s := Status{State: t.State, Text: stateOf(t, now), Caveat: true}
	switch {
	case Truncated(t) && Succeeded(t):
		s.Text += ", response truncated"
	case t.Finding != nil && Succeeded(t):
		s.Text += ", and took effect"
		s.Caveat = false
	case FoundEffective(t):
		s = Status{State: approvals.Succeeded, Text: "took effect"}
	case t.Finding != nil && t.Finding.TookEffect():
		s.Text += ", but took effect"
	case t.Finding != nil && t.State == approvals.Succeeded:
		s.Text = "no effect"
	case t.Finding != nil:
		s.Text += ", and had no effect"
		s.Caveat = false
	case t.State != approvals.OutcomeUnknown && !Resolved(t) && t.InDoubt(setBack):
		s.Text += ", may have taken effect"
	default:
		s.Caveat = false
	}
	return s
}

// WithFailedCalls returns the status of a run in which some calls did not succeed.
func (s Status) WithFailedCalls() Status {
	if s.State == approvals.Succeeded && !s.Caveat {
		s.Text += ", but not all calls succeeded"
		s.Caveat = true
	}
	return s
}

// stateOf is [Word], except where that would be wrong. A run sends nothing, and its exit status says nothing of its calls.
func stateOf(t approvals.Ticket, now time.Time) string {
	run := t.Plan.Run != nil
	switch {
	case run && t.Running(now):
		return "running"
	case run && t.State == approvals.Executing:
		return "stopping"
	case run && t.State == approvals.Succeeded:
		return "finished"
	case t.State == approvals.Cancelled && t.SupersededBy != "":
		return "superseded"
	case t.AwaitsRetry():
		return "waiting to retry"
	case accepted(t):
		return "accepted"
	}
	return Word(t.State)
}

func accepted(t approvals.Ticket) bool {
	return t.State == approvals.Succeeded && t.Result != nil && t.Result.Status == statusAccepted
}

// Cause returns why a ticket did not succeed, for a screen that also shows the status of its response. It returns "" if
// that status is the only cause.
func Cause(t approvals.Ticket) string {
	p := t.ShownProblem()
	switch {
	case p == nil:
		return ""
	case t.Result == nil:
		return p.Detail
	}
	return p.Beyond(t.Result.Status)
}
