package dev

import (
	"context"
	"fmt"

	"github.com/jackc/pgx/v5"

	"countersign/approvals"
	"countersign/db/pgadmin"
	"countersign/jobs"
)

// repostCards enqueues new cards for all open tickets. The emulator loses its messages when it stops, and a ticket
// without a card could not be decided. url must be the owner's, because the service's login cannot delete these rows.
func repostCards(ctx context.Context, url string) error {
	conn, err := pgadmin.Connect(ctx, url)
	if err != nil {
		return fmt.Errorf("list open tickets: %w", err)
	}
	defer conn.Close(context.WithoutCancel(ctx)) //nolint:errcheck // nothing is pending
	outbox, err := jobs.NewOutbox()
	if err != nil {
		return err
	}
	return pgx.BeginFunc(ctx, conn, func(tx pgx.Tx) error {
		for _, table := range []string{"slack_outbox", "card_copies", "slack_reviews", "cards", "slack_homes"} { // in foreign key order
			if _, err := tx.Exec(ctx, "DELETE FROM "+table); err != nil {
				return fmt.Errorf("delete the emulator's old messages: %w", err)
			}
		}
		rows, err := tx.Query(ctx, `SELECT t.id, max(e.seq) FROM tickets t JOIN audit_events e ON e.ticket_id = t.id
			WHERE t.state IN ('pending', 'needs_info') AND e.type IN ('ticket.created', 'ticket.stage_completed', 'ticket.reopened', 'ticket.tightened')
			GROUP BY t.id`)
		if err != nil {
			return fmt.Errorf("list open tickets: %w", err)
		}
		effects, err := pgx.CollectRows(rows, func(r pgx.CollectableRow) (approvals.Effect, error) {
			var n approvals.Notify
			err := r.Scan(&n.TicketID, &n.Seq)
			return n, err
		})
		if err != nil {
			return fmt.Errorf("list open tickets: %w", err)
		}
		return outbox.Enqueue(ctx, tx, effects)
	})
}
