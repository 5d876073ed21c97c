package api

import (
	"context"
	"fmt"
	"log/slog"
	"net/http"
	"net/url"

	"github.com/labstack/echo/v4"

	"countersign/api/exchange"
	"countersign/api/gate"
	"countersign/approvals"
	"countersign/db/tickets"
	"countersign/policy"
)

// SubmitTicket opens a ticket for a call, or returns the one that the Idempotency-Key opened before.
func (o operations) SubmitTicket(c echo.Context, p SubmitTicketParams) error {
	ctx, x := requestOf(c)
	var body SubmitRequest
	if err := c.Bind(&body); err != nil {
		return err
	}
	wanted, err := parseFields(p.Fields, ticketFields)
	if err != nil {
		return err
	}
	if wanted.haveResult() {
		if err := x.NeedScope(policy.ScopeRead); err != nil {
			return err
		}
	}
	t, wait, err := o.openTicket(ctx, x, body, p.Prefer)
	if err != nil {
		return err
	}
	a, err := o.submitResponse(ctx, x, t, x.Replayed, wait)
	if err != nil {
		return err
	}
	result, unread := o.readInline(ctx, x, wanted, t)
	if unread != nil {
		o.log.WarnContext(ctx, "cannot add the result to a submit's ticket", slog.String("ticket_id", t.ID), slog.Any("error", unread))
		result = omittedResult(omittedUnavailable)
	}
	if err := a.limitTo(wanted, t, result); err != nil {
		return err
	}
	if unread != nil {
		a.setETag(ticketTag(t)) // a poll for the result must not get a 304
	}
	return a.write(c.Response())
}

// openTicket returns the ticket of a submit, after the wait that was granted.
func (o operations) openTicket(ctx context.Context, x *exchange.Exchange, body SubmitRequest, prefer string) (approvals.Ticket, exchange.Wait, error) {
	request, err := o.prepare(ctx, x, body)
	if err != nil {
		return o.replayOrRefuse(ctx, x, err)
	}
	late := !request.Submission.NotBefore.IsZero() && !request.Submission.NotBefore.After(o.now())
	if late {
		request = gate.ReplayOnly(request) // this may be a retry of a submit that was in time
	}
	result, err := o.store.Submit(ctx, request)
	if err != nil {
		return o.replayOrRefuse(ctx, x, fmt.Errorf("submit a ticket: %w", gate.RefusedSubmit(x.Client, err, late)))
	}
	t := result.Ticket
	x.Ticket, x.Replayed = t.ID, result.Replayed
	wait, err := exchange.ParseWait("", prefer, o.maxWait)
	if err != nil {
		return t, wait, err
	}
	if wait.Length > 0 && !t.Done() {
		x.Release() // a waiting request does not count as load
		if t, err = o.gate.AwaitTicket(ctx, x.Client, t, wait.Length, gate.UntilDone); err != nil {
			wait = exchange.Wait{} // the ticket exists, and the client must learn its id
		}
	}
	return t, wait, nil
}

// replayOrRefuse returns the ticket that an identical submit opened earlier, or else the refusal. The configuration may
// have changed since, and a client that missed the first response must not conclude that there is no ticket.
func (o operations) replayOrRefuse(ctx context.Context, x *exchange.Exchange, refusal error) (approvals.Ticket, exchange.Wait, error) {
	t, found := o.submittedBefore(ctx, x)
	if !found || x.MayCall(t.Call) != nil {
		return approvals.Ticket{}, exchange.Wait{}, refusal
	}
	x.Ticket, x.Replayed = t.ID, true
	if x.Run != nil {
		return t, exchange.Wait{}, o.store.JoinRun(ctx, x.Run.ID, t.ID)
	}
	return t, exchange.Wait{}, nil
}

// submittedBefore returns the ticket of an identical request with the same key. Releases up to 0.4.0 bound the key to
// the empty fields too.
func (o operations) submittedBefore(ctx context.Context, x *exchange.Exchange) (approvals.Ticket, bool) {
	written := x.Body.Distinct()
	for _, document := range [][]byte{withoutEmptyFields(written), written} {
		key, err := keyOfDocument(x.Key, document)
		if err != nil {
			break
		}
		t, err := o.store.Keyed(ctx, x.Caller.Name, x.BindKey(key))
		if err == nil {
			return t, true
		}
	}
	return approvals.Ticket{}, false
}

func (o operations) submitResponse(ctx context.Context, x *exchange.Exchange, t approvals.Ticket, replayed bool, wait exchange.Wait) (response, error) {
	a, err := o.ticketResponse(ctx, x, http.StatusAccepted, t)
	if err != nil {
		return response{}, err
	}
	a.setLocation(t.ID)
	a.header.Set("Operation-Location", o.publicURL+gate.TicketPath(t.ID))
	if replayed {
		a.header.Set("Idempotent-Replayed", "true")
	}
	a.setWaitApplied(wait)
	return a, nil
}

// prepare validates a submit and evaluates the policy. It does not use up the key, so a corrected request can reuse it.
func (o operations) prepare(ctx context.Context, x *exchange.Exchange, body SubmitRequest) (tickets.SubmitRequest, error) {
	call, err := o.gate.BuildCall(x.Config, x.Caller, body.call())
	if err != nil {
		return tickets.SubmitRequest{}, err
	}
	submission, err := o.gate.Prepare(ctx, x.Client, call, body.options())
	if err != nil {
		return tickets.SubmitRequest{}, err
	}
	key, err := idempotencyKey(x.Key, x.Body)
	if err != nil {
		return tickets.SubmitRequest{}, err
	}
	request := o.gate.Plan(x.Client, submission, key, gate.ViaREST)
	return request, x.LimitSubmit(request)
}

func (r SubmitRequest) call() gate.CallFields {
	query := make(url.Values, len(r.Query))
	for name, values := range r.Query {
		query[name] = values
	}
	return gate.CallFields{Upstream: r.Upstream, Method: r.Method, Path: r.Path, Query: query, Headers: r.Headers, Body: r.Body, BodyBase64: r.BodyBase64}
}

func (r SubmitRequest) options() gate.Options {
	out := gate.Options{Justification: r.Justification, OnBehalfOf: r.OnBehalfOf, Metadata: r.Metadata, NotBefore: r.NotBefore, Supersedes: r.Supersedes}
	if r.Callback != nil {
		out.Callback = &gate.Callback{URL: r.Callback.URL, Events: r.Callback.Events}
	}
	return out
}

// respondAccepted gives a proxy client the response of a submit.
func (o operations) respondAccepted(c echo.Context, t approvals.Ticket, wait exchange.Wait) error {
	ctx, x := requestOf(c)
	a, err := o.submitResponse(ctx, x, t, x.Replayed, wait)
	if err != nil {
		return err
	}
	a.header.Set(gate.TicketHeader, t.ID)
	a.header.Set(gate.StateHeader, string(t.State))
	return a.write(c.Response())
}
