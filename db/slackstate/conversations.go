package slackstate

import (
	"context"
	"fmt"
	"time"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgconn"

	"countersign/db/pg"
)

// OpenCardsIn lists the cards in a conversation that show the current stage of an open ticket, newest ticket first. It
// finds open tickets through the timer index, which stays small.
func (s *Store) OpenCardsIn(ctx context.Context, conversation string, limit int) ([]Card, error) {
	return pg.All(ctx, s.pool, "list open cards in a conversation", scanCard, `SELECT `+cardColumns+` FROM cards
		WHERE (ticket_id, stage) IN (SELECT id, stage FROM tickets WHERE wake_at IS NOT NULL AND state IN ('pending', 'needs_info'))
		AND kind = 'card' AND posted_to = $1 ORDER BY ticket_id DESC LIMIT $2`, conversation, limit)
}

// maxRecheckedTickets is how many open tickets DoubtCards considers.
const maxRecheckedTickets = 500

// DoubtCards schedules an unchanged update of up to limit cards, to detect deleted messages. It picks shared cards of
// current stages that were last updated more than idle ago, oldest first. If many tickets are open, it considers those
// that expire first.
func (s *Store) DoubtCards(ctx context.Context, idle time.Duration, limit int) error {
	_, err := s.pool.Exec(ctx, `UPDATE cards SET due_at = clock_timestamp(), desired = greatest(desired, 1), shown = least(shown, greatest(desired, 1) - 1)
		WHERE handle IN (SELECT handle FROM cards
			WHERE (ticket_id, stage) IN (SELECT id, stage FROM tickets WHERE state IN ('pending', 'needs_info') ORDER BY expires_at, id LIMIT $3)
			AND kind = 'card' AND batch IN ('', handle) AND slack_user = '' AND ts <> '' AND frozen = '' AND desired <= shown AND due_at < clock_timestamp() - $1::interval
			ORDER BY due_at LIMIT $2 FOR NO KEY UPDATE SKIP LOCKED)`, idle, limit, maxRecheckedTickets)
	if err != nil {
		return pg.Classify(fmt.Errorf("schedule card rechecks: %w", err))
	}
	return nil
}

// ReopenConversation unfreezes the messages in a conversation that were frozen for one of the reasons, and schedules
// their update. It returns their number.
func (s *Store) ReopenConversation(ctx context.Context, conversation string, reasons []string) (int64, error) {
	var n int64
	count := func(tag pgconn.CommandTag) error {
		n += tag.RowsAffected()
		return nil
	}
	const unfreeze = ` SET frozen = '', attempts = 0, due_at = clock_timestamp(), desired = greatest(desired, 1), shown = least(shown, greatest(desired, 1) - 1) `
	const frozenCards = `posted_to = $1 AND ts <> '' AND frozen <> '' AND frozen = ANY ($2)`
	b := &pgx.Batch{}
	queueCardLocks(b, frozenCards, conversation, reasons)
	b.Queue(`UPDATE cards`+unfreeze+`WHERE `+frozenCards, conversation, reasons).Exec(count)
	b.Queue(`UPDATE card_copies`+unfreeze+`WHERE channel = $1 AND frozen <> '' AND frozen = ANY ($2)`, conversation, reasons).Exec(count)
	if err := s.pool.SendBatch(ctx, b).Close(); err != nil {
		return 0, pg.Classify(fmt.Errorf("reopen a conversation: %w", err))
	}
	return n, nil
}

// MoveConversation changes the id of a conversation in its posted cards and its pending posts.
func (s *Store) MoveConversation(ctx context.Context, before, after string) error {
	b := &pgx.Batch{}
	b.Queue(`UPDATE slack_outbox SET destination = $2 WHERE destination = $1 AND state IN ('queued', 'unknown')`, before, after)
	queueCardLocks(b, `posted_to = $1`, before)
	b.Queue(`UPDATE cards SET posted_to = $2 WHERE posted_to = $1`, before, after)
	if err := s.pool.SendBatch(ctx, b).Close(); err != nil {
		return pg.Classify(fmt.Errorf("move a conversation: %w", err))
	}
	return nil
}
