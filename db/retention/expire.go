package retention

import (
	"context"
	"errors"
	"fmt"
	"time"

	"countersign/db/pg"
	"countersign/db/reservations"
	"countersign/db/tickets"
)

// KeysKept is how long an idempotency key or a repeat still gets a ticket that has ended.
const KeysKept = tickets.ReplayFor

// Forget deletes expired rows: Slack replay records older than replay, the joins and waits of tickets that ended more than
// key ago, held requests of dead processes, budget uses a day after their window,
// recoveries that finished 30 days ago, and trace contexts that
// no callback needs. It also marks the unique values whose tickets are no longer in doubt. Idempotency keys stay as long as
// their tickets, also those that have joined one.
func (s *Store) Forget(ctx context.Context, replay, key time.Duration) error {
	return errors.Join(
		reservations.Settle(ctx, s.pool),
		s.deleteExpired(ctx, "slack_inbound", `x.at < `+ago, replay),
		s.deleteExpired(ctx, "ticket_joins", `NOT x.by_key AND `+ticketEnd+` < `+ago, key),
		s.deleteExpired(ctx, "abandoned_calls", ticketEnd+` < `+ago, key),
		s.deleteExpired(ctx, "held_requests", `x.expires_at < `+ago, time.Minute),
		s.deleteExpired(ctx, "budget_uses", `x.expires_at < `+ago, 24*time.Hour),
		s.deleteExpired(ctx, "recoveries", `x.finished_at < `+ago, 30*24*time.Hour),
		s.deleteExpired(ctx, "incidents", `x.ended_at < `+ago, 30*24*time.Hour),
		s.deleteExpired(ctx, "run_calls", `x.shown = $2 AND x.run_id < (SELECT max(before) FROM retentions)
			AND (SELECT id FROM tickets WHERE id = x.run_id) IS NULL`, true),
		s.deleteExpired(ctx, "traces", `x.ticket_id < $2`, tickets.FirstTicketID(time.Now().Add(-tickets.TraceRetention))), //nolint:forbidigo // a day more or less does not matter
	)
}

const (
	// ago is the cutoff for an interval. An index cannot be used with clock_timestamp.
	ago = `statement_timestamp() - $2::interval`
	// ticketEnd is when the ticket of the row x ended. With a join instead, a generic plan reads every old ticket.
	ticketEnd = `(SELECT finished_at FROM tickets WHERE id = x.ticket_id)`
)

// expireBatchSize is how many rows one statement deletes. A backlog from a long downtime would otherwise exceed the
// statement timeout.
const expireBatchSize = 10_000

// deleteExpired deletes the rows x of a table that meet a condition. Each batch commits on its own.
func (s *Store) deleteExpired(ctx context.Context, table, condition string, cutoff any) error {
	for dropped := int64(expireBatchSize); dropped == expireBatchSize; {
		tag, err := s.pool.Exec(ctx, `DELETE FROM `+table+` WHERE ctid = ANY(ARRAY(SELECT x.ctid FROM `+table+` x WHERE `+condition+` LIMIT $1))`, expireBatchSize, cutoff)
		if err != nil {
			return pg.Classify(fmt.Errorf("delete expired rows of %s: %w", table, err))
		}
		dropped = tag.RowsAffected()
	}
	return nil
}
