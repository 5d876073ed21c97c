package client

import (
	"errors"
	"fmt"
)

// TicketError reports a ticket that did not succeed. All errors about a ticket's outcome unwrap to it:
//
//	var te *client.TicketError
//	if errors.As(err, &te) { log(te.Ticket.ID) }
type TicketError struct {
	// Ticket as it was last seen.
	Ticket Ticket
}

// Error describes the ticket's outcome in one line.
func (e *TicketError) Error() string {
	if e.Ticket.State == "" {
		return oneLine("ticket " + e.Ticket.ID + " was not read")
	}
	out := "ticket " + e.Ticket.ID + " is " + string(e.Ticket.State)
	if p := e.Ticket.Error; p != nil {
		out += fmt.Sprintf(" (%s)", p.Code)
		if p.Detail != "" {
			out += ": " + p.Detail
		}
	}
	switch f := e.Ticket.Finding; {
	case f == nil:
	case f.Outcome == Succeeded:
		out += "; a later finding says that the call took effect"
	default:
		out += "; a later finding says that the call had no effect"
	}
	return oneLine(out)
}

// Errors for unsuccessful outcomes. Each unwraps to *TicketError.
type (
	// DeniedError means that an approver or a rule refused the call. Nothing was sent,
	// unless Ticket.MayHaveBeenMade is set.
	DeniedError struct{ TicketError }
	// ExpiredError means that the call was not decided, or not started, in time. Nothing was sent,
	// unless Ticket.MayHaveBeenMade is set.
	ExpiredError struct{ TicketError }
	// CancelledError means that the call was withdrawn, or superseded by another ticket. Nothing was sent,
	// unless Ticket.MayHaveBeenMade is set.
	CancelledError struct{ TicketError }
	// FailedError means that the upstream responded with an unsuccessful status, or was provably never reached.
	// Ticket.SendState tells which. If Ticket.MayHaveBeenMade is set, the call may still have taken effect.
	// It is also the error of a success that Ticket.Finding has disproved.
	FailedError struct{ TicketError }
	// OutcomeUnknownError means that the call may have been sent, and no response was seen. Do not simply repeat the
	// call: an operator will resolve the ticket.
	OutcomeUnknownError struct{ TicketError }
	// TruncatedError means that the response exceeded the upstream's size limit, and only part of it was kept.
	TruncatedError struct{ TicketError }
	// NoAnswerError means that an operator resolved the ticket as succeeded, so there is no response to read.
	NoAnswerError struct{ TicketError }
	// NotDoneError means that the wait ended before the ticket did. The ticket continues, so you can wait for Ticket.ID
	// again. The error also unwraps to the reason, such as context.DeadlineExceeded.
	NotDoneError struct {
		TicketError
		Reason error
	}
)

// Unwrap returns the *TicketError.
func (e *DeniedError) Unwrap() error { return &e.TicketError }

// Unwrap returns the *TicketError.
func (e *ExpiredError) Unwrap() error { return &e.TicketError }

// Unwrap returns the *TicketError.
func (e *CancelledError) Unwrap() error { return &e.TicketError }

// Unwrap returns the *TicketError.
func (e *FailedError) Unwrap() error { return &e.TicketError }

// Unwrap returns the *TicketError.
func (e *OutcomeUnknownError) Unwrap() error { return &e.TicketError }

// Unwrap returns the *TicketError.
func (e *TruncatedError) Unwrap() error { return &e.TicketError }

// Unwrap returns the *TicketError.
func (e *NoAnswerError) Unwrap() error { return &e.TicketError }

// Unwrap returns the *TicketError and the reason.
func (e *NotDoneError) Unwrap() []error { return []error{&e.TicketError, e.Reason} }

// Error says that the response was truncated.
func (e *TruncatedError) Error() string {
	return "ticket " + e.Ticket.ID + ": the upstream's response was truncated at its limit (max_response), or broke off; read the stored part with Result"
}

// Error says why there is no response.
func (e *NoAnswerError) Error() string {
	return "ticket " + e.Ticket.ID + " was resolved as succeeded; the upstream's response was never seen"
}

// Error gives the ticket's state and why the wait ended.
func (e *NotDoneError) Error() string {
	return fmt.Sprintf("%s, not done: %v", e.TicketError.Error(), e.Reason)
}

// Err returns nil if the ticket succeeded, a *NotDoneError if it has not ended, and otherwise the error for its
// outcome. An unknown final state gives a plain *TicketError. A success that a finding has disproved gives a *FailedError.
func (t Ticket) Err() error {
	e := TicketError{t}
	switch {
	case !t.Done:
		return &NotDoneError{e, errNotDone}
	case t.State == Succeeded && t.Finding != nil && t.Finding.Outcome == Failed:
		return &FailedError{e}
	case t.State == Succeeded:
		return nil
	case t.State == Denied:
		return &DeniedError{e}
	case t.State == Expired:
		return &ExpiredError{e}
	case t.State == Cancelled:
		return &CancelledError{e}
	case t.State == Failed:
		return &FailedError{e}
	case t.State == OutcomeUnknown:
		return &OutcomeUnknownError{e}
	}
	return &e
}

var errNotDone = errors.New("the ticket has not ended")
