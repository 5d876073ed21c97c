package slackstate

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/jackc/pgx/v5"

	"countersign/db/internal/pg"
)

// An announcement is a card that names one call of a rule and a caller, and counts those that follow it. Like the first card
// of a batch, its Desired counts the changes of the message.

// announceWindow is how long after its post an announcement counts further calls.
const announceWindow = 10 * time.Minute

// openAnnouncement returns the newest announcement of a series if it still counts calls. One that waits for Slack does, so an
// outage ends with one message and not with a flood.
const openAnnouncement = `SELECT a.handle FROM (SELECT handle FROM announced_calls WHERE series = $1 ORDER BY created_at DESC LIMIT 1) a
	WHERE EXISTS (SELECT FROM slack_outbox o WHERE o.handle = a.handle AND (o.done_at IS NULL OR o.done_at > clock_timestamp() - $2::interval))`

// Announce adds calls of one series, which is their Key, to its open announcement. Without one, the first call starts a new
// announcement with its Card and Post. A call that was announced before only refreshes its message.
func Announce(ctx context.Context, s *Store, calls []BatchCard) error {
	err := pg.Retry(ctx, func() error {
		return pgx.BeginFunc(ctx, s.pool, func(tx pgx.Tx) error { return announce(ctx, tx, calls) })
	})
	if err != nil {
		return pg.Classify(fmt.Errorf("announce calls: %w", err))
	}
	return nil
}

func announce(ctx context.Context, tx pgx.Tx, calls []BatchCard) error {
	series := calls[0].Key
	if _, err := tx.Exec(ctx, `SELECT pg_advisory_xact_lock(hashtextextended('announce/' || $1, 0))`, series); err != nil {
		return err
	}
	byTicket := make(map[string]BatchCard, len(calls))
	ids := make([]string, 0, len(calls))
	for _, c := range calls {
		byTicket[c.Card.TicketID] = c
		ids = append(ids, c.Card.TicketID)
	}
	var fresh []string
	err := tx.QueryRow(ctx, `SELECT ARRAY(SELECT id FROM unnest($1::text[]) id
		WHERE NOT EXISTS (SELECT FROM announced_calls a WHERE a.ticket_id = id OFFSET 0) ORDER BY id COLLATE "C")`, ids).Scan(&fresh)
	if err != nil {
		return err
	}
	b := &pgx.Batch{}
	if len(fresh) > 0 {
		var handle string
		err := tx.QueryRow(ctx, openAnnouncement, series, announceWindow).Scan(&handle)
		if errors.Is(err, pgx.ErrNoRows) {
			handle = newHandle()
			err = queueAnnouncement(b, handle, byTicket[fresh[0]])
		}
		if err != nil {
			return err
		}
		b.Queue(`INSERT INTO announced_calls (ticket_id, handle) SELECT unnest($1::text[]), $2 ON CONFLICT DO NOTHING`, fresh, handle)
	}
	const ofCalls = `handle = ANY (ARRAY(SELECT handle FROM announced_calls WHERE ticket_id = ANY ($1)))`
	queueCardLocks(b, ofCalls, ids)
	b.Queue(`UPDATE cards SET desired = desired + 1 WHERE `+ofCalls, ids)
	b.Queue(`UPDATE card_copies k SET desired = (SELECT c.desired FROM cards c WHERE c.handle = k.handle) WHERE `+ofCalls, ids)
	return tx.SendBatch(ctx, b).Close()
}

func queueAnnouncement(b *pgx.Batch, handle string, first BatchCard) error {
	card, post := first.Card, first.Post
	b.Queue(`INSERT INTO cards (handle, ticket_id, stage, kind, channel, digest, desired) VALUES ($1, $2, 0, $3, $4, $5, $6)`,
		handle, card.TicketID, card.Kind, card.Channel, card.Digest, firstRevision)
	b.Queue(`INSERT INTO announced_calls (ticket_id, handle, series) VALUES ($1, $2, $3)`, card.TicketID, handle, first.Key)
	post.Handle = handle
	return QueuePostsIn(b, []Post{post})
}

// AnnouncedCalls counts the calls of an announcement after its first, and those of them that were allowed but have ended
// without success.
func AnnouncedCalls(ctx context.Context, s *Store, handle string) (others, unsuccessful int, err error) {
	err = s.pool.QueryRow(ctx, `SELECT count(*), count(*) FILTER (WHERE
			(SELECT state FROM tickets WHERE id = a.ticket_id) IN ('failed', 'outcome_unknown', 'expired', 'cancelled'))
		FROM announced_calls a WHERE handle = $1 AND series IS NULL`, handle).Scan(&others, &unsuccessful)
	return others, unsuccessful, pg.Classify(err)
}
