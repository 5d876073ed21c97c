package slackstate

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"time"

	"github.com/jackc/pgx/v5"

	"countersign/db/pg"
	"countersign/db/tickets"
)

// A batch is a set of cards that share one Slack message. The first card owns the message: only it is posted and
// updated. Until a second card joins, it is an ordinary card.

const (
	// maxBatchCards bounds the cards of one batch.
	maxBatchCards = 1000
	// batchWindow is how long cards may join a batch. An edit notifies no one, so later calls get a new message.
	batchWindow = time.Hour
	// firstRevision is where the Desired of a batch's first card starts. From then on it counts the changes of the whole
	// batch. It is above any ticket version, so a rendering of the lone card never counts as current.
	firstRevision int64 = 1 << 40
)

// Shared reports whether the card is shown in the message of another card.
func (c Card) Shared() bool { return c.Batch != "" && c.Batch != c.Handle }

// BatchCard is a card that may share a message.
type BatchCard struct {
	Card NewCard
	// Key is the same for cards that may share a message.
	Key string
	// Post is queued if the card starts a batch. Its Handle is set then.
	Post Post
}

// JoinBatches creates cards, each in the open batch of its key or as the start of a new one. The card that starts a
// batch and its post are stored together. Cards that exist are left alone, so it is idempotent.
func (s *Store) JoinBatches(ctx context.Context, all []BatchCard) error {
	byKey := make(map[string][]BatchCard)
	seen := make(map[cardKey]bool, len(all))
	for _, c := range all {
		if !seen[c.Card.key()] {
			seen[c.Card.key()], byKey[c.Key] = true, append(byKey[c.Key], c)
		}
	}
	for _, key := range slices.Sorted(maps.Keys(byKey)) {
		for cards := range slices.Chunk(byKey[key], maxBatchCards) {
			err := pg.Retry(ctx, func() error {
				return pgx.BeginFunc(ctx, s.pool, func(tx pgx.Tx) error { return joinBatch(ctx, tx, key, cards) })
			})
			if err != nil {
				return pg.Classify(fmt.Errorf("add cards to a batch: %w", err))
			}
		}
	}
	return nil
}

// openBatch locks the first card of the batch that $3 more cards may join. One of its tickets must still be undecided by
// everyone: otherwise the approvers consider the message done, and would miss the new calls.
const openBatch = `SELECT l.handle FROM cards l
	WHERE l.batch_key = $1 AND l.batch_key <> '' AND l.frozen = '' AND l.created_at > clock_timestamp() - $2::interval
	AND (SELECT count(*) FROM cards m WHERE m.batch = l.handle AND m.batch <> '') + $3 <= $4
	AND EXISTS (SELECT FROM (SELECT l.ticket_id UNION ALL SELECT m.ticket_id FROM cards m WHERE m.batch = l.handle AND m.batch <> '') m
		WHERE (SELECT t.stage = l.stage AND t.state IN ('pending', 'needs_info') FROM tickets t WHERE t.id = m.ticket_id)
		AND NOT EXISTS (SELECT FROM decisions d WHERE d.ticket_id = m.ticket_id AND d.stage = l.stage OFFSET 0))
	FOR NO KEY UPDATE OF l`

// joinBatch creates cards that have the same key.
func joinBatch(ctx context.Context, tx pgx.Tx, key string, cards []BatchCard) error {
	if _, err := tx.Exec(ctx, `SELECT pg_advisory_xact_lock(hashtextextended('batch/' || $1, 0))`, key); err != nil {
		return err
	}
	cards, err := missingCards(ctx, tx, cards)
	if err != nil || len(cards) == 0 {
		return err
	}
	var first string
	b := &pgx.Batch{}
	err = tx.QueryRow(ctx, openBatch, key, batchWindow, len(cards), maxBatchCards).Scan(&first)
	if errors.Is(err, pgx.ErrNoRows) {
		first = newHandle()
		err, cards = queueBatchStart(b, first, cards[0]), cards[1:]
	}
	if err != nil {
		return err
	}
	if len(cards) > 0 {
		var c pg.Columns
		for _, n := range cards {
			c.Add(newHandle(), n.Card.TicketID, n.Card.Stage, n.Card.Channel, n.Card.SlackUser, n.Card.Digest)
		}
		b.Queue(`INSERT INTO cards (handle, ticket_id, stage, channel, slack_user, digest, batch)
			SELECT *, $7::text FROM unnest($1::text[], $2::text[], $3::int[], $4::text[], $5::text[], $6::text[])
			ON CONFLICT (ticket_id, stage, channel) DO NOTHING`, c.Args(first)...)
		queueBatchUpdates(b, []string{first})
	}
	return tx.SendBatch(ctx, b).Close()
}

