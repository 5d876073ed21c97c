package tickets

import (
	"context"
	"slices"

	"github.com/jackc/pgx/v5"

	"countersign/approvals"
	"countersign/audit"
	"countersign/db/auditlog"
	"countersign/db/pg"
)

// recordFinding writes a finding to the ticket's stream of service events. It may wait for that stream's lock, so the change
// gets a transaction of its own.
func (s *Store) recordFinding(ctx context.Context, tx *Tx, c *Change) error {
	if !tx.Exclusive {
		c.Block()
		return nil
	}
	f, id := c.Transition.Finding, c.Before.ID
	data := audit.Checked{TicketID: id, Outcome: f.Outcome, Reason: f.Reason}
	if err := auditlog.AppendEvent(ctx, s.auditlog, tx.Tx, TicketStream(id), findingType(c.Before, *f), f.By, data); err != nil {
		return err
	}
	var stored approvals.Finding // with the event's own time
	if err := tx.QueryRow(ctx, `SELECT newest_finding($1)`, id).Scan(&stored); err != nil {
		return err
	}
	stored.At = stored.At.UTC()
	stored.HasCallback = stored.HasCallback || slices.ContainsFunc(c.Transition.Events, func(e approvals.Event) bool {
		return e.Type == approvals.EventChecked // it is not written yet
	})
	c.Before.Finding, c.Transition.Ticket.Finding = &stored, &stored
	if c.Transition.Empty() { // it still has jobs
		tx.recorded = append(tx.recorded, c)
	}
	return nil
}

// findingType returns the type of a finding's event. The verifier expects call.checked only once, and only for a call
// in doubt or a late response.
func findingType(t approvals.Ticket, f approvals.Finding) string {
	if t.Finding == nil && (t.EndedInDoubt() || f.By.Kind == approvals.ActorWorker) {
		return audit.TypeChecked
	}
	return audit.TypeCorrected
}

// Findings returns the latest findings on a ticket, newest first. For a ticket without any, it makes no query.
func (s *Store) Findings(ctx context.Context, t approvals.Ticket, limit int) ([]approvals.Finding, error) {
	if t.Finding == nil {
		return nil, nil
	}
	const sql = `SELECT outcome, reason, at, actor_kind, actor_name, actor_via FROM findings WHERE stream = $1 ORDER BY seq DESC LIMIT $2`
	rows, _ := s.pool.Query(ctx, sql, TicketStream(t.ID), limit) // CollectRows returns the error
	out, err := pgx.CollectRows(rows, func(r pgx.CollectableRow) (f approvals.Finding, err error) {
		err = r.Scan(&f.Outcome, &f.Reason, &f.At, &f.By.Kind, &f.By.Name, &f.By.Via)
		return f, err
	})
	return out, pg.Classify(err)
}
