package callbacks

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"countersign/approvals"
	"countersign/db/tickets"
)

// Redeliver makes a delivery due now, whatever its state, and returns it. The message keeps its id, and the attempt
// replaces the next scheduled one. A request during an attempt causes another attempt, unless the current one succeeds.
// Two requests before anything is sent count as one. It ends any pause of the endpoint.
//
// Errors: CodeNotFound; ErrEndpointDisabled; CodeConflict after [approvals.MaxAttempts].
func (s *Store) Redeliver(ctx context.Context, messageID string, actor approvals.Actor) (Delivery, error) {
	d, err := s.DeliveryByID(ctx, messageID)
	if err == nil {
		err = s.endPause(ctx, d.EndpointID)
	}
	if err == nil {
		err = s.redeliver(ctx, messageID, actor, nil)
	}
	if err != nil {
		return d, err
	}
	return s.DeliveryByID(ctx, messageID)
}

// redeliver requests another attempt. write is the write function of the change's hook, or nil.
func (s *Store) redeliver(ctx context.Context, messageID string, actor approvals.Actor, write func(context.Context, *tickets.Tx, *tickets.Change) error) error {
	d, err := s.DeliveryByID(ctx, messageID)
	if err != nil {
		return err
	}
	var current deliveryState
	_, err = tickets.Commit(ctx, s.tickets, &tickets.Change{
		Ref: tickets.Ref{ID: d.TicketID}, Exclusive: true,
		Hook: tickets.Hook{Read: func(tx *tickets.Tx) { current.queueRead(tx, d, 0) }, Write: write},
		Decide: func(t approvals.Ticket, now time.Time) (approvals.Transition, error) {
			switch {
			case current.endpoint.Disabled():
				return approvals.Transition{}, ErrEndpointDisabled
			case current.delivery.State == approvals.CallbackPending && current.delivery.Trigger == Manual:
				return approvals.Transition{}, nil
			}
			return t.RequestRedelivery(actor, d.Seq, current.delivery.Attempts+1, now)
		},
	})
	return err
}

const (
	// recoverBatch is how many deliveries one query reads. maxRecovered is the limit for one call of Recover.
	recoverBatch = 200
	maxRecovered = 10_000
)

// Recover calls [Store.Redeliver] for the deliveries of an endpoint that were created in [since, until) and are in one
// of the states. No states means exhausted. It returns how many it redelivered, at most 10,000, and records that as an
// endpoint event. The count is also valid with an error.
//
// Errors: CodeNotFound; ErrEndpointDisabled.
func (s *Store) Recover(ctx context.Context, endpointID string, since, until time.Time, states []approvals.CallbackState, actor approvals.Actor) (count int, err error) {
	if err := s.endPause(ctx, endpointID); err != nil {
		return 0, err
	}
	if len(states) == 0 {
		states = []approvals.CallbackState{approvals.CallbackExhausted}
	}
	f := DeliveryFilter{EndpointID: endpointID, Since: since, Until: until, Limit: recoverBatch}
	for count < maxRecovered && err == nil {
		var page []Delivery
		if page, err = s.Deliveries(ctx, f); err != nil || len(page) == 0 {
			break
		}
		f.After = page[len(page)-1].MessageID
		page = slices.DeleteFunc(page, func(d Delivery) bool { return !slices.Contains(states, d.State) })
		for _, d := range page {
			if err = s.redeliver(ctx, d.MessageID, actor, nil); approvals.ErrorCode(err) != "" {
				err = nil
				continue // it reached the attempt limit or no longer exists
			}
			if err != nil {
				break
			}
			count++
		}
	}
	eventErr := s.auditlog.NoteServiceEvent(context.WithoutCancel(ctx), EndpointStream(endpointID), EndpointRedelivered, actor, map[string]any{
		"count": count, "since": since, "until": until, "states": states, "complete": err == nil && count < maxRecovered,
	})
	if err != nil {
		err = fmt.Errorf("recover deliveries of %s: %w", endpointID, err)
	}
	return count, errors.Join(err, eventErr)
}
