package callbacks

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/jackc/pgx/v5"

	"countersign/approvals"
	"countersign/db/encryption"
	"countersign/db/pg"
)

// Trigger says why an attempt is made.
type Trigger string

const (
	// Auto is an attempt of the retry schedule.
	Auto Trigger = "auto"
	// Manual is a requested redelivery.
	Manual Trigger = "manual"
)

// Delivery is a callback message, pending or finished.
type Delivery struct {
	TicketID string
	Seq      int64
	// MessageID is the same for all attempts.
	MessageID string
	EventType approvals.EventType
	Caller    string
	URL       string
	// EndpointID identifies the receiving endpoint.
	EndpointID string
	// Payload is the request body. Lists omit it.
	Payload  []byte
	State    approvals.CallbackState
	Attempts int
	// Trigger is the trigger of the next attempt.
	Trigger Trigger
	// NextAttemptAt is when the delivery is due. It is zero unless the delivery is pending.
	NextAttemptAt time.Time
	// ClaimedBy is the worker that holds the lease until ClaimedUntil, or empty.
	ClaimedBy    string
	ClaimedUntil time.Time
	CreatedAt    time.Time
}

// deliveryColumns are all columns except the payload.
const deliveryColumns = `d.ticket_id, d.seq, d.message_id, d.event_type, t.caller, d.url, coalesce(d.endpoint_id, ''), d.state, d.attempts, d.trigger,
	d.next_attempt_at, coalesce(d.claimed_by, ''), d.claimed_until, d.created_at`

const fromDeliveries = ` FROM deliveries d JOIN tickets t ON t.id = d.ticket_id `

func scanDelivery(r pgx.CollectableRow) (Delivery, error) { return scanDeliveryAnd(r) }

func scanDeliveryAnd(r pgx.Row, more ...any) (Delivery, error) {
	var d Delivery
	var next, until *time.Time
	targets := []any{
		&d.TicketID, &d.Seq, &d.MessageID, &d.EventType, &d.Caller, &d.URL, &d.EndpointID, &d.State, &d.Attempts, &d.Trigger,
		&next, &d.ClaimedBy, &until, &d.CreatedAt,
	}
	err := r.Scan(append(targets, more...)...)
	d.NextAttemptAt, d.ClaimedUntil, d.CreatedAt = pg.UTC(next), pg.UTC(until), d.CreatedAt.UTC()
	if d.EndpointID == "" { // the row predates the endpoint_id column
		d.EndpointID = endpointOf(d.Caller, d.URL)
	}
	return d, err
}

// DeliveryByID reads a delivery with its payload. It returns CodeNotFound if there is none.
func (s *Store) DeliveryByID(ctx context.Context, messageID string) (Delivery, error) {
	var p encryptedPayload
	d, err := scanDeliveryAnd(s.pool.QueryRow(ctx, `SELECT `+deliveryColumns+payloadColumns+fromDeliveries+`WHERE d.message_id = $1`, messageID), p.targets()...)
	if err != nil {
		return Delivery{}, pg.Classify(err)
	}
	d.Payload, err = s.payload(d, p)
	return d, err
}

// DeliveryFilter selects deliveries, newest first. Empty fields match everything.
type DeliveryFilter struct {
	Caller, EndpointID, TicketID string
	State                        approvals.CallbackState
	// Since (inclusive) and Until (exclusive) bound the creation time.
	Since, Until time.Time
	// After is the last message id of the previous page. Limit is the page size.
	After string
	Limit int
}

