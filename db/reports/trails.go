package reports

import (
	"context"
	"fmt"
	"time"

	"github.com/jackc/pgx/v5"

	"countersign/approvals"
	"countersign/audit"
	"countersign/db/encryption"
	"countersign/db/execution"
	"countersign/db/pg"
	"countersign/db/tickets"
	"countersign/internal/envelope"
)

// Trail is a ticket as its rows describe it, with the events that should produce it.
type Trail struct {
	Ticket  approvals.Ticket
	Entries []audit.Entry
	// Sealed is the error from decrypting the call. It is nil if that succeeded or the ticket was shredded.
	Sealed error
}

// Trails reads complete tickets with their events, in id order, without verifying them. after is the last id of the
// previous page, or "" for the first page. The rows and the events are consistent only if tx is repeatable read.
func Trails(ctx context.Context, tx pgx.Tx, box *envelope.Box, after string, limit int) ([]Trail, error) {
	rows, err := tx.Query(ctx, `SELECT`+tickets.FullColumns+tickets.From+`WHERE t.id > $1 ORDER BY t.id LIMIT $2`, after, limit)
	if err != nil {
		return nil, pg.Classify(fmt.Errorf("read tickets: %w", err))
	}
	out, err := pgx.CollectRows(rows, func(r pgx.CollectableRow) (Trail, error) {
		var x tickets.Row
		var sealed []byte
		var stored encryption.KeptKey
		if err := r.Scan(append(x.Targets(), &x.T.Call.Headers, &x.T.Call.Body, &sealed, &stored, &x.T.Decisions, &x.T.Uncounted)...); err != nil {
			return Trail{}, err
		}
		t, openErr := x.Decrypt(box, sealed, stored)
		return Trail{Ticket: t, Sealed: openErr}, nil
	})
	if err != nil {
		return nil, pg.Classify(fmt.Errorf("read tickets: %w", err))
	}
	b := &pgx.Batch{}
	for i := range out {
		b.Queue(tickets.EntriesSQL, out[i].Ticket.ID, 0, 1<<30).Query(func(rows pgx.Rows) (err error) {
			out[i].Entries, err = pgx.CollectRows(rows, tickets.ScanEntry)
			return err
		})
	}
	if err := tx.SendBatch(ctx, b).Close(); err != nil {
		return nil, pg.Classify(fmt.Errorf("read events: %w", err))
	}
	return out, nil
}

// staleClaimsSQL selects claims by their worker's heartbeat. Unlike [execution.Store.Orphans], it also works when no
// sweeper is left to dismiss workers.
var staleClaimsSQL = `SELECT t.id FROM tickets t LEFT JOIN workers w ON w.id = t.claimed_by
	WHERE t.state IN ('approved', 'executing') AND t.claimed_by IS NOT NULL AND (w.id IS NULL OR NOT ` + execution.WorkerAlive + `)
	AND NOT ` + execution.RunAlive("$1") + `
	ORDER BY t.updated_at LIMIT $2`

// Stuck maps the ids of stalled tickets to the reason. A ticket is stalled if, for longer than grace, its timer was
// due, its worker sent no heartbeat, or it was ready without a job.
func Stuck(ctx context.Context, tx pgx.Tx, grace time.Duration, limit int) (map[string]string, error) {
	out := make(map[string]string)
	for why, sql := range map[string]string{
		"its timer has not fired":                            tickets.OverdueSQL,
		"its worker is gone, but its claim was not released": staleClaimsSQL,
		"its call is ready to send, but it has no job":       tickets.UnstartedSQL,
	} {
		rows, err := tx.Query(ctx, sql, grace, limit)
		if err != nil {
			return nil, pg.Classify(fmt.Errorf("list tickets that are stuck: %w", err))
		}
		ids, err := pgx.CollectRows(rows, pgx.RowTo[string])
		if err != nil {
			return nil, pg.Classify(fmt.Errorf("list tickets that are stuck: %w", err))
		}
		for _, id := range ids {
			out[id] = why
		}
	}
	return out, nil
}
