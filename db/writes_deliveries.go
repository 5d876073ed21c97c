package db

import (
	"fmt"
	"time"

	"github.com/jackc/pgx/v5"

	"countersign/approvals"
)

// owed is a callback that an event owes.
type owed struct {
	event           approvals.Event
	id, url, caller string
	sealed          []byte
}

// attempted is an attempt with what its event does not say.
type attempted struct {
	event   approvals.Event
	rec     AttemptRecord
	snippet []byte
}

// waiting is a question for what waits at an endpoint.
type waiting struct {
	endpointID  string
	concurrency int
	answer      *bool
}

func (w *writes) queueOwed() {
	c := &columns{}
	column(c, w.owed, func(x owed) string { return x.event.TicketID })
	column(c, w.owed, func(x owed) int64 { return x.event.Seq })
	column(c, w.owed, func(x owed) string { return x.id })
	column(c, w.owed, func(x owed) string { return string(x.event.Type) })
	column(c, w.owed, func(x owed) string { return x.url })
	column(c, w.owed, func(x owed) string { return endpointOf(x.caller, x.url) })
	column(c, w.owed, func(x owed) []byte { return x.sealed })
	column(c, w.owed, func(x owed) time.Time { return x.event.At })
	w.Queue(`INSERT INTO deliveries
		(ticket_id, seq, message_id, event_type, url, endpoint_id, payload, sealed, state, attempts, next_attempt_at, created_at)
		SELECT ticket_id, seq, id, event_type, url, endpoint_id, '', sealed, 'pending', 0, at, at
		FROM unnest($1::text[], $2::bigint[], $3::text[], $4::text[], $5::text[], $6::text[], $7::bytea[], $8::timestamptz[])
		AS u(ticket_id, seq, id, event_type, url, endpoint_id, sealed, at)`, c.args...)
}

// queueLeases writes claims down.
func (w *writes) queueLeases() {
	c := &columns{}
	column(c, w.leases, func(x DeliveryClaim) string { return x.TicketID })
	column(c, w.leases, func(x DeliveryClaim) int64 { return x.Seq })
	column(c, w.leases, func(x DeliveryClaim) string { return x.ClaimedBy })
	column(c, w.leases, func(x DeliveryClaim) time.Time { return x.ClaimedUntil })
	w.update(len(w.leases), `UPDATE deliveries d SET claimed_by = u.worker, claimed_until = u.until, trigger = 'auto'
		FROM unnest($1::text[], $2::bigint[], $3::text[], $4::timestamptz[]) AS u(ticket_id, seq, worker, until)
		WHERE d.ticket_id = u.ticket_id AND d.seq = u.seq`, c.args...)
}

// queueEnded frees deliveries after an attempt, and notes what came of it.
func (w *writes) queueEnded() {
	c := &columns{}
	type ev = approvals.Event
	column(c, w.ended, func(e ev) string { return e.TicketID })
	column(c, w.ended, func(e ev) int64 { return e.Data.Delivery.Seq })
	column(c, w.ended, func(e ev) string { return afterAttempt[e.Type] })
	column(c, w.ended, func(e ev) int32 { return int32(e.Data.Delivery.Number) }) //nolint:gosec // there are few attempts
	column(c, w.ended, func(e ev) *time.Time { return null(e.Data.Delivery.NextAt) })
	w.update(len(w.ended), `UPDATE deliveries d SET state = u.state, attempts = u.number, next_attempt_at = u.next_at, claimed_by = NULL, claimed_until = NULL
		FROM unnest($1::text[], $2::bigint[], $3::text[], $4::int[], $5::timestamptz[]) AS u(ticket_id, seq, state, number, next_at)
		WHERE d.ticket_id = u.ticket_id AND d.seq = u.seq AND d.attempts = u.number - 1`, c.args...)
}

// afterAttempt is the state of a delivery after an event about an attempt.
var afterAttempt = map[approvals.EventType]string{
	approvals.EventCallbackDelivered: "delivered", approvals.EventCallbackExhausted: "exhausted",
	approvals.EventCallbackFailed: "pending",
}

