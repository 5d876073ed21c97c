package callbacks

import (
	"context"
	"fmt"
	"time"

	"github.com/jackc/pgx/v5"

	"countersign/approvals"
	"countersign/db/auditlog"
	"countersign/db/encryption"
	"countersign/db/pg"
	"countersign/db/tickets"
	"countersign/internal/health"
)

// AttemptRecord describes an attempt made under a claim, beyond what its event records.
type AttemptRecord struct {
	// Delivery is the delivery as it was claimed.
	Delivery Delivery
	// OK means that the receiver accepted the callback.
	OK bool
	// Uncharged means that nothing was sent, so the attempt does not affect the endpoint's health.
	Uncharged bool
	// Class, Address, the phases and the Snippet are stored for troubleshooting.
	Class, Address               string
	DNS, Connect, TLS, FirstByte time.Duration
	Snippet                      []byte
	// Hold is the pause that the endpoint asked for, or zero.
	Hold time.Duration
	// Disable is the reason to disable the endpoint, or empty.
	Disable string
	// Concurrency is the endpoint's concurrency limit.
	Concurrency int
	// Limits are those under which the delivery was claimed.
	Limits health.Limits
	// The endpoint is disabled after all attempts have failed for DisableAfter, or after its
	// circuit breaker has opened DisableTrips times in a row. Zero means never.
	DisableAfter time.Duration
	DisableTrips int
}

// Recorded is the effect of an attempt on its endpoint.
type Recorded struct {
	// Endpoint is the endpoint afterwards.
	Endpoint Endpoint
	// Tripped and Closed mean that the attempt opened or closed the circuit breaker. Disabled means
	// that it disabled the endpoint, and Exhausted that the delivery was given up.
	Tripped, Closed, Disabled, Exhausted bool
	// Waiting means that the endpoint has due deliveries that no worker is sending.
	Waiting bool
}

// RecordAttempt is Advance for the end of an attempt. One transaction writes the event and the
// attempt, releases the delivery and updates the endpoint's health. decide gets the current
// delivery, whose Trigger is Manual if a redelivery was requested in the meantime.
//
// If another worker has taken over the claim, the result is CodeConflict and nothing is written,
// unless the receiver accepted the callback.
func (s *Store) RecordAttempt(ctx context.Context, rec AttemptRecord, decide func(approvals.Ticket, Delivery, time.Time) (approvals.Transition, error)) (Recorded, error) {
	var out Recorded
	var current deliveryState
	var healthSkipped bool
	write := func(ctx context.Context, tx *tickets.Tx, c *tickets.Change) error {
		out, healthSkipped = Recorded{Endpoint: current.endpoint.Endpoint}, false
		switch {
		case c.Transition.Empty():
			return nil
		case tx.Exclusive:
			out.Exhausted = c.Transition.Events[0].Type == approvals.EventCallbackExhausted
			if err := s.writeHealth(ctx, tx, rec, &out, c.Transition.Events[0]); err != nil {
				return err
			}
		case out.Endpoint.healthy(current.now):
			out.Waiting, healthSkipped = current.endpoint.backlog, true
		default:
			c.Block() // the health write needs the endpoint's lock
			return nil
		}
		return s.queueAttempt(tx, rec, c.Transition)
	}
	_, err := tickets.Commit(ctx, s.tickets, &tickets.Change{
		Ref:       tickets.Ref{ID: rec.Delivery.TicketID},
		Exclusive: !rec.OK || rec.Hold != 0 || rec.Disable != "" || s.successes.startWrite(rec.Delivery.EndpointID),
		Hook:      tickets.Hook{Read: func(tx *tickets.Tx) { current.queueRead(tx, rec.Delivery, rec.Concurrency) }, Write: write},
		Decide: func(t approvals.Ticket, now time.Time) (approvals.Transition, error) {
			if err := rec.checkClaim(current.delivery); err != nil {
				return approvals.Transition{}, err
			}
			tr, err := decide(t, current.delivery, now)
			rec.setRef(tr.Events)
			return tr, err
		},
	})
	if err == nil && healthSkipped {
		s.successes.add(rec.Delivery.EndpointID)
	}
	return out, err
}

