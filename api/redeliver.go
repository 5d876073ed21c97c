package api

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/labstack/echo/v4"

	"countersign/api/actions"
	"countersign/api/exchange"
	"countersign/api/problem"
	"countersign/approvals"
	"countersign/db/callbacks"
	"countersign/internal/text/shorten"
)

// maxBulk bounds the ids in one bulk request.
const maxBulk = 200

// RedeliverDelivery schedules a delivery to be sent again.
func (o operations) RedeliverDelivery(c echo.Context, id string) error {
	ctx, x := requestOf(c)
	d, err := o.redeliver(ctx, x, id)
	if err != nil {
		return err
	}
	shown := o.showDelivery(x, d)
	a := acceptedResponse(shown)
	a.header.Set("Location", shown.Links.Self)
	return a.write(c.Response())
}

// redeliver checks the client's access and schedules one delivery to be sent again.
func (o operations) redeliver(ctx context.Context, x *exchange.Exchange, id string) (callbacks.Delivery, error) {
	d, err := o.delivery(ctx, x, id)
	if err != nil {
		return d, err
	}
	if err := mayManage(x, d.Caller); err != nil {
		return d, err
	}
	return actions.Redeliver(ctx, o.store, x.Config, d, x.Actor())
}

// deliveryRange selects deliveries by time and state.
type deliveryRange struct {
	since, until time.Time
	states       []approvals.CallbackState
}

func (o operations) parseRange(since, until string, states []DeliveryState) (deliveryRange, error) {
	s := deliveryRange{states: []approvals.CallbackState{approvals.CallbackExhausted}}
	var err error
	if s.since, err = bodyTime("#/since", since); err != nil {
		return s, err
	}
	if s.until, err = bodyTime("#/until", until); err != nil {
		return s, err
	}
	if s.until.IsZero() {
		s.until = o.now()
	}
	if !s.until.After(s.since) {
		return s, problem.List(problem.ValidationFailed, []problem.Item{{Pointer: "#/until", Detail: "must be later than since"}})
	}
	for i, state := range states {
		if !slices.Contains(deliveryStates(), state) {
			return s, problem.List(problem.ValidationFailed, []problem.Item{{Pointer: fmt.Sprintf("#/states/%d", i), Detail: unknownState(string(state), deliveryStates())}})
		}
	}
	if len(states) > 0 {
		s.states = states
	}
	return s, nil
}

const (
	// maxRecovered is the most deliveries that the store reschedules in one call.
	maxRecovered = 10_000
	// responseReserve is the part of the request's timeout that is kept for the response.
	responseReserve = 3 * time.Second
)

// recoverEndpoint reschedules as many deliveries as time allows. Those stay scheduled even if the request fails later.
func (o operations) recoverEndpoint(ctx context.Context, x *exchange.Exchange, id string, s deliveryRange) (count int, complete bool, err error) {
	e, err := o.managedEndpoint(ctx, x, id)
	switch {
	case err != nil:
		return 0, false, err
	case e.Disabled():
		return 0, false, callbacks.ErrEndpointDisabled
	}
	if err := actions.CheckRedelivery(x.Config, e); err != nil {
		return 0, false, err
	}
	short, cancel := reserveTime(ctx, responseReserve)
	defer cancel()
	count, err = o.store.Recover(short, e.ID, s.since, s.until, s.states, x.Actor())
	late := errors.Is(err, context.DeadlineExceeded) && ctx.Err() == nil
	if err != nil && (!late || count == 0) {
		return 0, false, fmt.Errorf("recover endpoint %s: %w", e.ID, err)
	}
	return count, !late && count < maxRecovered, nil
}

// reserveTime returns a context that ends earlier than ctx by rest.
func reserveTime(ctx context.Context, rest time.Duration) (context.Context, context.CancelFunc) {
	end, limited := ctx.Deadline()
	if !limited {
		return context.WithCancel(ctx)
	}
	return context.WithDeadline(ctx, end.Add(-rest))
}

// RedeliverDeliveries schedules several deliveries to be sent again.
func (o operations) RedeliverDeliveries(c echo.Context) error {
	ctx, x := requestOf(c)
	var body BulkRequest
	if err := c.Bind(&body); err != nil {
		return err
	}
	if err := checkBulk(body); err != nil {
		return err
	}
	if len(body.Ids) > 0 {
		return o.redeliverAll(c, body.Ids)
	}
	s, err := o.parseRange(body.Since, body.Until, body.States)
	if err != nil {
		return err
	}
	if body.Ticket != "" {
		return o.redeliverTicket(c, body.Ticket, s)
	}
	count, complete, err := o.recoverEndpoint(ctx, x, body.Endpoint, s)
	if err != nil {
		return err
	}
	return acceptedResponse(Redelivered{Count: count, Complete: complete, Problems: []RedeliveryProblem{}}).write(c.Response())
}

// checkBulk checks that a bulk request selects deliveries in exactly one way.
func checkBulk(body BulkRequest) error {
	filtered := body.Since != "" || body.Until != "" || len(body.States) > 0
	ways := 0
	for _, given := range []bool{len(body.Ids) > 0, body.Endpoint != "", body.Ticket != ""} {
		if given {
			ways++
		}
	}
	var pointer, why string
	switch {
	case ways != 1:
		pointer, why = "#", "give exactly one of ids, endpoint and ticket"
	case len(body.Ids) > maxBulk:
		pointer, why = "#/ids", fmt.Sprintf("has %d items, at most %d are allowed", len(body.Ids), maxBulk)
	case len(body.Ids) > 0 && filtered:
		pointer, why = "#/ids", "must not be combined with since, until or states"
	case body.Endpoint != "" && body.Since == "":
		pointer, why = "#/since", "is required with endpoint"
	default:
		return nil
	}
	return problem.List(problem.ValidationFailed, []problem.Item{{Pointer: pointer, Detail: why}})
}

// redeliverAll reschedules each delivery it can, and lists a problem for each of the others.
func (o operations) redeliverAll(c echo.Context, ids []string) error {
	ctx, x := requestOf(c)
	out := Redelivered{Complete: true, Problems: []RedeliveryProblem{}}
	for _, id := range ids {
		_, err := o.redeliver(ctx, x, id)
		if err == nil {
			out.Count++
			continue
		}
		f := classify(err)
		if f.Status() >= 500 {
			return err
		}
		out.Problems = append(out.Problems, RedeliveryProblem{ID: shorten.Bytes(id, problem.MaxEcho), Code: f.Code, Detail: f.Detail})
	}
	return acceptedResponse(out).write(c.Response())
}

// redeliverTicket reschedules the matching deliveries of one ticket. There are few, so it reads a single page.
func (o operations) redeliverTicket(c echo.Context, ticket string, s deliveryRange) error {
	ctx, x := requestOf(c)
	if !approvals.ValidTicketID(ticket) {
		return problem.NoTicket()
	}
	found, err := o.store.Deliveries(ctx, callbacks.DeliveryFilter{TicketID: ticket, Since: s.since, Until: s.until, Limit: maxBulk})
	if err != nil {
		return fmt.Errorf("list deliveries of %s: %w", ticket, err)
	}
	var ids []string
	for _, d := range found {
		if seesCaller(x, d.Caller) && slices.Contains(s.states, d.State) {
			ids = append(ids, d.MessageID)
		}
	}
	return o.redeliverAll(c, ids)
}
