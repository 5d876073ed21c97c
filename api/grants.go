package api

import (
	"context"
	"fmt"
	"slices"
	"time"

	"github.com/labstack/echo/v4"

	"countersign/api/exchange"
	"countersign/api/problem"
	"countersign/approvals"
	"countersign/db/tickets"
)

// ListGrants lists the standing approvals that have not ended, oldest first.
func (o operations) ListGrants(c echo.Context, p ListGrantsParams) error {
	ctx, x := requestOf(c)
	unexpired := func(t approvals.Ticket) bool { return t.Plan.Run == nil && o.now().Before(t.Grant.ExpiresAt) }
	page, next, err := o.grantPage(ctx, p.PageSize, p.PageToken, unexpired)
	if err != nil {
		return err
	}
	out := GrantList{Items: []Grant{}, NextPageToken: next}
	for _, outline := range page {
		t, err := o.store.Ticket(ctx, tickets.Ref{ID: outline.ID}) // the pinned values need the whole call
		if err != nil {
			return fmt.Errorf("read ticket %s: %w", outline.ID, err)
		}
		out.Items = append(out.Items, *o.renderGrant(x, t))
	}
	return privateResponse(out).write(c.Response())
}

// grantPage returns a page of the tickets with a grant that the client may see and that keep accepts.
func (o operations) grantPage(ctx context.Context, pageSize, after string, keep func(approvals.Ticket) bool) (page []approvals.Ticket, next string, err error) {
	x := exchange.Of(ctx)
	size, err := parsePage(pageSize)
	if err != nil {
		return nil, "", err
	}
	if after != "" && !approvals.ValidTicketID(after) {
		return nil, "", problem.New(problem.BadPageToken, "page_token is not from this list; start again without it")
	}
	var caller string
	if x.Person.Name == "" {
		if caller, err = x.Owner(); err != nil {
			return nil, "", err
		}
	}
	if page, err = o.store.Grants(ctx, caller); err != nil {
		return nil, "", fmt.Errorf("list grants: %w", err)
	}
	page = slices.DeleteFunc(page, func(t approvals.Ticket) bool { return t.ID <= after || caller == "" && !x.Sees(t) || !keep(t) })
	if x.Run != nil { // the others belong to the caller's other jobs
		page = slices.DeleteFunc(page, func(t approvals.Ticket) bool { return t.ID != x.Run.ID })
	}
	if len(page) > size {
		return page[:size], page[size-1].ID, nil
	}
	return page, "", nil
}

// RevokeGrant ends a standing approval, and withdraws it from the calls that were not sent yet.
func (o operations) RevokeGrant(c echo.Context, id string) error {
	ctx, x := requestOf(c)
	var body CancelRequest
	if err := bindOptional(c, &body); err != nil {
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
	if t.Plan.Run != nil {
		return problem.New(problem.Conflict, "this ticket is a run; stop it with countersign stop, or POST /v1/runs/%s/stop", t.ID)
	}
	if t, err = x.User().Revoke(ctx, o.store, t, body.Reason); err != nil {
		return fmt.Errorf("revoke the standing approval %s: %w", ref.ID, err)
	}
	return privateResponse(o.renderGrant(x, t)).write(c.Response())
}

// renderGrant renders the grant that was approved on a ticket or that covers it. It returns nil if there is none.
func (s *Server) renderGrant(x *exchange.Exchange, t approvals.Ticket) *Grant {
	if !t.OwnsGrant() && !t.UsesGrant() || t.Grant.Run != nil {
		return nil
	}
	g := t.Grant
	out := &Grant{
		ID: g.ID, Caller: t.Caller, Rule: t.Plan.Rule, Upstream: t.Call.Upstream, Same: pinnedValues(t.Pinned(x.Config.Today(t))),
		Approvers: g.Approvers(), Names: namesOn(t, x.Config.Directory()), MaxCalls: g.Terms.Calls, ExpiresAt: Timestamp{g.ExpiresAt},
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
