package callbacks

import (
	"context"
	"fmt"

	"github.com/google/uuid"

	"countersign/approvals"
	"countersign/audit"
	"countersign/db/execution"
	"countersign/db/pg"
	"countersign/db/tickets"
	"countersign/internal/call/facts"
)

// wasDelivered holds if the receiver has accepted the delivery d before. A failed repeat does not undo that.
const wasDelivered = `EXISTS (SELECT FROM delivery_attempts a WHERE a.ticket_id = d.ticket_id AND a.seq = d.seq AND a.status BETWEEN 200 AND 299)`

var (
	insertDeliveries = pg.NewBulk(`WITH bodies AS (INSERT INTO callback_bodies (ticket_id, seq, sealed) SELECT ticket_id, seq, sealed FROM $rows)
		INSERT INTO deliveries (ticket_id, seq, message_id, event_type, url, endpoint_id, created_at, next_attempt_at, payload, state, attempts)
		SELECT ticket_id, seq, message_id, event_type, url, endpoint_id, created_at, created_at, '', 'pending', 0 FROM $rows`,
		`ticket_id text, seq bigint, message_id text, event_type text, url text, endpoint_id text, sealed bytea, created_at timestamptz`)
	requestAttempts = pg.NewBulk(`UPDATE deliveries d SET state = 'pending', next_attempt_at = u.at, trigger = 'manual'
		FROM $rows WHERE d.ticket_id = u.ticket_id AND d.seq = u.seq`,
		`ticket_id text, seq bigint, at timestamptz`).Guard("deliveries")
	endAttempts = pg.NewBulk(`UPDATE deliveries d SET state = CASE WHEN u.state = 'exhausted' AND `+wasDelivered+` THEN 'delivered' ELSE u.state END,
		attempts = u.number, next_attempt_at = u.next_at, claimed_by = NULL, claimed_until = NULL
		FROM $rows WHERE d.ticket_id = u.ticket_id AND d.seq = u.seq AND d.attempts = u.number - 1`,
		`ticket_id text, seq bigint, state text, number int, next_at timestamptz`).Guard("deliveries")
	// RecordAttempt adds its detailed row first. The row that callbackHook derives from the event is then ignored.
	insertAttempts = pg.NewBulk(`INSERT INTO delivery_attempts ($names) SELECT * FROM $rows ON CONFLICT (ticket_id, seq, number) DO NOTHING`, `
		ticket_id text, seq bigint, number int, at timestamptz, status int, error text, duration_ms bigint, next_at timestamptz,
		trigger text, class text, address text, dns_ms bigint, connect_ms bigint, tls_ms bigint, first_byte_ms bigint, snippet bytea`)
)

// attemptValues returns the values of insertAttempts that come from the event: ticket_id to next_at.
func attemptValues(e approvals.Event) []any {
	a := e.Data.Delivery
	return []any{e.TicketID, a.Seq, a.Number, e.At, a.Status, a.Error, a.DurationMS, pg.Null(a.NextAt)}
}

// stateAfterAttempt maps the event of an attempt to the new state of its delivery.
var stateAfterAttempt = map[approvals.EventType]string{
	approvals.EventCallbackDelivered: "delivered",
	approvals.EventCallbackExhausted: "exhausted",
	approvals.EventCallbackFailed:    "pending",
}

// callbackHook keeps the delivery tables in step with a transition. It updates the deliveries that
// the events report on, and creates those that the effects ask for.
func (s *Store) callbackHook(ctx context.Context, tx *tickets.Tx, c *tickets.Change) error {
	for _, e := range c.Transition.Events {
		switch a := e.Data.Delivery; {
		case a == nil:
		case e.Type == approvals.EventRedeliveryRequested:
			tx.AddRow(requestAttempts, e.TicketID, a.Seq, e.At)
		default:
			tx.AddRow(endAttempts, e.TicketID, a.Seq, stateAfterAttempt[e.Type], a.Number, pg.Null(a.NextAt))
			tx.AddRow(insertAttempts, append(attemptValues(e), string(Auto), "", "", nil, nil, nil, nil, nil)...)
		}
		if e.Type == approvals.EventCallbackExhausted {
			if err := s.noteDeadLetter(ctx, tx, e); err != nil {
				return err
			}
		}
	}
	first := c.Transition.Events[0].Seq
	for _, effect := range c.Transition.Effects {
		if d, ok := effect.(approvals.Deliver); ok && d.Seq >= first { // a lower Seq retries an existing delivery
			if err := s.queueDelivery(tx, c.Transition, c.Transition.Events[d.Seq-first], c.Entries[d.Seq-first]); err != nil {
				return err
			}
		}
	}
	return nil
}

// queueDelivery renders, encrypts and stores the callback for an event.
func (s *Store) queueDelivery(tx *tickets.Tx, tr approvals.Transition, e approvals.Event, signed audit.Entry) error {
	t := tr.Ticket
	evidence, err := execution.EventEvidence(s.execution, t, signed)
	if err != nil {
		return err
	}
	var dir approvals.Directory
	if s.directory != nil {
		dir = s.directory()
	}
	payload, err := t.CallbackWithFacts(e.Named(dir), tr.Result, s.publicURL, evidence, facts.Of(t, dir, s.execution.SetBack()))
	if err != nil {
		return fmt.Errorf("render callback for event %d: %w", e.Seq, err)
	}
	id, err := uuid.NewV7()
	if err != nil {
		return fmt.Errorf("generate a message id: %w", err)
	}
	sealed, err := s.sealPayload(t, e.Seq, payload, evidence.Receipt)
	if err != nil {
		return err
	}
	tx.AddRow(insertDeliveries, t.ID, e.Seq, approvals.MessageID(id), string(e.Type), t.Callback.URL, endpointOf(t.Caller, t.Callback.URL), sealed, e.At)
	return nil
}
