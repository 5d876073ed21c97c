package gate

import (
	"context"
	"errors"
	"net/http"

	"countersign/api/problem"
	"countersign/approvals"
	"countersign/db/durable"
	"countersign/db/tickets"
)

// A write without a key is told to retry only if it has left no call behind, because its retry would be a second call.
// If its call was sent or may still be, it gets no_result, which clients do not retry.

// mayLeaveCall reports whether a call may be sent although its submit has returned err. A call that needs a waiting
// request is not; see Executor.SubmitDirect.
func mayLeaveCall(r tickets.SubmitRequest, err error) bool {
	mayBeStored := errors.Is(err, durable.ErrCommitUnknown) || errors.Is(err, context.DeadlineExceeded)
	return mayBeStored && AnyPlan(r, func(p approvals.Plan) bool {
		return p.Action == approvals.ActionApprove && !p.OnRepeat
	})
}

// unconfirmedError returns the error for a write whose ticket may have been stored.
func (g *Gate) unconfirmedError(id string, cause error) error {
	return problem.New(problem.NoResult, "the database did not confirm this request, so its call may still be sent. Read the ticket before "+
		"you repeat the request. If the database is back and has no such ticket, nothing was sent. Ticket: %s", g.TicketLink(id)).Because(cause)
}

// Failure returns what the client gets for an error that came after its ticket was opened. It may be nil.
func (r *Request) Failure(err error) error {
	if err == nil || !r.keylessWrite {
		return err
	}
	if f := problem.Of(err); f.State != "" || f.Status() < http.StatusInternalServerError {
		return err // it is the ticket's outcome, or no client retries it
	}
	return AboutTicket(problem.New(problem.NoResult, "the outcome of this request cannot be read now, and its call may have been sent. "+
		"Read the ticket before you repeat the request. Ticket: %s", r.gate.TicketLink(r.Ticket.ID)).Because(err), r.Ticket)
}
