package slackstate

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/google/uuid"
	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgconn"
	"github.com/jackc/pgx/v5/pgxpool"

	"countersign/db/pg"
	"countersign/db/tickets"
)

// PostKind says what a post holds.
type PostKind string

const (
	// PostCard is the card of a stage.
	PostCard PostKind = "card"
	// PostNote is a reply in a card's thread.
	PostNote PostKind = "note"
	// PostAnnouncement informs a channel of an event.
	PostAnnouncement PostKind = "announcement"
	// PostQuestion asks a requester for an answer. It is also a card.
	PostQuestion PostKind = "question"
	// PostOutcome tells a requester how their request ended. With a Handle, it is the message of that card.
	PostOutcome PostKind = "outcome"
	// PostNotice reports the end of a ticket in the thread of a card that can no longer be updated.
	PostNotice PostKind = "notice"
)

// IsCard reports whether a post of this kind is the card's own message, and not only related to the card.
func (k PostKind) IsCard() bool { return k == PostCard || k == PostQuestion }

// PostState is the state of a post. The first three states need work from the sender.
type PostState string

const (
	// PostQueued is waiting to be sent.
	PostQueued PostState = "queued"
	// PostSending is leased by a sender.
	PostSending PostState = "sending"
	// PostUnknown may have been sent. The sender searches Slack for it before sending it again.
	PostUnknown PostState = "unknown"
	// PostSent is in Slack, with a known channel and timestamp.
	PostSent PostState = "sent"
	// PostDead was rejected by Slack and is not retried.
	PostDead PostState = "dead"
	// PostDropped became obsolete before it was sent.
	PostDropped PostState = "dropped"
)

// Post is a message in the Slack outbox: pending, sent or given up.
type Post struct {
	// ID is generated if zero. It is sent with the message, so it is not secret.
	ID uuid.UUID
	// Name is the deduplication key, 1 to 300 bytes.
	Name string
	// TicketID and Seq identify the ticket and event that the post reports. Both may be zero.
	TicketID string
	Seq      int64
	Kind     PostKind
	// Handle is the card that the post shows or relates to, or empty. See [PostKind.IsCard].
	Handle string
	// Destination is a channel id, a #name or a user id.
	Destination string
	// Priority ranges from 1 (first) to 9 (last).
	Priority int
	// State defaults to PostQueued. A new post cannot have another state.
	State PostState
	// Attempts counts the claims of the post. It also identifies the current claim.
	Attempts int
	// DueAt is when the post is next due. Zero in a new post means now.
	DueAt time.Time
	// SentFrom and SentLast are the times of the first and last send, or zero.
	SentFrom, SentLast time.Time
	// Channel and TS identify the message once it is sent.
	Channel, TS string
	// Reason explains the state in at most 500 bytes. It may be empty.
	Reason string
}

const postColumns = `id, name, coalesce(ticket_id, ''), coalesce(seq, 0), kind, coalesce(handle, ''), destination, priority,
	state, attempts, due_at, coalesce(sent_from, 'epoch'), coalesce(sent_last, 'epoch'), channel, ts, reason`

func scanPost(r pgx.CollectableRow) (Post, error) {
	var p Post
	err := r.Scan(&p.ID, &p.Name, &p.TicketID, &p.Seq, &p.Kind, &p.Handle, &p.Destination, &p.Priority,
		&p.State, &p.Attempts, &p.DueAt, &p.SentFrom, &p.SentLast, &p.Channel, &p.TS, &p.Reason)
	p.DueAt, p.SentFrom, p.SentLast = p.DueAt.UTC(), orZero(p.SentFrom), orZero(p.SentLast)
	return p, err
}

// orZero converts the epoch, which stands for NULL, to the zero time.
func orZero(t time.Time) time.Time {
	if t.Unix() == 0 {
		return time.Time{}
	}
	return t.UTC()
}

// QueuePosts adds posts to the outbox atomically. It ignores a post whose name exists, in any state.
func (s *Store) QueuePosts(ctx context.Context, posts []Post) error {
	return s.QueueWork(ctx, Work{Posts: posts})
}

// Work is the Slack work that a change of a ticket causes.
type Work struct {
	TicketID string
	// Version is the least version that the ticket's cards must show, or zero for no update.
	Version int64
	// Posts are new messages; see [Store.QueuePosts].
	Posts []Post
	// Homes are the people whose home tabs are out of date. Tabs that were not opened within a week are skipped.
	Homes []string
	// Over lists obsolete posts. Those that were never claimed are dropped. The sender handles the others.
	Over []uuid.UUID
	// Batches lists the batches whose messages are out of date; see [Card.Batch].
	Batches []string
}

