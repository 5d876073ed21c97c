package slackstate

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/jackc/pgx/v5"

	"countersign/approvals/httpmethod"
	"countersign/db/pg"
	"countersign/internal/announced"
)

// An announcement is a card that names one call of a rule and a caller, and counts those that follow it. Like the first card
// of a batch, its Desired counts the changes of the message.

// announceWindow is how long after its post an announcement counts further calls.
const announceWindow = 10 * time.Minute

// openAnnouncement returns the newest announcement of a series if it still counts calls. One that waits for Slack does, so an
// outage ends with one message and not with a flood. One that Slack has refused, or that cannot be edited, does not.
const openAnnouncement = `SELECT a.handle FROM (SELECT handle FROM announced_calls WHERE series = $1 ORDER BY created_at DESC LIMIT 1) a
	JOIN cards c ON c.handle = a.handle AND c.frozen = ''
	WHERE EXISTS (SELECT FROM slack_outbox o WHERE o.handle = a.handle
		AND (o.done_at IS NULL OR o.state = 'sent' AND o.ts = c.ts AND o.done_at > clock_timestamp() - $2::interval))`

// Announce adds calls of one series, which is their Key, to its open announcement. Without one, the first call starts a new
// announcement with its Card and Post. A call that was announced before, or has no Post, only refreshes its message.
func (s *Store) Announce(ctx context.Context, calls []BatchCard) error {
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
	var ids, posted []string
	for _, c := range calls {
		byTicket[c.Card.TicketID] = c
		ids = append(ids, c.Card.TicketID)
		if c.Post.Name != "" {
			posted = append(posted, c.Card.TicketID)
		}
	}
	var fresh []string
	err := tx.QueryRow(ctx, `SELECT ARRAY(SELECT id FROM unnest($1::text[]) id
		WHERE NOT EXISTS (SELECT FROM announced_calls a WHERE a.ticket_id = id OFFSET 0) ORDER BY id COLLATE "C")`, posted).Scan(&fresh)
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

// maxVarious is how many calls of an announcement are candidates for its titles.
const maxVarious = 30

// announcedCallsSQL orders the candidates so that many calls of one kind hide no other. Each method gets a place before any
// gets a second, and within a method each path does. Writes come before reads.
const announcedCallsSQL = `WITH later AS (
		SELECT a.ticket_id AS id, c.method, row_number() OVER (PARTITION BY c.method, c.upstream, c.path ORDER BY a.ticket_id) AS of_path,
			(SELECT took_effect FROM audit.effects WHERE ticket = a.ticket_id AND t.state <> 'denied') AS effect
		FROM announced_calls a,
			LATERAL (SELECT state FROM tickets WHERE id = a.ticket_id OFFSET 0) t,
			LATERAL (SELECT method, upstream, path FROM calls WHERE ticket_id = a.ticket_id OFFSET 0) c
		WHERE a.handle = $1 AND a.series IS NULL)
	SELECT count(*), count(*) FILTER (WHERE effect = 'no'), count(*) FILTER (WHERE effect = 'unknown'),
		ARRAY(SELECT id FROM later ORDER BY row_number() OVER (PARTITION BY method ORDER BY of_path, id), method IN ` + httpmethod.ReadsSQL + `, id LIMIT $2),
		EXISTS (SELECT FROM announced_calls WHERE handle = $1 AND created_at > clock_timestamp() - interval '1 hour')
	FROM later`

// AnnouncedCalls reads what an announcement says of the calls after its first.
func (s *Store) AnnouncedCalls(ctx context.Context, handle string) (a announced.Calls, err error) {
	err = s.pool.QueryRow(ctx, announcedCallsSQL, handle, maxVarious).Scan(&a.Others, &a.NoEffect, &a.InDoubt, &a.Various, &a.Recent)
	return a, pg.Classify(err)
}