// setRef sets the Actor.Ref of the attempt's event: "MESSAGE-ID", or "MESSAGE-ID/CLASS" after a
// failure. It signs the two facts that audit.deliveries shows and the event's data lacks. Stored
// events have them there, so the verifier reads only this form.
func (rec AttemptRecord) setRef(events []approvals.Event) {
	ref := rec.Delivery.MessageID
	if rec.Class != "" {
		ref += "/" + rec.Class
	}
	for i, e := range events {
		if e.Data.Delivery != nil {
			events[i].Actor.Ref = ref
		}
	}
}

// deliveryState is a delivery and its endpoint, read under the lock of the ticket.
type deliveryState struct {
	endpoint *endpointState
	delivery Delivery
	now      time.Time
}

// endpointState is an endpoint, and the value of hasBacklog.
type endpointState struct {
	Endpoint
	backlog bool
}

// ownJobGrace is how long a due delivery is left to its own job before another job may claim it.
const ownJobGrace = 300 * time.Millisecond

// hasBacklog holds if a due delivery at the endpoint $1 may have been refused a slot: half of the $2 slots are taken, or it
// has been due for $3. It is read before an attempt's slot is freed.
const hasBacklog = `coalesce((SELECT d.next_attempt_at FROM deliveries d WHERE d.endpoint_id = $1 AND d.state = 'pending'
	AND (d.claimed_until IS NULL OR d.claimed_until <= statement_timestamp()) ORDER BY d.next_attempt_at LIMIT 1)
	<= statement_timestamp() - CASE WHEN 2 * ` + countActiveClaims + ` >= $2 THEN interval '0' ELSE $3 END, false)`

// queueRead queues the queries that fill s. An exclusive transaction also locks the endpoint.
func (s *deliveryState) queueRead(tx *tickets.Tx, d Delivery, slots int) {
	query := `SELECT ` + endpointColumns + `, ` + hasBacklog + ` FROM callback_endpoints e WHERE e.id = $1`
	if tx.Exclusive {
		query += ` FOR NO KEY UPDATE`
	}
	s.endpoint = tickets.QueueShared(tx, query, func(row pgx.Row) (e endpointState, err error) {
		e.Endpoint, err = scanEndpointAnd(row, &e.backlog)
		if err != nil {
			return e, fmt.Errorf("read endpoint %s: %w", d.EndpointID, err)
		}
		return e, nil
	}, d.EndpointID, slots, ownJobGrace)
	tx.Queue(`SELECT `+deliveryColumns+`, clock_timestamp()`+fromDeliveries+`WHERE d.ticket_id = $1 AND d.seq = $2`, d.TicketID, d.Seq).QueryRow(func(row pgx.Row) (err error) {
		s.delivery, err = scanDeliveryAnd(row, &s.now)
		if err != nil {
			return fmt.Errorf("read the delivery: %w", err)
		}
		return nil
	})
}

// checkClaim returns a conflict if the delivery is no longer the one that was claimed.
func (rec AttemptRecord) checkClaim(current Delivery) error {
	d := rec.Delivery
	if current.State != approvals.CallbackPending || current.Attempts != d.Attempts || (!rec.OK && current.ClaimedBy != d.ClaimedBy) {
		return &approvals.Error{Code: approvals.CodeConflict, Message: "another worker has taken over this attempt"}
	}
	return nil
}

// queueAttempt stores an attempt with the details that its event does not have.
func (s *Store) queueAttempt(tx *tickets.Tx, rec AttemptRecord, tr approvals.Transition) (err error) {
	e := tr.Events[0]
	var snippet []byte
	if len(rec.Snippet) > 0 {
		if snippet, err = encryption.Seal(s.box, rec.Snippet, tr.Ticket.Call.Key, rec.Delivery.TicketID, snippetField(e.Data.Delivery.Number), rec.Delivery.Seq); err != nil {
			return err
		}
	}
	tx.AddRow(insertAttempts, append(attemptValues(e), string(rec.Delivery.Trigger), rec.Class, rec.Address,
		rec.DNS.Milliseconds(), rec.Connect.Milliseconds(), rec.TLS.Milliseconds(), rec.FirstByte.Milliseconds(), snippet)...)
	return nil
}

