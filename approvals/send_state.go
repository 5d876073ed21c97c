package approvals

import (
	"time"

	"countersign/approvals/outcome"
)

// SendState says whether a ticket's call reached its upstream. For a run, it says whether the command was started.
type SendState string

const (
	// SendStateNotSent means that nothing has been sent. On a final ticket, nothing ever will be, so the call can be
	// submitted again.
	SendStateNotSent SendState = "not_sent"
	// SendStateSent means that the upstream responded, or that an operator found that the call succeeded.
	SendStateSent SendState = "sent"
	// SendStateUnknown means that the call may have been sent.
	SendStateUnknown SendState = "unknown"
)

// SendState reports whether the call was sent. setBack is as for [Ticket.MayHaveBeenMade].
func (t Ticket) SendState(setBack time.Time) SendState {
	if t.Result != nil || t.State == Succeeded || t.started() {
		return SendStateSent
	}
	unanswered := t.State == Executing || t.State == OutcomeUnknown
	resolved := t.Problem != nil && t.Problem.Code == outcome.ResolvedAsFailed
	if unanswered || resolved || t.MayHaveBeenMade(setBack) {
		return SendStateUnknown
	}
	return SendStateNotSent
}
