package tickets

import (
	"errors"
	"fmt"
)

var (
	// ErrOverloaded means that too many submits are waiting. Nothing was written.
	ErrOverloaded = errors.New("too many submits are waiting")
	// ErrKeyReused means that an Idempotency-Key was used before with another request.
	ErrKeyReused = errors.New("the Idempotency-Key was used with another request")
	// ErrKeyInProgress means that the first request with this key is still being written.
	ErrKeyInProgress = errors.New("the first request with this Idempotency-Key is still running")
)

// KeyReuse says why a key does not get its ticket.
type KeyReuse int

const (
	// OtherRequest means that the key was used with another request.
	OtherRequest KeyReuse = iota
	// TooLate means that the ticket ended more than [ReplayFor] ago.
	TooLate
	// FormerCaller means that the caller used the key under a former name.
	FormerCaller
)

// KeyReusedError is ErrKeyReused with the ticket that the key belongs to.
type KeyReusedError struct {
	// Ticket is the id of the ticket of the first request.
	Ticket string
	Why    KeyReuse
}

func (e *KeyReusedError) Error() string { return ErrKeyReused.Error() + ": ticket " + e.Ticket }

// Unwrap returns ErrKeyReused.
func (e *KeyReusedError) Unwrap() error { return ErrKeyReused }

// QuotaError means that a caller has reached its quota of unfinished tickets. Nothing was written, and the
// Idempotency-Key stays unused.
type QuotaError struct {
	// Open is the quota.
	Open int
}

// Error implements error.
func (e *QuotaError) Error() string {
	return fmt.Sprintf("the caller has reached its quota of %d unfinished tickets", e.Open)
}

// ErrUnproven means that a ticket does not match its signed events. Its rows or its events were
// changed outside the service.
var ErrUnproven = errors.New("the ticket does not match its signed events")
