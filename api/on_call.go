package api

import (
	"context"
	"time"

	"countersign/api/internal/exchange"
	"countersign/approvals"
	"countersign/db"
	"countersign/internal/problem"
	"countersign/internal/refusal"
	"countersign/policy"
)

// configForDecision returns the configuration with current PagerDuty data for a decision on a ticket.
func (o operations) configForDecision(ctx context.Context, x *exchange.Exchange, id string) (*policy.Config, error) {
	if o.onCall == nil || len(x.Config.Schedules()) == 0 || !approvals.ValidTicketID(id) {
		return x.Config, nil
	}
	t, err := o.store.Ticket(ctx, db.Ref{ID: id})
	switch {
	case approvals.ErrorCode(err) == approvals.CodeNotFound, err == nil && !t.State.Open():
		return x.Config, nil // the decision reports it
	case err != nil:
		return nil, err
	}
	fresh, err := o.onCall(ctx, t, x.Person.Name)
	switch {
	case err != nil && !x.Sees(t):
		return nil, problem.NoTicket()
	case err != nil:
		return nil, problem.New(problem.Unavailable, "%s", refusal.OnCallUnknown).RetryAfter(5 * time.Second).Because(err)
	case !x.Sees(t):
		x.Config = fresh // the person's shift may just have begun
	}
	return fresh, nil
}
