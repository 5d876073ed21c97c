package api

import (
	"context"
	"fmt"
	"net/http"
	"time"

	"github.com/labstack/echo/v4"

	"countersign/api/exchange"
	"countersign/approvals"
	"countersign/db/tickets"
)

// GetTicket returns a ticket, after a long poll if the client asks for one.
func (o operations) GetTicket(c echo.Context, id string, p GetTicketParams) error {
	ctx, x := requestOf(c)
	ref, err := o.gate.FindShown(ctx, x.Client, id)
	if err != nil {
		return err
	}
	wait, err := exchange.ParseWait(p.Wait, p.Prefer, o.maxWait)
	if err != nil {
		return err
	}
	wanted, err := parseFields(p.Fields, ticketFields)
	if err != nil {
		return err
	}
	known, err := wanted.known(p.IfNoneMatch)
	if err != nil {
		return err
	}
	if known.given || wait.Length > 0 {
		tag, state, err := o.awaitTag(ctx, x, ref, wait.Length, known)
		if err != nil {
			return fmt.Errorf("wait for ticket %s: %w", ref.ID, err)
		}
		if known.has(tag) {
			res := response{status: http.StatusNotModified, header: make(http.Header)}
			res.setETag(wanted.tag(tag))
			res.setRetryAfter(o.retryAfterOf(ctx, ref, state))
			res.setWaitApplied(wait)
			return res.write(c.Response())
		}
	}
	t, err := o.store.Ticket(ctx, ref)
	if err != nil {
		return fmt.Errorf("read ticket %s: %w", ref.ID, err)
	}
	a, err := o.polledResponse(ctx, x, t, wanted)
	if err != nil {
		return err
	}
	result, err := o.readInline(ctx, x, wanted, t)
	if err != nil {
		return err
	}
	if result.Votes, err = o.tryVotes(ctx, x, wanted, t); err != nil {
		return err
	}
	a.setWaitApplied(wait)
	if err := a.limitTo(wanted, t, result); err != nil {
		return err
	}
	return a.write(c.Response())
}

// polledResponse renders a ticket with its briefing. It records a person's view of the body only if they will get that.
func (o operations) polledResponse(ctx context.Context, x *exchange.Exchange, t approvals.Ticket, wanted fields) (response, error) {
	if !wanted.showBody() {
		return o.unrecordedResponse(ctx, x, http.StatusOK, t)
	}
	a, err := o.ticketResponse(ctx, x, http.StatusOK, t)
	if details, ok := a.body.(*TicketDetails); ok {
		err = o.addBriefing(ctx, x, t, details)
	}
	return a, err
}

// awaitTag waits until a ticket's tag is not among the known ones, or without any until it is done. The version is enough
// for a ticket that has not ended, so only a finished one is read.
func (o operations) awaitTag(ctx context.Context, x *exchange.Exchange, ref tickets.Ref, length time.Duration, known etags) (string, approvals.State, error) {
	end := o.now().Add(length)
	version, state, err := o.gate.Await(ctx, x.Client, ref, length, func(version int64, state approvals.State) bool {
		changed := known.given && !known.has(etag(version))
		return changed || state.Final()
	})
	if err != nil || !known.given || !state.Final() {
		return etag(version), state, err
	}
	t, err := o.gate.AwaitFinished(ctx, x.Client, ref, end.Sub(o.now()), func(t approvals.Ticket) bool { return !known.has(ticketTag(t)) })
	return ticketTag(t), t.State, err
}
