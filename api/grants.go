package api

import (
	"context"
	"errors"
	"fmt"
	"io"
	"time"

	"github.com/labstack/echo/v4"

	"countersign/api/internal/exchange"
	"countersign/api/internal/routes"
	"countersign/approvals"
	"countersign/db"
	"countersign/internal/problem"
)

// ListGrants lists the standing approvals that have not ended, oldest first.
func (o laterOperations) ListGrants(c echo.Context, p routes.ListGrantsParams) error {
	ctx, x := c.Request().Context(), exchange.Of(c.Request().Context())
	size, err := parsePage(p.PageSize)
	if err != nil {
		return err
	}
	after := p.PageToken
	if after != "" && !approvals.ValidTicketID(after) {
		return problem.New(problem.BadPageToken, "page_token is not from this list; start again without it")
	}
	owners, err := o.visibleGrants(ctx, x)
	if err != nil {
		return fmt.Errorf("list standing approvals: %w", err)
	}
	out := GrantList{Items: []Grant{}}
	for _, id := range owners {
		if id <= after {
			continue
		}
		if len(out.Items) == size {
			out.NextPageToken = out.Items[size-1].ID
			break
		}
		t, err := o.store.Ticket(ctx, db.Ref{ID: id}) // the pinned values need the whole call
		if err != nil {
			return fmt.Errorf("read ticket %s: %w", id, err)
		}
		out.Items = append(out.Items, *o.renderGrant(x, t))
	}
	return privateResponse(out).write(c.Response())
}

// visibleGrants returns the ids of the unexpired grants that the client may see.
func (o operations) visibleGrants(ctx context.Context, x *exchange.Exchange) (ids []string, err error) {
	var caller string
	if x.Person.Name == "" {
		if caller, err = x.Owner(); err != nil {
			return nil, err
		}
	}
	owners, err := o.store.Grants(ctx, caller)
	for _, t := range owners {
		if (caller != "" || x.Sees(t)) && o.now().Before(t.Grant.ExpiresAt) {
			ids = append(ids, t.ID)
		}
	}
	return ids, err
}

// RevokeGrant ends a standing approval, and withdraws it from the calls that were not sent yet.
func (o laterOperations) RevokeGrant(c echo.Context, id string) error {
	ctx, x := c.Request().Context(), exchange.Of(c.Request().Context())
	var body CancelRequest
	if err := c.Bind(&body); err != nil && !errors.Is(err, io.EOF) { // the body is optional
		return err
	}
	ref, err := o.gate.FindTicket(ctx, x.Client, id)
	if err != nil {
		return err
	}
	t, err := o.store.Ticket(ctx, ref)
	if err != nil {
		return fmt.Errorf("read ticket %s: %w", ref.ID, err)
	}
	if t, err = x.User().Revoke(ctx, o.store, t, body.Reason); err != nil {
		return fmt.Errorf("revoke the standing approval %s: %w", ref.ID, err)
	}
	return privateResponse(o.renderGrant(x, t)).write(c.Response())
}

// renderGrant renders the grant that was approved on a ticket or that covers it. It returns nil if there is none.
func (s *Server) renderGrant(x *exchange.Exchange, t approvals.Ticket) *Grant {
	if !t.OwnsGrant() && !t.UsesGrant() {
		return nil
	}
	g := t.Grant
	out := &Grant{
		ID: g.ID, Caller: t.Caller, Rule: t.Plan.Rule, Upstream: t.Call.Upstream, Same: pinnedValues(t.Pinned(x.Config.Today(t))),
		Approvers: g.Approvers(), MaxCalls: g.Terms.Calls, ExpiresAt: Timestamp{g.ExpiresAt},
	}
	if t.UsesGrant() {
		out.Use = g.Used
		return out
	}
	out.State, out.Used = string(g.State(s.now())), &g.Used
	if g.Ended != nil {
		out.RevokedBy, out.Reason = g.Ended.By, g.Ended.Reason
	}
	return out
}

// addGrant adds a ticket's grant to its details, and for a person what the next approver may choose.
func (s *Server) addGrant(x *exchange.Exchange, t approvals.Ticket, details *TicketDetails) {
	details.Grant = s.renderGrant(x, t)
	if x.Person.Name != "" {
		_, offer := x.Config.GrantScope(t)
		details.GrantOffer = renderOffer(offer)
	}
}

func renderOffer(o *approvals.GrantOffer) *GrantOffer {
	if o == nil {
		return nil
	}
	return &GrantOffer{MaxDurationSeconds: int64(o.MaxDuration / time.Second), MaxCalls: o.MaxCalls, Same: pinnedValues(o.Pinned())}
}

func pinnedValues(pinned []approvals.PinnedValue) []PinnedValue {
	out := make([]PinnedValue, 0, len(pinned))
	for _, p := range pinned {
		out = append(out, PinnedValue{Field: p.Field, Value: p.Value, AtMost: p.AtMost})
	}
	return out
}

func renderTerms(terms *approvals.GrantTerms) *GrantTerms {
	if terms == nil {
		return nil
	}
	return &GrantTerms{DurationSeconds: int64(terms.Duration / time.Second), Calls: terms.Calls}
}

// parseTerms converts the terms of a request. The domain checks them against the rule's limits.
func parseTerms(terms *GrantTerms) *approvals.GrantTerms {
	if terms == nil {
		return nil
	}
	seconds := min(max(terms.DurationSeconds, 0), int64(approvals.MaxGrantDuration/time.Second)+1) // so that it cannot overflow
	return &approvals.GrantTerms{Duration: time.Duration(seconds) * time.Second, Calls: terms.Calls}
}