// Deliveries lists deliveries without their payloads. It sorts by message id, which starts with the creation time.
func (s *Store) Deliveries(ctx context.Context, f DeliveryFilter) ([]Delivery, error) {
	return pg.All(ctx, s.pool, "list deliveries", scanDelivery, `SELECT `+deliveryColumns+fromDeliveries+`
		WHERE ($1 = '' OR t.caller = $1) AND ($2 = '' OR d.endpoint_id = $2) AND ($3 = '' OR d.ticket_id = $3) AND ($4 = '' OR d.state = $4)
		AND d.created_at >= coalesce($5::timestamptz, '-infinity') -- deliveries_since is only for those who ask by time
		AND ($6::timestamptz IS NULL OR d.created_at < $6)
		AND d.message_id < coalesce(nullif($7, ''), 'n') -- behind every id
		ORDER BY d.message_id DESC LIMIT $8`,
		f.Caller, f.EndpointID, f.TicketID, string(f.State), pg.Null(f.Since), pg.Null(f.Until), f.After, f.Limit)
}

// RetriedDeliveries lists the newest deliveries that are pending after an attempt or for a failing endpoint, without their payloads.
func (s *Store) RetriedDeliveries(ctx context.Context, limit int) ([]Delivery, error) {
	return pg.All(ctx, s.pool, "list retried deliveries", scanDelivery, `SELECT `+deliveryColumns+fromDeliveries+`
		WHERE d.state = 'pending' AND (d.attempts > 0 OR d.endpoint_id IN (SELECT id FROM callback_endpoints WHERE failing_since IS NOT NULL))
		ORDER BY d.created_at DESC, d.message_id DESC LIMIT $1`, limit)
}

// Attempt is one try to send a delivery, and its result.
type Attempt struct {
	Number  int
	At      time.Time
	Trigger Trigger
	// Status is the HTTP status, or zero if there was no response. Error is a fixed text, or empty on success.
	Status int
	Error  string
	// Class is the kind of failure, such as "dns", "tls", "timeout" or "status".
	Class string
	// Address is the remote address of the connection. Do not show it to callers.
	Address string
	// Duration covers the whole attempt. The others are its phases; a phase that did not happen is zero.
	Duration, DNS, Connect, TLS, FirstByte time.Duration
	// NextAt is when the retry was scheduled, or zero if there is none.
	NextAt time.Time
	// Snippet is the start of the response body. It is stored only for verified endpoints.
	Snippet []byte
}

const fieldSnippet = "snippet"

// Attempts lists the attempts of a message in order. The list is empty if the message does not exist.
func (s *Store) Attempts(ctx context.Context, messageID string) ([]Attempt, error) {
	return pg.All(ctx, s.pool, "list attempts", s.scanAttempt, `SELECT a.ticket_id, a.seq, a.number, a.at, a.trigger, a.status, a.error, a.class, a.address, a.duration_ms,
		coalesce(a.dns_ms, 0), coalesce(a.connect_ms, 0), coalesce(a.tls_ms, 0), coalesce(a.first_byte_ms, 0), a.next_at, a.snippet,
		`+encryption.KeyOf+fromDeliveries+`JOIN delivery_attempts a ON (a.ticket_id, a.seq) = (d.ticket_id, d.seq) WHERE d.message_id = $1 ORDER BY a.number`, messageID)
}

func (s *Store) scanAttempt(r pgx.CollectableRow) (Attempt, error) {
	var a Attempt
	var ticketID string
	var seq int64
	var ms [5]int64
	var next *time.Time
	var sealed []byte
	var kept encryption.KeptKey
	err := r.Scan(&ticketID, &seq, &a.Number, &a.At, &a.Trigger, &a.Status, &a.Error, &a.Class, &a.Address,
		&ms[0], &ms[1], &ms[2], &ms[3], &ms[4], &next, &sealed, &kept)
	for i, to := range []*time.Duration{&a.Duration, &a.DNS, &a.Connect, &a.TLS, &a.FirstByte} {
		*to = time.Duration(ms[i]) * time.Millisecond
	}
	a.At, a.NextAt = a.At.UTC(), pg.UTC(next)
	if err == nil && sealed != nil {
		a.Snippet, err = encryption.Open(s.box, sealed, kept, ticketID, snippetField(a.Number), seq)
		if errors.Is(err, encryption.ErrShredded) {
			err = nil // list the attempt without its snippet
		}
	}
	return a, err
}

func snippetField(number int) string { return fmt.Sprintf("%s/%d", fieldSnippet, number) }