// Pointless is the Reason of a post that was dropped as obsolete.
const Pointless = "it had become pointless"

// QueueWork enqueues Slack work atomically.
func (s *Store) QueueWork(ctx context.Context, all ...Work) error {
	err := pg.Retry(ctx, func() error {
		b := &pgx.Batch{}
		var people []string
		var obsolete []uuid.UUID
		var posts []Post
		for _, o := range all {
			obsolete = append(obsolete, o.Over...)
			posts = append(posts, o.Posts...)
			people = append(people, o.Homes...)
		}
		if err := QueuePostsIn(b, posts); err != nil {
			return err
		}
		queueCardUpdates(b, all)
		if slices.Sort(people); len(people) > 0 {
			queueHomes(b, slices.Compact(people))
		}
		if len(obsolete) > 0 {
			b.Queue(`UPDATE slack_outbox SET state = 'dropped', done_at = clock_timestamp(), reason = $2
				WHERE id = ANY (ARRAY(SELECT id FROM slack_outbox WHERE id = ANY ($1) AND `+pg.UnindexedState+` = 'queued' AND attempts = 0 FOR UPDATE SKIP LOCKED))`, obsolete, Pointless)
		}
		if b.Len() == 0 {
			return nil
		}
		return s.shared.SendBatch(ctx, b).Close()
	})
	if err != nil {
		return pg.Classify(fmt.Errorf("enqueue Slack messages: %w", err))
	}
	return nil
}

// QueuePostsIn is [Store.QueuePosts] for the transaction of another store.
func QueuePostsIn(b *pgx.Batch, posts []Post) error {
	if len(posts) == 0 {
		return nil
	}
	posts = slices.SortedFunc(slices.Values(posts), func(p, q Post) int { return strings.Compare(p.Name, q.Name) }) // a fixed lock order prevents deadlocks
	for i := range posts {
		if posts[i].ID == uuid.Nil {
			id, err := uuid.NewV7()
			if err != nil {
				return fmt.Errorf("generate a post id: %w", err)
			}
			posts[i].ID = id
		}
	}
	var c pg.Columns
	for _, p := range posts {
		c.Add(p.ID, p.Name, pg.NullText(p.TicketID), nullNumber(p.Seq), string(p.Kind), pg.NullText(p.Handle), p.Destination, p.Priority, pg.Null(p.DueAt))
	}
	// The caller of a pending post is looked up in a subquery. With a join, Postgres would assume that a caller has few
	// tickets and start by reading all of them.
	b.Queue(`WITH added AS MATERIALIZED (SELECT u.*, t.caller
			FROM unnest($1::uuid[], $2::text[], $3::text[], $4::bigint[], $5::text[], $6::text[], $7::text[], $8::int[], $9::timestamptz[])
			AS u (id, name, ticket_id, seq, kind, handle, destination, priority, due_at) LEFT JOIN tickets t ON t.id = u.ticket_id
		), waiting AS MATERIALIZED (SELECT a.destination, a.priority, a.caller, (SELECT count(*) FROM (
				SELECT FROM slack_outbox o WHERE o.state IN ('queued', 'unknown')
				AND o.destination = a.destination AND o.priority = a.priority AND (SELECT x.caller FROM tickets x WHERE x.id = o.ticket_id) = a.caller LIMIT $10) few) AS n
			FROM (SELECT DISTINCT destination, priority, caller FROM added WHERE kind IN ('card', 'outcome') AND priority < $11) a)
		INSERT INTO slack_outbox (id, name, ticket_id, seq, kind, handle, destination, priority, due_at)
		SELECT a.id, a.name, a.ticket_id, a.seq, a.kind, a.handle, a.destination, CASE WHEN a.kind IN ('card', 'outcome') AND a.priority < $11 AND $10 <
			row_number() OVER (PARTITION BY a.kind, a.destination, a.priority, a.caller ORDER BY a.name) + coalesce(w.n, 0)
			THEN $11 ELSE a.priority END, coalesce(a.due_at, clock_timestamp())
		FROM added a LEFT JOIN waiting w ON w.destination = a.destination AND w.priority = a.priority AND w.caller = a.caller
		ON CONFLICT (name) DO NOTHING`, c.Args(maxPendingPerCaller, overflowPriority)...)
	return nil
}

