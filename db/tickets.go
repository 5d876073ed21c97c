package db

import "countersign/db/tickets"

type (
	// Ref is [tickets.Ref].
	Ref = tickets.Ref
	// Decide is [tickets.Decide].
	Decide = tickets.Decide
	// KeyReusedError is [tickets.KeyReusedError].
	KeyReusedError = tickets.KeyReusedError
	// QuotaError is [tickets.QuotaError].
	QuotaError = tickets.QuotaError
	// Cursor is [tickets.Cursor].
	Cursor = tickets.Cursor
	// Filter is [tickets.Filter].
	Filter = tickets.Filter
	// Outbox is [tickets.Outbox].
	Outbox = tickets.Outbox
	// IdempotencyKey is [tickets.IdempotencyKey].
	IdempotencyKey = tickets.IdempotencyKey
	// SubmitRequest is [tickets.SubmitRequest].
	SubmitRequest = tickets.SubmitRequest
	// SubmitResult is [tickets.SubmitResult].
	SubmitResult = tickets.SubmitResult
	// Seen is [tickets.Seen].
	Seen = tickets.Seen
	// Narrowing is [tickets.Narrowing].
	Narrowing = tickets.Narrowing
	// Scanned is [tickets.Scanned].
	Scanned = tickets.Scanned
)

// ResultRead is [tickets.ResultRead].
const ResultRead = tickets.ResultRead

// These values are documented in package [tickets].
var (
	ErrOverloaded    = tickets.ErrOverloaded
	ErrKeyReused     = tickets.ErrKeyReused
	ErrKeyInProgress = tickets.ErrKeyInProgress
	ErrUnproven      = tickets.ErrUnproven
)

// TicketStream calls [tickets.TicketStream].
func TicketStream(id string) string {
	return tickets.TicketStream(id)
}
