package api

import (
	"fmt"
	"net/http"
	"time"

	"github.com/labstack/echo/v4"

	"countersign/api/problem"
	"countersign/approvals"
	"countersign/db/tickets"
)

// CancelTicket cancels a ticket. If the call is already being sent, it only records the request.
func (o operations) CancelTicket(c echo.Context, id string, p CancelTicketParams) error {
	ctx, x := requestOf(c)
	var body CancelRequest
	if err := bindOptional(c, &body); err != nil {
		return err
	}
	ref, err := o.gate.FindTicket(ctx, x.Client, id)
	if err != nil {
		return err
	}
	expected, err := parseETags("If-Match", p.IfMatch)
	if err != nil {
		return err
	}
	t, err := o.store.Advance(ctx, ref, ifMatch(expected, x.User().Cancel(body.Reason)))
	if err != nil {
		return fmt.Errorf("cancel ticket %s: %w", ref.ID, withState(err, t.State))
	}
	if t.State != approvals.Executing {
		return o.respondTicket(c, t)
	}
	return o.respondUnfinished(c, t)
}

// ifMatch applies a change only to a version that the client expects.
func ifMatch(expected etags, change tickets.Decide) tickets.Decide {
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