// missingCards returns the cards that do not exist yet. They all have the same stage and channel.
func missingCards(ctx context.Context, tx pgx.Tx, cards []BatchCard) ([]BatchCard, error) {
	ids := make([]string, 0, len(cards))
	for _, c := range cards {
		ids = append(ids, c.Card.TicketID)
	}
	rows, err := tx.Query(ctx, `SELECT ticket_id FROM cards WHERE ticket_id = ANY ($1) AND stage = $2 AND channel = $3`,
		ids, cards[0].Card.Stage, cards[0].Card.Channel)
	if err != nil {
		return nil, err
	}
	existing, err := pgx.CollectRows(rows, pgx.RowTo[string])
	return slices.DeleteFunc(slices.Clone(cards), func(c BatchCard) bool { return slices.Contains(existing, c.Card.TicketID) }), err
}

// queueBatchStart creates the first card of a batch with its post, and closes the previous batch of its key.
func queueBatchStart(b *pgx.Batch, handle string, c BatchCard) error {
	b.Queue(`UPDATE cards SET batch_key = '' WHERE batch_key = $1 AND batch_key <> ''`, c.Key)
	b.Queue(`INSERT INTO cards (handle, ticket_id, stage, channel, slack_user, digest, batch_key) VALUES ($1, $2, $3, $4, $5, $6, $7)`,
		handle, c.Card.TicketID, c.Card.Stage, c.Card.Channel, c.Card.SlackUser, c.Card.Digest, c.Key)
	c.Post.Handle = handle
	return QueuePostsIn(b, []Post{c.Post})
}

// queueBatchUpdates marks the messages of batches, and their copies, for an update.
func queueBatchUpdates(b *pgx.Batch, batches []string) {
	if len(batches) == 0 {
		return
	}
	b.Queue(`UPDATE cards SET batch = handle, desired = greatest(desired, $2) + 1,
		due_at = CASE WHEN desired > shown THEN due_at ELSE clock_timestamp() END WHERE handle = ANY ($1)`, batches, firstRevision)
	b.Queue(`UPDATE card_copies k SET desired = c.desired, due_at = clock_timestamp() FROM cards c
		WHERE c.handle = ANY ($1) AND k.handle = c.handle`, batches)
}

// CloseBatch stops cards from joining the batch that a card started. Once it returns, the batch's cards can be listed
// completely. A failure, if not empty, says why the message cannot be posted, and is recorded on the other cards.
func (s *Store) CloseBatch(ctx context.Context, handle, failure string) error {
	b := &pgx.Batch{}
	if failure != "" {
		queueCardLocks(b, `handle = $1 OR (batch = $1 AND batch <> '')`, handle)
	}
	b.Queue(`UPDATE cards SET batch_key = '' WHERE handle = $1`, handle)
	if failure != "" {
		b.Queue(`UPDATE cards SET posted_to = '', ts = '', frozen = left($2, 200) WHERE batch = $1 AND batch <> '' AND handle <> $1`, handle, failure)
	}
	if err := s.pool.SendBatch(ctx, b).Close(); err != nil {
		return pg.Classify(fmt.Errorf("close a batch: %w", err))
	}
	return nil
}

// BatchCards lists the cards of a batch, including the first, oldest ticket first.
func (s *Store) BatchCards(ctx context.Context, batch string) ([]Card, error) {
	return pg.All(ctx, s.pool, "list the cards of a batch", scanCard, `SELECT `+cardColumns+` FROM cards WHERE batch = $1 AND batch <> '' ORDER BY ticket_id`, batch)
}

// SharedCardShown records that a batch's message includes a shared card. It commits the transition that record returns
// in the same transaction, once for each message.
func (s *Store) SharedCardShown(ctx context.Context, card Card, channel, ts string, record tickets.Decide) error {
	write := func(ctx context.Context, tx pgx.Tx) (bool, error) {
		tag, err := tx.Exec(ctx, `UPDATE cards SET posted_to = $2, ts = $3, frozen = '' WHERE handle = $1 AND ts <> $3`, card.Handle, channel, ts)
		return tag.RowsAffected() > 0, err
	}
	hook := cardHook(write, tryLockCard, card.Handle)
	_, err := tickets.Commit(ctx, s.tickets, &tickets.Change{Ref: tickets.Ref{ID: card.TicketID}, Decide: record, Hook: hook})
	return err
}
