package trial

import (
	"errors"
	"time"

	"countersign/approvals"
)

// Message returns the message of a refusal without its code, or "" for nil.
func Message(err error) string {
	var refused *approvals.Error
	switch {
	case err == nil:
		return ""
	case errors.As(err, &refused):
		return refused.Message
	}
	return err.Error()
}

// Refusal says why a decision was refused. It is zero if the decision was accepted.
type Refusal struct {
	Code    approvals.Code
	Message string
}

// TicketID is the ID of simulated tickets.
const TicketID = "tkt_00000000000000000000000000"

// Trial is a simulated ticket. It changes through the same domain methods as a real one.
type Trial struct {
	dir    approvals.Directory
	Ticket approvals.Ticket
}

// Open submits a call and returns its simulated ticket.
func Open(dir approvals.Directory, s approvals.Submission, plan approvals.Plan, now time.Time) (*Trial, error) {
	tr, err := approvals.Submit(s, plan, dir, now)
	if err != nil {
		return nil, err
	}
	if tr.Ticket.AwaitsPreview() { // a simulation calls no upstream
		if tr, err = tr.Ticket.RecordPreview(approvals.Actor{Kind: approvals.ActorWorker, Name: "test"}, approvals.Preview{}, now); err != nil {
			return nil, err
		}
	}
	return &Trial{dir: dir, Ticket: tr.Ticket}, nil
}

// maxTimers bounds the timers that fire between two decisions.
const maxTimers = 1000

// wait fires the timers that are due by a time.
func (x *Trial) wait(until time.Time) {
	for range maxTimers {
		due := x.Ticket.WakeAt
		if !x.Ticket.State.Open() || due.IsZero() || due.After(until) {
			return
		}
		tr, err := x.Ticket.Wake(x.dir, due)
		if err != nil || tr.Empty() {
			return
		}
		x.Ticket = tr.Ticket
	}
}

// Decide fires the timers that are due, and applies a decision to the current stage.
func (x *Trial) Decide(d approvals.Decision, at time.Time) Refusal {
	x.wait(at)
	d.Stage, d.Digest = x.Ticket.Stage, x.Ticket.Digest
	actor := approvals.Actor{Kind: approvals.ActorPerson, Name: d.Person, Via: "test"}
	tr, err := x.Ticket.Decide(actor, d, x.dir, at)
	if !tr.Empty() {
		x.Ticket = tr.Ticket
	}
	if err != nil {
		return Refusal{Code: approvals.ErrorCode(err), Message: Message(err)}
	}
	return Refusal{}
}