// Slack accepts one message per second for each destination. maxPendingPerCaller is how many cards, and how many
// outcomes, of one caller wait there at normal priority. Further ones get overflowPriority, so a flooding caller delays
// only its own tickets.
const (
	maxPendingPerCaller = 20
	overflowPriority    = 8
)

func nullNumber(n int64) *int64 {
	if n == 0 {
		return nil
	}
	return &n
}

// Messages lists the cards of some tickets in stage order, and up to 1000 posts of each in the order in which they were
// queued. It reads one snapshot. Separate reads could show a sent post whose card has no message. That card would look lost
// and be posted again.
func (s *Store) Messages(ctx context.Context, ticketIDs []string) (cards map[string][]Card, posts map[string][]Post, err error) {
	cards, posts = make(map[string][]Card), make(map[string][]Post)
	b := &pgx.Batch{}
	b.Queue(`BEGIN ISOLATION LEVEL REPEATABLE READ, READ ONLY`) // the pool closes a connection that an error leaves in the transaction
	b.Queue(`SELECT `+prefixed(cardColumns)+` FROM unnest($1::text[]) AS w(id) JOIN cards c ON c.ticket_id = w.id ORDER BY c.stage, c.created_at`, ticketIDs).Query(
		pg.EachRow(scanCard, func(c Card) { cards[c.TicketID] = append(cards[c.TicketID], c) }))
	b.Queue(`SELECT p.* FROM unnest($1::text[]) AS w(id) CROSS JOIN LATERAL (SELECT `+postColumns+` FROM slack_outbox WHERE ticket_id = w.id
		ORDER BY created_at, name LIMIT 1000) p`, ticketIDs).Query(
		pg.EachRow(scanPost, func(p Post) { posts[p.TicketID] = append(posts[p.TicketID], p) }))
	b.Queue(`COMMIT`)
	if err := s.shared.SendBatch(ctx, b).Close(); err != nil {
		return nil, nil, pg.Classify(fmt.Errorf("list the Slack messages of %d tickets: %w", len(ticketIDs), err))
	}
	return cards, posts, nil
}

// DuePosts lists due posts in priority order. It returns at most each posts per destination, so a slow destination does
// not starve the others. A reply to a card waits until the card, or the message of its batch, is sent or given up.
//
// The query reads only the first posts of each destination from an index, so a long backlog does not slow it down.
func (s *Store) DuePosts(ctx context.Context, each, limit int) ([]Post, error) {
	return readPosts(ctx, s.shared, duePosts, each, limit) // the shared pool caches the plan; planning takes longer than the query
}

// duePosts finds the card of a note through the index on ticket_id. Without OFFSET 0, Postgres reads all pending cards
// for the first note.
const duePosts = `WITH RECURSIVE rooms (room) AS (
		(SELECT destination FROM slack_outbox WHERE state IN ('queued', 'unknown') ORDER BY destination LIMIT 1)
		UNION ALL
		SELECT (SELECT destination FROM slack_outbox WHERE state IN ('queued', 'unknown') AND destination > room ORDER BY destination LIMIT 1)
		FROM rooms WHERE room IS NOT NULL
	)
	SELECT ` + postColumns + ` FROM rooms CROSS JOIN LATERAL (
		SELECT * FROM slack_outbox o WHERE state IN ('queued', 'unknown') AND destination = room AND due_at <= clock_timestamp() AND (
			kind NOT IN ('note', 'notice') OR handle IS NULL OR NOT EXISTS (
				SELECT FROM slack_outbox c WHERE (c.ticket_id, c.handle) = (SELECT ticket_id, handle FROM cards
					WHERE handle = (SELECT coalesce(nullif(batch, ''), handle) FROM cards WHERE handle = o.handle))
				AND c.kind IN ('card', 'question') AND c.state IN ('queued', 'sending', 'unknown') OFFSET 0))
		ORDER BY priority, created_at, seq, name LIMIT $1) next
	ORDER BY priority, created_at, seq, name LIMIT $2`

func readPosts(ctx context.Context, pool *pgxpool.Pool, sql string, args ...any) ([]Post, error) {
	return pg.All(ctx, pool, "list posts", scanPost, sql, args...)
}

