package api

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/labstack/echo/v4"

	"countersign/api/exchange"
	"countersign/api/problem"
	"countersign/approvals"
	"countersign/db/callbacks"
	"countersign/db/tickets"
	"countersign/internal/call/resultbody"
	"countersign/internal/text/lenient"
)

func noDelivery() *problem.Error { return problem.New(problem.NotFound, "there is no such delivery") }

// deliveryStates returns the callback states that a delivery can have.
func deliveryStates() []approvals.CallbackState {
	return []approvals.CallbackState{approvals.CallbackPending, approvals.CallbackDelivered, approvals.CallbackExhausted}
}

// ListDeliveries lists the deliveries that the client may see, newest first.
func (o operations) ListDeliveries(c echo.Context, p ListDeliveriesParams) error {
	x := exchange.Of(c.Request().Context())
	f := callbacks.DeliveryFilter{EndpointID: p.Endpoint, TicketID: p.Ticket}
	caller, none := callerFilter(x, p.Caller)
	f.Caller = caller
	if none || p.Endpoint != "" && !endpointID.MatchString(p.Endpoint) || p.Ticket != "" && !approvals.ValidTicketID(p.Ticket) {
		return privateResponse(DeliveryList{Items: []Delivery{}}).write(c.Response())
	}
	return o.respondDeliveries(c, f, deliveryParams{p.State, p.Since, p.Until, p.PageSize, p.PageToken})
}

// ListCallbackEndpointDeliveries lists the deliveries of an endpoint, newest first.
func (o operations) ListCallbackEndpointDeliveries(c echo.Context, id string, p ListCallbackEndpointDeliveriesParams) error {
	ctx, x := requestOf(c)
	e, err := o.endpoint(ctx, x, id)
	if err != nil {
		return err
	}
	return o.respondDeliveries(c, callbacks.DeliveryFilter{Caller: e.Caller, EndpointID: e.ID}, deliveryParams{p.State, p.Since, p.Until, p.PageSize, p.PageToken})
}

// deliveryParams are the parameters that both delivery lists share.
type deliveryParams struct{ state, since, until, size, token string }

func (o operations) respondDeliveries(c echo.Context, f callbacks.DeliveryFilter, p deliveryParams) error {
	ctx, x := requestOf(c)
	if f.State = approvals.CallbackState(p.state); p.state != "" && !slices.Contains(deliveryStates(), f.State) {
		return problem.BadParameter("state", "%s", unknownState(p.state, deliveryStates()))
	}
	var err error
	if f.Since, err = parseTime("since", p.since); err != nil {
		return err
	}
	if f.Until, err = parseTime("until", p.until); err != nil {
		return err
	}
	s, err := o.newPager(ctx, x, p.size, p.token, fmt.Sprintf("deliveries %q %q %q %q %d %d",
		f.Caller, f.EndpointID, f.TicketID, f.State, stamp(f.Since), stamp(f.Until)))
	if err != nil {
		return err
	}
	found, next, err := readPage(s, func(after string, limit int) ([]callbacks.Delivery, error) {
		f.After, f.Limit = after, limit
		return o.store.Deliveries(ctx, f)
	}, func(d callbacks.Delivery) (id, caller string) { return d.MessageID, d.Caller })
	if err != nil {
		return fmt.Errorf("list deliveries: %w", err)
	}
	out := DeliveryList{Items: make([]Delivery, 0, len(found))}
	for _, d := range found {
		out.Items = append(out.Items, o.showDelivery(x, d))
	}
	out.NextPageToken, err = o.nextPageToken(ctx, s, next)
	if err != nil {
		return err
	}
	return privateResponse(out).write(c.Response())
}

// delivery returns a delivery that the client may see. Any other is a 404.
func (o operations) delivery(ctx context.Context, x *exchange.Exchange, id string) (callbacks.Delivery, error) {
	if !messageID.MatchString(id) {
		return callbacks.Delivery{}, noDelivery()
	}
	d, err := o.store.DeliveryByID(ctx, id)
	switch {
	case approvals.ErrorCode(err) == approvals.CodeNotFound:
		return d, noDelivery()
	case err != nil:
		return d, fmt.Errorf("read delivery %s: %w", id, err)
	case !seesCaller(x, d.Caller):
		return callbacks.Delivery{}, noDelivery()
	}
	return d, nil
}

// GetDelivery shows a delivery and its attempts.
func (o operations) GetDelivery(c echo.Context, id string) error {
	ctx, x := requestOf(c)
	d, err := o.delivery(ctx, x, id)
	if err != nil {
		return err
	}
	attempts, err := o.store.Attempts(ctx, d.MessageID)
	if err != nil {
		return fmt.Errorf("read attempts of %s: %w", d.MessageID, err)
	}
	body := struct {
		Delivery
		AttemptLog []LoggedAttempt `json:"attempt_log"`
	}{Delivery: o.showDelivery(x, d), AttemptLog: make([]LoggedAttempt, 0, len(attempts))}
	withheld := resultbody.InCallback(d.Payload) != nil && o.mayReadResult(ctx, x, tickets.Ref{ID: d.TicketID}) != nil
	for _, a := range attempts {
		if withheld {
			a.Snippet = nil
		}
		body.AttemptLog = append(body.AttemptLog, showAttempt(a, x.SeesAll()))
	}
	return privateResponse(body).write(c.Response())
}

// showDelivery renders a delivery without its payload.
func (o operations) showDelivery(x *exchange.Exchange, d callbacks.Delivery) Delivery {
	self := o.publicURL + "/v1/deliveries/" + d.MessageID
	return Delivery{
		ID: d.MessageID, TicketID: d.TicketID, Sequence: d.Seq, Type: d.EventType, Caller: d.Caller, EndpointID: d.EndpointID,
		URL: shownURL(x, d.URL), State: d.State, Attempts: d.Attempts, Trigger: string(d.Trigger), NextAttemptAt: Timestamp{d.NextAttemptAt},
		Sending: d.ClaimedUntil.After(o.now()), CreatedAt: Timestamp{d.CreatedAt},
		Links: DeliveryLinks{
			Self: self, Redeliver: self + "/redeliver", Ticket: approvals.Links(d.TicketID, o.publicURL)["self"],
			Endpoint: o.publicURL + "/v1/callback-endpoints/" + d.EndpointID,
		},
	}
}

// showAttempt renders an attempt. Only operators and auditors get the IP address.
func showAttempt(a callbacks.Attempt, address bool) LoggedAttempt {
	out := LoggedAttempt{
		Number: a.Number, At: Timestamp{a.At}, Trigger: string(a.Trigger), Status: a.Status, Error: a.Error, Class: a.Class,
		DurationMs: a.Duration.Milliseconds(), NextAt: Timestamp{a.NextAt}, Response: strings.ToValidUTF8(string(a.Snippet), "\ufffd"),
		Timing: AttemptTiming{
			DNSMs: a.DNS.Milliseconds(), ConnectMs: a.Connect.Milliseconds(), TLSMs: a.TLS.Milliseconds(), FirstByteMs: a.FirstByte.Milliseconds(),
		},
	}
	if address {
		out.Address = a.Address
	}
	return out
}

// bodyTime parses a time in a request body. An empty string is the zero time.
func bodyTime(pointer, text string) (time.Time, error) {
	if text == "" {
		return time.Time{}, nil
	}
	t, valid := lenient.Time(text)
	if !valid || t.Year() < 1970 {
		return time.Time{}, problem.List(problem.ValidationFailed, []problem.Item{{Pointer: pointer, Detail: "must be a time such as 2026-03-02T09:00:00Z"}})
	}
	return t.UTC(), nil
}
