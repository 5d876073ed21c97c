package db

import (
	"countersign/approvals"
	"countersign/db/callbacks"
	"countersign/db/encryption"
	"countersign/db/tickets"
	"countersign/internal/envelope"
)

// SealForBenchmark does for one call what a submit does: it makes a key, encrypts the call under
// it, and the key under the keyset.
func SealForBenchmark(box *envelope.Box, ticketID string, body []byte) (sealed, wrapped []byte, err error) {
	call := approvals.Call{Key: encryption.NewKey("payroll-bot"), Headers: []approvals.Header{{Name: "Accept", Value: "application/json"}}, Body: body}
	if sealed, err = encryption.SealCall(box, ticketID, call); err != nil {
		return nil, nil, err
	}
	wrapped, err = encryption.Wrap(box, call.Key, ticketID)
	return sealed, wrapped, err
}

// ChangeWorkers is how many batches of changes run at once.
const ChangeWorkers = tickets.ChangeWorkers

// QueuedChanges counts the changes that wait for a batch.
func (s *Store) QueuedChanges() int { return tickets.QueuedChanges(s.ticketStore) }

// QueuedClaims counts the callback claims that wait for a batch.
func (s *Store) QueuedClaims() int { return callbacks.QueuedClaims(s.callbackStore) }

// Unlearn empties the ticket cache.
func (s *Store) Unlearn() { tickets.PurgeCache(s.ticketStore) }
