package tickets

import (
	"context"

	"countersign/audit"
	"countersign/db/internal/auditlog"
)

// recordFinding writes a finding to the ticket's stream of service events, and enqueues the jobs of its
// transition. The stream must be the last lock of the transaction, so the change gets one of its own.
func (s *Store) recordFinding(ctx context.Context, tx *Tx, c *Change) error {
	if !tx.Exclusive {
		c.Block()
		return nil
	}
	f, id := c.Transition.Finding, c.Before.ID
	data := audit.Checked{TicketID: id, Outcome: f.Outcome, Reason: f.Reason}
	if err := auditlog.AppendEvent(ctx, s.auditlog, tx.Tx, TicketStream(id), audit.TypeChecked, f.By, data); err != nil {
		return err
	}
	if err := tx.QueryRow(ctx, `SELECT ticket_finding($1)`, id).Scan(&c.Before.Finding); err != nil { // with the event's own time
		return err
	}
	c.Before.Finding.At = c.Before.Finding.At.UTC()
	tx.recorded = append(tx.recorded, c)
	return nil
}