// writeHealth updates the locked endpoint's health, and checks whether it has due deliveries.
func (s *Store) writeHealth(ctx context.Context, tx pgx.Tx, rec AttemptRecord, out *Recorded, e approvals.Event) error {
	before := out.Endpoint
	before.Health = before.Health.Well(s.successes.take(before.ID), e.At, rec.Limits)
	after := rec.appliedTo(before, e.At)
	out.Tripped = after.Health.Trips > before.Health.Trips
	out.Closed = before.Health.Trips > 0 && after.Health.Trips == 0
	err := tx.QueryRow(ctx, `UPDATE callback_endpoints e SET health = $2, held_until = $3, failing_since = $4, failures = $5, succeeded_at = $6, failed_at = $7
		WHERE id = $1 RETURNING EXISTS (SELECT FROM deliveries d WHERE d.endpoint_id = e.id AND d.state = 'pending'
			AND d.next_attempt_at <= statement_timestamp() AND (d.claimed_until IS NULL OR d.claimed_until <= clock_timestamp()))`,
		after.ID, after.Health, pg.Null(after.HeldUntil), pg.Null(after.FailingSince), after.Failures, pg.Null(after.SucceededAt), pg.Null(after.FailedAt)).Scan(&out.Waiting)
	if err != nil {
		return fmt.Errorf("write endpoint health: %w", err)
	}
	out.Endpoint = after
	firstTrip := out.Tripped && after.Health.Trips == 1
	if firstTrip || out.Closed {
		if err := s.noteBreaker(ctx, tx, rec, out, e); err != nil {
			return err
		}
	}
	if why := rec.disableReason(after, e.At); why != "" && !before.Disabled() {
		out.Disabled, out.Endpoint.DisabledAt, out.Endpoint.DisabledWhy, out.Endpoint.DisabledBy = true, e.At, why, e.Actor.Name
		return s.disable(ctx, tx, after.ID, e.Actor, why)
	}
	return nil
}

// appliedTo returns the endpoint with the result of the attempt counted.
func (rec AttemptRecord) appliedTo(e Endpoint, now time.Time) Endpoint {
	if rec.Uncharged {
		e.Health = e.Health.Forgo()
		return e
	}
	e.Health = e.Health.Done(rec.OK, now, rec.Limits)
	if rec.Hold > 0 && now.Add(rec.Hold).After(e.HeldUntil) {
		e.HeldUntil = now.Add(rec.Hold)
	}
	if rec.OK {
		e.Failures, e.FailingSince, e.SucceededAt = 0, time.Time{}, now
		return e
	}
	if e.Failures == 0 {
		e.FailingSince = now
	}
	e.Failures, e.FailedAt = e.Failures+1, now
	return e
}

// minFailuresToDisable is the least number of failures after which DisableAfter applies.
const minFailuresToDisable = 3

// disableReason returns why the endpoint must be disabled, or "".
func (rec AttemptRecord) disableReason(e Endpoint, now time.Time) string {
	switch {
	case rec.Disable != "":
		return rec.Disable
	case rec.DisableAfter > 0 && e.Failures >= minFailuresToDisable && now.Sub(e.FailingSince) >= rec.DisableAfter:
		return fmt.Sprintf("every attempt has failed since %s", e.FailingSince.Format(time.RFC3339))
	case rec.DisableTrips > 0 && e.Health.Trips >= rec.DisableTrips:
		return fmt.Sprintf("its circuit breaker opened %d times in a row without a successful attempt", e.Health.Trips)
	}
	return ""
}

// noteBreaker records that the circuit breaker opened for the first time in a row, or closed again.
func (s *Store) noteBreaker(ctx context.Context, tx pgx.Tx, rec AttemptRecord, out *Recorded, e approvals.Event) error {
	typ := EndpointTripped
	if out.Closed {
		typ = EndpointRecovered
	}
	return auditlog.AppendEvent(ctx, s.auditlog, tx, EndpointStream(out.Endpoint.ID), typ, e.Actor, map[string]any{"message_id": rec.Delivery.MessageID})
}
