package api

import (
	"context"
	"fmt"
	"net/url"

	"countersign/api/exchange"
	"countersign/api/gate"
	"countersign/api/problem"
	"countersign/approvals"
	"countersign/db/tickets"
	"countersign/internal/call/display"
)

// redact removes what people may not see. The callback URL is reduced to its origin, because callers put tokens in the
// rest.
func redact(s *TicketSummary, t approvals.Ticket) {
	if display.Mask(t).GuardsQuery() {
		s.RawQuery = gate.Redacted
	}
	if s.Callback.URL == nil {
		return
	}
	origin := gate.Redacted
	if u, err := url.Parse(*s.Callback.URL); err == nil && u.Host != "" {
		origin = u.Scheme + "://" + u.Host
	}
	s.Callback.URL = &origin
}

// mayReadResult refuses people other than operators, the caller's owners and the person it acts for. The upstream's
// response is meant for the requester.
func (o operations) mayReadResult(ctx context.Context, x *exchange.Exchange, ref tickets.Ref) error {
	if x.Person.Name == "" {
		return nil
	}
	t, err := o.store.Ticket(ctx, ref)
	if err != nil {
		return fmt.Errorf("read ticket %s: %w", ref.ID, err)
	}
	if !x.IsOperator() && !x.Config.Own(x.Person.Name, t) {
		return problem.New(problem.NotRequester, "only the caller's owners, the person it acts for and operators can read results")
	}
	if x.Config.ResultIsSecret(t) {
		return problem.New(problem.NotRequester, "this result can repeat a secret or a redacted value, so only the caller can read it")
	}
	return nil
}
