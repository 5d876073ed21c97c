package retention

import (
	"context"
	"errors"
	"fmt"
	"time"

	"countersign/db/internal/pg"
	"countersign/db/internal/reservations"
	"countersign/db/internal/tickets"
)

// KeysKept is how long an Idempotency-Key stays valid after its ticket has ended.
const KeysKept = 24 * time.Hour

// Forget deletes expired rows: Slack replay records older than replay, the idempotency keys and joins of tickets that
// ended more than key ago, held requests of dead processes, budget uses a day after their window,
// recoveries that finished 30 days ago, and trace contexts that
// no callback needs. It also marks the unique values whose tickets are no longer in doubt.
func (s *Store) Forget(ctx context.Context, replay, key time.Duration) error {
	return errors.Join(
		reservations.Settle(ctx, s.pool),
		s.deleteExpired(ctx, "slack_inbound", `WHERE x.at < clock_timestamp() - $2::interval`, replay),
		s.deleteExpired(ctx, "idempotency_keys", `JOIN tickets t ON t.id = x.ticket_id
			WHERE x.created_at < clock_timestamp() - $2::interval AND t.finished_at < clock_timestamp() - $2::interval`, key),
		s.deleteExpired(ctx, "ticket_joins", `JOIN tickets t ON t.id = x.ticket_id WHERE t.finished_at < clock_timestamp() - $2::interval`, key),
		s.deleteExpired(ctx, "held_requests", `WHERE x.expires_at < clock_timestamp() - $2::interval`, time.Minute),
		s.deleteExpired(ctx, "budget_uses", `WHERE x.expires_at < statement_timestamp() - $2::interval`, 24*time.Hour),
		s.deleteExpired(ctx, "recoveries", `WHERE x.finished_at < clock_timestamp() - $2::interval`, 30*24*time.Hour),
		s.deleteExpired(ctx, "incidents", `WHERE x.ended_at < clock_timestamp() - $2::interval`, 30*24*time.Hour),
		s.deleteExpired(ctx, "run_calls", `WHERE x.shown = $2 AND NOT EXISTS (SELECT FROM tickets WHERE id = x.run_id)`, true),
		s.deleteExpired(ctx, "traces", `WHERE x.ticket_id < $2`, tickets.FirstTicketID(time.Now().Add(-tickets.TraceRetention))), //nolint:forbidigo // a day more or less does not matter
	)
}

// expireBatchSize is how many rows one statement deletes. A backlog from a long downtime would otherwise exceed the
// statement timeout.
const expireBatchSize = 10_000

// deleteExpired deletes the rows x of a table that from selects. Each batch commits on its own.
func (s *Store) deleteExpired(ctx context.Context, table, from string, cutoff any) error {
	for dropped := int64(expireBatchSize); dropped == expireBatchSize; {
		tag, err := s.pool.Exec(ctx, `DELETE FROM `+table+` WHERE ctid = ANY(ARRAY(SELECT x.ctid FROM `+table+` x `+from+` LIMIT $1))`, expireBatchSize, cutoff)
		if err != nil {
			return pg.Classify(fmt.Errorf("delete expired rows of %s: %w", table, err))
		}
		dropped = tag.RowsAffected()
	}
	return nil
}