// ClaimPost leases a due post for sending. If the lease expires, the post counts as possibly sent. It returns false if
// another sender claimed the post or it is no longer due.
//
// After true, the caller must call SentPost, ReturnPost or GiveUpPost.
func (s *Store) ClaimPost(ctx context.Context, p Post, lease time.Duration) (Post, bool, error) {
	rows, err := s.pool.Query(ctx, `UPDATE slack_outbox SET state = 'sending', lease_until = clock_timestamp() + $3::interval,
			attempts = attempts + 1, sent_from = coalesce(sent_from, clock_timestamp()), sent_last = clock_timestamp()
		WHERE id = (SELECT id FROM slack_outbox WHERE id = $1 AND attempts = $2 AND `+pg.UnindexedState+` IN ('queued', 'unknown')
			AND due_at <= clock_timestamp() FOR UPDATE SKIP LOCKED)
		RETURNING `+postColumns, p.ID, p.Attempts, lease)
	if err != nil {
		return p, false, pg.Classify(fmt.Errorf("claim post: %w", err))
	}
	claimed, err := pgx.CollectExactlyOneRow(rows, scanPost)
	if errors.Is(err, pgx.ErrNoRows) {
		return p, false, nil
	}
	return claimed, err == nil, pg.Classify(err)
}

// ReturnPost schedules a post again after wait: as PostQueued if it was not sent, or as PostUnknown if it may have
// been. It changes nothing if another sender has claimed the post since.
//
// PostQueued clears the send times, so a later search covers only sends that may have reached Slack.
func (s *Store) ReturnPost(ctx context.Context, p Post, state PostState, wait time.Duration, reason string) error {
	_, err := s.pool.Exec(ctx, `UPDATE slack_outbox SET state = $3, lease_until = NULL, due_at = clock_timestamp() + $4::interval, reason = left($5, 500),
		sent_from = CASE WHEN $3 = 'unknown' THEN sent_from END, sent_last = CASE WHEN $3 = 'unknown' THEN sent_last END
		WHERE id = $1 AND attempts = $2 AND `+pg.UnindexedState+` IN ('sending', 'queued', 'unknown')`, p.ID, p.Attempts, state, wait, reason)
	if err != nil {
		return pg.Classify(fmt.Errorf("return post: %w", err))
	}
	return nil
}

// AbsentPost records that a search did not find a PostUnknown post in Slack. If the last send was more than settle ago,
// the post is queued again. Otherwise it stays unknown and is due when settle has passed.
func (s *Store) AbsentPost(ctx context.Context, p Post, settle time.Duration) error {
	_, err := s.pool.Exec(ctx, `UPDATE slack_outbox SET due_at = sent_last + $3::interval,
		state = CASE WHEN sent_last + $3::interval <= clock_timestamp() THEN 'queued' ELSE 'unknown' END
		WHERE id = $1 AND attempts = $2 AND `+pg.UnindexedState+` = 'unknown'`, p.ID, p.Attempts, settle)
	if err != nil {
		return pg.Classify(fmt.Errorf("return post: %w", err))
	}
	return nil
}

// GiveUpPost ends a post as PostDead or PostDropped. It changes nothing if another sender has claimed the post since.
func (s *Store) GiveUpPost(ctx context.Context, p Post, state PostState, reason string) error {
	_, err := s.pool.Exec(ctx, `UPDATE slack_outbox SET state = $3, lease_until = NULL, done_at = clock_timestamp(), reason = left($4, 500)
		WHERE id = $1 AND attempts = $2 AND `+pg.UnindexedState+` IN ('sending', 'queued', 'unknown')`,
		p.ID, p.Attempts, state, cmp.Or(reason, "no reason was given"))
	if err != nil {
		return pg.Classify(fmt.Errorf("give up post: %w", err))
	}
	return nil
}

// AbandonedPosts moves posts with an expired lease to PostUnknown, and returns their number.
func (s *Store) AbandonedPosts(ctx context.Context) (int64, error) {
	tag, err := s.pool.Exec(ctx, `UPDATE slack_outbox SET state = 'unknown', lease_until = NULL, due_at = clock_timestamp(),
		reason = 'the sender stopped responding' WHERE state = 'sending' AND lease_until < clock_timestamp()`)
	return tag.RowsAffected(), pg.Classify(err)
}

