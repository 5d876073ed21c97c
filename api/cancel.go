package api

import (
	"context"
	"fmt"
	"net/http"
	"time"

	"countersign/api/internal/exchange"
	"countersign/approvals"
	"countersign/db"
	"countersign/internal/web/problem"
)

// CancelTicket cancels a ticket. If the call is already being sent, it only records the request.
func (o operations) CancelTicket(ctx context.Context, r CancelTicketRequestObject) (CancelTicketResponseObject, error) {
	x := exchange.Of(ctx)
	ref, err := o.gate.FindTicket(ctx, x.Client, r.ID)
	if err != nil {
		return nil, err
	}
	expected, err := parseETags("If-Match", r.Params.IfMatch)
	if err != nil {
		return nil, err
	}
	var reason string
	if r.Body != nil {
		reason = r.Body.Reason
	}
	t, err := o.store.Advance(ctx, ref, ifMatch(expected, x.User().Cancel(reason)))
	if err != nil {
		return nil, fmt.Errorf("cancel ticket %s: %w", ref.ID, withState(err, t.State))
	}
	if t.State != approvals.Executing {
		return o.ticketResponse(ctx, x, http.StatusOK, t)
	}
	a, err := o.ticketResponse(ctx, x, http.StatusAccepted, t)
	if err != nil {
		return nil, err
	}
	a.setLocation(t.ID)
	return a, nil
}

// ifMatch applies a change only to a version that the client expects.
func ifMatch(expected etags, change db.Decide) db.Decide {
	return func(t approvals.Ticket, now time.Time) (approvals.Transition, error) {
		if expected.given && !expected.strong(t) {
			return approvals.Transition{}, versionMismatch(t)
		}
		return change(t, now)
	}
}

func versionMismatch(t approvals.Ticket) error {
	f := problem.New(problem.PreconditionFailed, "the ticket is at version %d", t.Version)
	f.State = t.State
	f.Header = http.Header{"ETag": {ticketTag(t)}}
	return f
}

// withState adds the ticket's state to errors that the state explains.
func withState(err error, state approvals.State) error {
	f := problem.Of(err)
	switch f.Code {
	case problem.AlreadyFinal, problem.Conflict, problem.Expired, problem.Stale:
		f.State = state
		return f
	}
	return err
}
