package checks

import (
	"slices"

	"countersign/approvals"
	"countersign/internal/call/describe"
)

// ApprovableInList reports whether a ticket may be approved together with others, if its row shows the whole call.
func ApprovableInList(s describe.Subject) bool {
	t := s.Ticket
	stageExists := s.Stage >= 0 && s.Stage < len(t.Plan.Stages)
	if !stageExists || !t.State.Open() || t.Stage != s.Stage {
		return false
	}
	needsPasskey := t.Plan.Stages[s.Stage].Assurance != approvals.AssuranceNone
	return !needsPasskey && !NeedsFullView(s)
}

// Row is what a batch's list shows of one ticket.
type Row struct {
	// Proof binds the row's checkbox to the ticket, its stage and the row's content.
	Proof string
	// Approvable is false if the ticket must be approved by itself.
	Approvable bool
	// Rendering is the row's content, to store as the evidence of what an approver saw.
	Rendering []byte
}

// DecideRow returns the transition for one ticket of a list. s must have the locked ticket, and row must be laid out
// from s. proof is the value of the checkbox that the approver selected. Repeating a decision changes nothing, so a list
// can be retried.
func DecideRow(s describe.Subject, row Row, actor approvals.Actor, d approvals.Decision, proof string) (approvals.Transition, error) {
	tr, err := s.Ticket.Decide(actor, d, s.Directory, s.Now)
	why := &approvals.Error{Code: approvals.CodeDigestMismatch}
	switch {
	case err != nil && slices.ContainsFunc(s.Ticket.Decisions, func(made approvals.Decision) bool {
		return made.Person == d.Person && s.Directory.Register.Had(made.Person, made.At) && made.Stage == d.Stage && made.Verdict == d.Verdict
	}):
		return approvals.Transition{}, nil
	case err != nil:
		return tr, err
	case proof != row.Proof:
		why.Message = "the request or its display changed after the list was opened"
	case d.Verdict != approvals.Deny && (d.Verdict != approvals.Approve || !row.Approvable):
		why.Message = "this request cannot be approved from a list"
	default:
		return tr, nil
	}
	return s.Ticket.Refuse(actor, string(d.Verdict), why, s.Now)
}
