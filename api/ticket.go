package api

import (
	"context"
	"fmt"
	"net/http"

	"countersign/api/internal/exchange"
	"countersign/approvals"
	"countersign/internal/gate"
)

// GetTicket returns a ticket, after a long poll if the client asks for one.
func (o operations) GetTicket(ctx context.Context, r GetTicketRequestObject) (GetTicketResponseObject, error) {
	x := exchange.Of(ctx)
	ref, err := o.gate.FindShown(ctx, x.Client, r.ID)
	if err != nil {
		return nil, err
	}
	wait, err := exchange.ParseWait(r.Params.Wait, r.Params.Prefer, o.maxWait)
	if err != nil {
		return nil, err
	}
	known, err := parseETags("If-None-Match", r.Params.IfNoneMatch)
	if err != nil {
		return nil, err
	}
	if known.given || wait.Length > 0 {
		// The version is enough for a 304, so the ticket is read only if it has changed.
		until := gate.UntilDone
		if known.given {
			until = untilChanged(known)
		}
		version, state, err := o.gate.Await(ctx, x.Client, ref, wait.Length, until)
		if err != nil {
			return nil, fmt.Errorf("wait for ticket %s: %w", ref.ID, err)
		}
		if known.weak(version) {
			a := response{status: http.StatusNotModified, header: make(http.Header)}
			a.setVersion(version)
			a.setRetryAfter(o.retryAfterOf(ctx, ref, state))
			a.setWaitApplied(wait)
			return a, nil
		}
	}
	t, err := o.store.Ticket(ctx, ref)
	if err != nil {
		return nil, fmt.Errorf("read ticket %s: %w", ref.ID, err)
	}
	a, err := o.ticketResponse(ctx, x, http.StatusOK, t)
	if err != nil {
		return nil, err
	}
	if details, ok := a.body.(*TicketDetails); ok {
		if err := o.addBriefing(ctx, x, t, details); err != nil {
			return nil, err
		}
	}
	a.setWaitApplied(wait)
	return a, nil
}

// untilChanged is the condition with If-None-Match.
func untilChanged(known etags) gate.WaitCondition {
	return func(version int64, _ approvals.State) bool { return !known.weak(version) }
}
