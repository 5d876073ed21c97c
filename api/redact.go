package api

import (
	"context"
	"fmt"
	"net/url"
	"slices"
	"strings"

	"countersign/approvals"
	"countersign/db"
	"countersign/internal/problem"
)

// isRequester reports whether the person counts as the requester of a ticket.
func (x *exchange) isRequester(t approvals.Ticket) bool { return x.Config.Requester(x.Person.Name, t) }

// redacted replaces a value that people may not see.
const redacted = "[redacted]"

// hidesQuery is true unless every redaction of the rule is clearly about headers or the body.
func hidesQuery(plan approvals.Plan) bool {
	return slices.ContainsFunc(plan.Redact, func(rule string) bool {
		root, _, _ := strings.Cut(rule, ".")
		root, _, _ = strings.Cut(root, "[")
		return !slices.Contains([]string{"headers", "header", "body"}, strings.ToLower(root))
	})
}

// redact removes what people may not see. The callback URL is reduced to its origin, because callers put tokens in the
// rest.
func (x *exchange) redact(s *TicketSummary, t approvals.Ticket) {
	if s.RawQuery != "" && hidesQuery(t.Plan) {
		s.RawQuery = redacted
	}
	if s.Callback.URL == nil {
		return
	}
	origin := redacted
	if u, err := url.Parse(*s.Callback.URL); err == nil && u.Host != "" {
		origin = u.Scheme + "://" + u.Host
	}
	s.Callback.URL = &origin
}

// mayReadResult refuses people other than operators, the caller's owners and the person it acts for. The upstream's
// response is meant for the requester.
func (o operations) mayReadResult(ctx context.Context, x *exchange, ref db.Ref) error {
	if x.Person.Name == "" || x.IsOperator() {
		return nil
	}
	t, err := o.store.Ticket(ctx, ref)
	if err != nil {
		return fmt.Errorf("read ticket %s: %w", ref.ID, err)
	}
	if !x.Config.Own(x.Person.Name, t) {
		return problem.New(problem.NotRequester, "only the caller's owners, the person it acts for and operators can read results")
	}
	return nil
}