// queueAttempts keeps attempts: what is recorded of them, and of the others what their events say. Those may be there already, with more.
func (w *writes) queueAttempts() {
	rows := w.attempts
	recorded := make(map[string]bool, len(rows))
	for _, x := range rows {
		recorded[x.event.TicketID] = true
	}
	for _, e := range w.ended {
		if !recorded[e.TicketID] {
			rows = append(rows, attempted{event: e, rec: AttemptRecord{Delivery: Delivery{Trigger: Auto}}})
		}
	}
	c := &columns{}
	type at = attempted
	column(c, rows, func(x at) string { return x.event.TicketID })
	column(c, rows, func(x at) int64 { return x.event.Data.Delivery.Seq })
	column(c, rows, func(x at) int32 { return int32(x.event.Data.Delivery.Number) }) //nolint:gosec // there are few attempts
	column(c, rows, func(x at) time.Time { return x.event.At })
	column(c, rows, func(x at) int32 { return int32(x.event.Data.Delivery.Status) }) //nolint:gosec // three digits
	column(c, rows, func(x at) string { return x.event.Data.Delivery.Error })
	column(c, rows, func(x at) int64 { return x.event.Data.Delivery.DurationMS })
	column(c, rows, func(x at) *time.Time { return null(x.event.Data.Delivery.NextAt) })
	column(c, rows, func(x at) string { return string(x.rec.Delivery.Trigger) })
	column(c, rows, func(x at) string { return x.rec.Class })
	column(c, rows, func(x at) string { return x.rec.Address })
	column(c, rows, func(x at) *int64 { return x.phase(x.rec.DNS) })
	column(c, rows, func(x at) *int64 { return x.phase(x.rec.Connect) })
	column(c, rows, func(x at) *int64 { return x.phase(x.rec.TLS) })
	column(c, rows, func(x at) *int64 { return x.phase(x.rec.FirstByte) })
	column(c, rows, func(x at) []byte { return x.snippet })
	w.Queue(`INSERT INTO delivery_attempts (ticket_id, seq, number, at, status, error, duration_ms, next_at, trigger, class, address,
			dns_ms, connect_ms, tls_ms, first_byte_ms, snippet)
		SELECT * FROM unnest($1::text[], $2::bigint[], $3::int[], $4::timestamptz[], $5::int[], $6::text[], $7::bigint[], $8::timestamptz[],
			$9::text[], $10::text[], $11::text[], $12::bigint[], $13::bigint[], $14::bigint[], $15::bigint[], $16::bytea[])
		ON CONFLICT (ticket_id, seq, number) DO NOTHING`, c.args...)
}

// phase is in milliseconds; null where only the event tells of the attempt.
func (x attempted) phase(d time.Duration) *int64 {
	if x.rec.Delivery.TicketID == "" {
		return nil
	}
	ms := d.Milliseconds()
	return &ms
}

// queueWaiting finds out whether something is due at an endpoint that nobody is sending, and that may have found no room: half as many
// are being sent there as may be, or it has been due for a while. Any other has a job that is about to come.
func (w *writes) queueWaiting() {
	asked := make(map[string][]*bool, 1)
	for _, x := range w.waiting {
		if asked[x.endpointID] = append(asked[x.endpointID], x.answer); len(asked[x.endpointID]) > 1 {
			continue // one look answers all who ask
		}
		w.Queue(`SELECT coalesce((SELECT d.next_attempt_at FROM deliveries d WHERE d.endpoint_id = $1 AND d.state = 'pending'
			AND (d.claimed_until IS NULL OR d.claimed_until <= statement_timestamp()) ORDER BY d.next_attempt_at LIMIT 1)
			<= statement_timestamp() - CASE WHEN 2 * `+claimedNow+` >= $2 THEN interval '0' ELSE $3 END, false)`, x.endpointID, x.concurrency, jobFor).QueryRow(func(row pgx.Row) error {
			var waiting bool
			if err := row.Scan(&waiting); err != nil {
				return fmt.Errorf("look who waits at the endpoint: %w", err)
			}
			for _, answer := range asked[x.endpointID] {
				*answer = waiting
			}
			return nil
		})
	}
}