// Shown describes the message that was sent for a post.
type Shown struct {
	Channel, TS string
	// Version is the ticket version shown, or 0 if unknown, which schedules an update now. Rendered is the content hash
	// in hex, or empty if the message allows no decision.
	Version  int64
	Rendered string
	// Facts says what that content shows. The sender chooses its format.
	Facts string
}

// SentPost stores the message that was sent for a post, and the post's Reason. For a card it also commits the transition
// that record returns, in the same transaction and only once per post. If two senders posted the same card, the second
// message is kept as a copy.
func (s *Store) SentPost(ctx context.Context, p Post, at Shown, record tickets.Decide) error {
	if p.TicketID != "" && p.Kind.IsCard() && record != nil {
		write := func(ctx context.Context, tx pgx.Tx) (bool, error) { return markSent(ctx, tx, p, at) }
		hook := cardHook(write, tryLockPost, p.Handle, p.ID)
		_, err := tickets.Commit(ctx, s.tickets, &tickets.Change{Ref: tickets.Ref{ID: p.TicketID}, Decide: record, Hook: hook})
		return err
	}
	return pg.Classify(pgx.BeginFunc(ctx, s.pool, func(tx pgx.Tx) error {
		_, err := markSent(ctx, tx, p, at)
		return err
	}))
}

const postSent = `UPDATE slack_outbox SET state = 'sent', lease_until = NULL, done_at = clock_timestamp(), channel = $2, ts = $3, reason = $4
	WHERE id = $1 AND ` + pg.UnindexedState + ` IN ('queued', 'sending', 'unknown') RETURNING (due_at > sent_last) IS TRUE`

// markSent stores the message of a post. first is false if the post was already finished.
func markSent(ctx context.Context, tx pgx.Tx, p Post, at Shown) (first bool, err error) {
	var placed bool    // the card had no other message
	var refreshed bool // see [Store.RefreshCards]
	b := &pgx.Batch{}
	b.Queue(postSent, p.ID, at.Channel, at.TS, p.Reason).Query(func(rows pgx.Rows) error {
		tag, err := pgx.ForEachRow(rows, []any{&refreshed}, func() error { return nil })
		first = tag.RowsAffected() == 1
		return err
	})
	isCard := p.Handle != "" && (p.Kind.IsCard() || p.Kind == PostOutcome)
	isCopy := p.Handle != "" && p.Kind == PostNotice // it shows the card, so it is updated too
	if isCard {
		queueCardMessage(b, p.Handle, at).Exec(affectedOne(&placed))
	}
	if err := tx.SendBatch(ctx, b).Close(); err != nil {
		return first, err
	}
	if !isCard && !isCopy {
		return first, nil
	}
	if !placed {
		err := adopt(ctx, tx, p.Handle, at.Channel, at.TS, at.Version)
		if err != nil && !errors.Is(err, ErrCopies) { // with too many copies, the post is sent all the same
			return first, err
		}
	}
	if refreshed {
		_, err = tx.Exec(ctx, refreshCards(`handle = $1`), p.Handle)
	}
	return first, err
}

// affectedOne returns a callback that sets *one to whether the statement changed exactly one row.
func affectedOne(one *bool) func(pgconn.CommandTag) error {
	return func(tag pgconn.CommandTag) error {
		*one = tag.RowsAffected() == 1
		return nil
	}
}

// requireOne returns a callback that fails with err unless the statement changed exactly one row.
func requireOne(err error) func(pgconn.CommandTag) error {
	return func(tag pgconn.CommandTag) error {
		if tag.RowsAffected() != 1 {
			return err
		}
		return nil
	}
}

// queueCardMessage stores the message of a card, unless the card already has a different one.
func queueCardMessage(b *pgx.Batch, handle string, at Shown) *pgx.QueuedQuery {
	return b.Queue(`UPDATE cards SET posted_to = $2, ts = $3, shown = greatest(shown, $4), attempts = 0, due_at = clock_timestamp(),
			rendered = CASE WHEN $4 > 0 AND $4 >= shown THEN $5 ELSE rendered END,
			facts = CASE WHEN $4 >= shown AND ($4 > 0 OR ts = '') THEN $6 ELSE facts END,
			desired = CASE WHEN $4 = 0 AND shown = 0 THEN greatest(desired, 1) ELSE desired END
		WHERE handle = $1 AND (ts = '' OR (posted_to = $2 AND ts = $3))`, handle, at.Channel, at.TS, at.Version, at.Rendered, at.Facts)
}
