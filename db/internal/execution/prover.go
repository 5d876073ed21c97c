package execution

import (
	"countersign/approvals"
	"countersign/db/internal/tickets"
)

// Prover returns the check of [Store.AdvanceProven], for use in another store's transaction.
func Prover(s *Store) tickets.Prover {
	return func(tx *tickets.Tx, id string) func(approvals.Ticket) error {
		var events ticketEvents
		events.queueRead(tx, id)
		return func(t approvals.Ticket) error { return s.verifyTicket(t, events) }
	}
}
