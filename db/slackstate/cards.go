package slackstate

import (
	"cmp"
	"context"
	"crypto/rand"
	"encoding/hex"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/jackc/pgx/v5"

	"countersign/db/pg"
)

// CardKind says what a card is for.
type CardKind string

const (
	// CardStage shows a stage to its approvers.
	CardStage CardKind = "card"
	// CardAnswer shows a question to one of the requesters.
	CardAnswer CardKind = "answer"
	// CardPersonal is one person's view of a ticket in App Home, in a command response, or in a direct message to a
	// requester.
	CardPersonal CardKind = "personal"
)

// Card is a view of a ticket in Slack. Its buttons carry only its Handle.
type Card struct {
	Handle   string
	TicketID string
	Stage    int
	Kind     CardKind
	// SlackUser is the only user who may use the card. Empty means every approver.
	SlackUser string
	// Channel is the destination. For a card without a channel message of its own, it is a key that is unique within
	// the stage.
	Channel string
	// Digest is the request digest that the card shows. A click is bound to it.
	Digest string
	// PostedTo is the conversation id and TS the message timestamp. Both are empty until the card is posted.
	PostedTo string
	TS       string
	// Shown is the ticket version that was last rendered. The card is current if Shown is at least Desired.
	Shown   int64
	Desired int64
	// Rendered is the keyed digest, in hex, of the content that Slack confirmed. It is empty while the card allows no
	// decision.
	Rendered string
	// Facts is what [Shown.Facts] last stored. An older release may have drawn the card since.
	Facts string
	// Frozen is the reason why the message can no longer be updated, or empty.
	Frozen string
	// Batch is the handle of the first card of the batch whose message shows this card, or empty. For that first card,
	// Shown and Desired count the changes of the whole batch.
	Batch string
	// Joinable is true while other cards may join this card's message.
	Joinable bool
}

const cardColumns = `handle, ticket_id, stage, kind, slack_user, channel, digest, posted_to, ts, shown, desired, rendered, facts, frozen, batch, batch_key <> ''`

// prefixed qualifies a list of columns with the alias c.
func prefixed(columns string) string { return "c." + strings.ReplaceAll(columns, ", ", ", c.") }

func (c *Card) targets() []any {
	return []any{
		&c.Handle, &c.TicketID, &c.Stage, &c.Kind, &c.SlackUser, &c.Channel, &c.Digest, &c.PostedTo, &c.TS,
		&c.Shown, &c.Desired, &c.Rendered, &c.Facts, &c.Frozen, &c.Batch, &c.Joinable,
	}
}

func scanCard(r pgx.CollectableRow) (Card, error) {
	var c Card
	err := r.Scan(c.targets()...)
	return c, err
}

// NewCard is a card to prepare. TicketID, Stage and Channel identify it.
type NewCard struct {
	TicketID string
	Stage    int
	// Kind defaults to CardStage.
	Kind    CardKind
	Channel string
	// SlackUser is required, except for CardStage, where empty means every approver.
	SlackUser string
	Digest    string
}

// errCardMismatch prevents the reuse of a handle for another kind or user.
var errCardMismatch = errors.New("a card for this ticket, stage and channel exists with a different kind or user")

// PrepareCard returns a card, and creates it with a new handle the first time. The handle never changes, because the
// card may have been posted. It fails if the card exists with another kind or user.
func (s *Store) PrepareCard(ctx context.Context, n NewCard) (Card, error) {
	out, err := s.PrepareCards(ctx, []NewCard{n})
	if err != nil {
		return Card{}, err
	}
	return out[0], nil
}

// PrepareCards is PrepareCard for several cards. If it fails for one, the others may still have been created.
func (s *Store) PrepareCards(ctx context.Context, all []NewCard) ([]Card, error) {
	if len(all) == 0 {
		return nil, nil
	}
	fresh := make(map[cardKey]NewCard, len(all)) // deduplicated: one statement must not change a row twice
	for _, n := range all {
		n.Kind = cmp.Or(n.Kind, CardStage)
		fresh[n.key()] = n
	}
	places := slices.SortedFunc(maps.Keys(fresh), cardKey.compare) // a fixed lock order prevents deadlocks
	var c pg.Columns
	for _, p := range places {
		c.Add(newHandle(), p.ticketID, p.stage, string(fresh[p].Kind), p.channel, fresh[p].SlackUser, fresh[p].Digest)
	}
	// Existing cards are read without a lock, because others lock them by handle.
	b := &pgx.Batch{}
	b.Queue(`INSERT INTO cards (handle, ticket_id, stage, kind, channel, slack_user, digest)
		SELECT * FROM unnest($1::text[], $2::text[], $3::int[], $4::text[], $5::text[], $6::text[], $7::text[])
		ON CONFLICT (ticket_id, stage, channel) DO NOTHING`, c.Args()...)
	var stored []Card
	b.Queue(`SELECT `+prefixed(cardColumns)+` FROM unnest($1::text[], $2::int[], $3::text[]) AS w(ticket_id, stage, channel)
		JOIN cards c USING (ticket_id, stage, channel)`, c[1], c[2], c[4]).Query(func(rows pgx.Rows) (err error) {
		stored, err = pgx.CollectRows(rows, scanCard)
		return err
	})
	if err := s.shared.SendBatch(ctx, b).Close(); err != nil {
		return nil, pg.Classify(fmt.Errorf("prepare cards: %w", err))
	}
	known := make(map[cardKey]Card, len(stored))
	for _, c := range stored {
		known[cardKey{c.TicketID, c.Stage, c.Channel}] = c
	}
	out := make([]Card, len(all))
	for i, n := range all {
		if out[i] = known[n.key()]; out[i].Kind != cmp.Or(n.Kind, CardStage) || out[i].SlackUser != n.SlackUser {
			return nil, fmt.Errorf("prepare cards: %w", errCardMismatch)
		}
	}
	return out, nil
}

// cardKey is the unique key of a card.
type cardKey struct {
	ticketID string
	stage    int
	channel  string
}

func (n NewCard) key() cardKey { return cardKey{n.TicketID, n.Stage, n.Channel} }

func (p cardKey) compare(q cardKey) int {
	return cmp.Or(strings.Compare(p.ticketID, q.ticketID), cmp.Compare(p.stage, q.stage), strings.Compare(p.channel, q.channel))
}

func newHandle() string {
	var handle [16]byte
	rand.Read(handle[:])
	return "h_" + hex.EncodeToString(handle[:])
}

// RefreshCards marks the cards of tickets for an update although the tickets have not changed.
//
// A card that is being sent was drawn before this call, so it needs another update afterwards. Its post gets a due_at
// after its claim, which markSent notices. A claimed update gets attempts = 0, which [Store.PlaceUpdated] notices.
func (s *Store) RefreshCards(ctx context.Context, ticketIDs []string) error {
	_, err := s.pool.Exec(ctx, `UPDATE slack_outbox SET due_at = clock_timestamp()
		WHERE ticket_id = ANY($1) AND `+pg.UnindexedState+` = 'sending'`, ticketIDs)
	if err != nil {
		return pg.Classify(err)
	}
	b := &pgx.Batch{}
	queueCardLocks(b, `ticket_id = ANY($1) AND batch = ''`, ticketIDs)
	b.Queue(refreshCards(`ticket_id = ANY($1)`), ticketIDs)
	return pg.Classify(s.pool.SendBatch(ctx, b).Close())
}

// refreshCards returns the statement that marks the selected cards and their copies as outdated. It skips a message that
// already waits for its update.
func refreshCards(selected string) string {
	const outdate = ` SET desired = greatest(desired, shown), shown = least(shown, greatest(desired, shown) - 1), attempts = 0, due_at = clock_timestamp()
		WHERE ((shown >= desired AND shown > 0) OR lease_until IS NOT NULL) AND `
	selected += ` AND batch = ''`
	return `WITH copies AS (UPDATE card_copies` + outdate + `handle IN (SELECT handle FROM cards WHERE ` + selected + `))
		UPDATE cards` + outdate + selected
}

func queueCardUpdates(b *pgx.Batch, all []Work) {
	var ids, batches []string
	var versions []int64
	for _, o := range all {
		batches = append(batches, o.Batches...)
		if o.Version > 0 {
			ids, versions = append(ids, o.TicketID), append(versions, o.Version)
		}
	}
	if len(ids)+len(batches) > 0 {
		queueCardLocks(b, `handle = ANY ($1::text[] || ARRAY(SELECT c.handle FROM unnest($2::text[], $3::bigint[]) AS w(id, version)
			JOIN cards c ON c.ticket_id = w.id WHERE c.desired < w.version AND c.batch = ''))`, batches, ids, versions)
	}
	queueBatchUpdates(b, slices.Compact(slices.Sorted(slices.Values(batches))))
	if len(ids) == 0 {
		return
	}
	b.Queue(`UPDATE cards c SET desired = w.version, due_at = clock_timestamp() FROM unnest($1::text[], $2::bigint[]) AS w(id, version)
		WHERE c.ticket_id = w.id AND c.desired < w.version AND c.batch = ''`, ids, versions)
	b.Queue(`UPDATE card_copies k SET desired = w.version, due_at = clock_timestamp()
		FROM unnest($1::text[], $2::bigint[]) AS w(id, version) JOIN cards c ON c.ticket_id = w.id
		WHERE c.handle = k.handle AND k.desired < w.version`, ids, versions)
}

// maxCopies limits the duplicate messages of one card. Each lost Slack response can cause one, so a larger number
// suggests forgery.
const maxCopies = 10

// ErrCopies means that a card has reached the limit of copies.
var ErrCopies = errors.New("the card has too many copies")

// AdoptCopy records a message of a card that was unknown because Slack's response to the post was lost. The message is
// updated from then on. It becomes the card's own message if the card has none. A known message changes nothing. The
// card must exist. It returns ErrCopies if the card has ten copies.
func (s *Store) AdoptCopy(ctx context.Context, handle, channel, ts string) error {
	err := pgx.BeginFunc(ctx, s.pool, func(tx pgx.Tx) error { return adopt(ctx, tx, handle, channel, ts, 0) })
	if err != nil {
		return pg.Classify(fmt.Errorf("adopt a copy of card %s: %w", handle, err))
	}
	return nil
}

// adopt records a message of a card. shown is the ticket version in that message, or 0 if unknown.
func adopt(ctx context.Context, tx pgx.Tx, handle, channel, ts string, shown int64) error {
	var at, known string
	var copies int
	err := tx.QueryRow(ctx, `SELECT posted_to, ts FROM cards WHERE handle = $1 FOR NO KEY UPDATE`, handle).Scan(&at, &known)
	switch {
	case err != nil:
		return err
	case known == "":
		_, err = tx.Exec(ctx, `UPDATE cards SET posted_to = $2, ts = $3, shown = $4, desired = greatest(desired, 1), due_at = clock_timestamp()
			WHERE handle = $1`, handle, channel, ts, shown)
		return err
	case at == channel && known == ts:
		return nil
	}
	if err := tx.QueryRow(ctx, `SELECT count(*) FROM card_copies WHERE handle = $1 AND (channel, ts) <> ($2, $3)`,
		handle, channel, ts).Scan(&copies); err != nil {
		return err
	}
	if copies >= maxCopies {
		return ErrCopies
	}
	_, err = tx.Exec(ctx, `INSERT INTO card_copies (handle, channel, ts, shown, desired)
		SELECT handle, $2, $3, $4, greatest(desired, shown, 1) FROM cards WHERE handle = $1 ON CONFLICT DO NOTHING`, handle, channel, ts, shown)
	return err
}

// CardByHandle returns the card that a button belongs to, or CodeNotFound for an unknown handle.
func (s *Store) CardByHandle(ctx context.Context, handle string) (Card, error) {
	return pg.One(ctx, s.pool, "read card", scanCard, `SELECT `+cardColumns+` FROM cards WHERE handle = $1`, handle)
}

// Place is a Slack message that shows a card: the card's own message or a copy.
type Place struct {
	Card Card
	// Copy means that this is not the card's own message.
	Copy bool
	// Channel and TS identify the message.
	Channel, TS string
	// Attempts counts consecutive update attempts, including this one.
	Attempts int
	// Lease is when the claim ends. It also identifies the claim.
	Lease time.Time
	// Frozen is the reason why the message can no longer be updated, or empty.
	Frozen string
	// Final means that the ticket is finished.
	Final bool
}

// outdatedMessages selects the cards and copies that need an update, with the same columns.
const outdatedMessages = `
	SELECT c.handle, false AS copy, c.posted_to AS place, c.ts AS at, c.desired AS want, c.shown AS has, c.due_at AS due,
		c.lease_until AS lease, c.attempts AS tries, c.frozen AS why FROM cards c WHERE c.desired > c.shown AND c.ts <> ''
	UNION ALL SELECT k.handle, true, k.channel, k.ts, k.desired, k.shown, k.due_at, k.lease_until, k.attempts, k.frozen
		FROM card_copies k WHERE k.desired > k.shown`

// DuePlaces lists the unclaimed messages that show an outdated version. Those of finished tickets come first, then the
// longest-due.
func (s *Store) DuePlaces(ctx context.Context, limit int) ([]Place, error) {
	rows, err := s.shared.Query(ctx, `SELECT p.copy, p.place, p.at, p.tries, p.why, t.finished_at IS NOT NULL, `+prefixed(cardColumns)+`
		FROM (`+outdatedMessages+`) p JOIN cards c ON c.handle = p.handle JOIN tickets t ON t.id = c.ticket_id
		WHERE p.due <= clock_timestamp() AND (p.lease IS NULL OR p.lease < clock_timestamp())
		ORDER BY t.finished_at IS NULL, p.due LIMIT $1`, limit)
	if err != nil {
		return nil, pg.Classify(fmt.Errorf("list cards to update: %w", err))
	}
	out, err := pgx.CollectRows(rows, func(r pgx.CollectableRow) (Place, error) {
		var p Place
		err := r.Scan(append([]any{&p.Copy, &p.Channel, &p.TS, &p.Attempts, &p.Frozen, &p.Final}, p.Card.targets()...)...)
		return p, err
	})
	return out, pg.Classify(err)
}

// ClaimPlace leases a message for an update. It returns false if another sender holds the lease or the message is
// current.
func (s *Store) ClaimPlace(ctx context.Context, p Place, lease time.Duration) (Place, bool, error) {
	err := s.pool.QueryRow(ctx, `UPDATE `+p.table()+` SET lease_until = clock_timestamp() + $4::interval, attempts = attempts + 1
		WHERE `+p.where()+` AND desired > shown AND (lease_until IS NULL OR lease_until < clock_timestamp())
		RETURNING attempts, lease_until, desired`, p.Card.Handle, p.Channel, p.TS, lease).Scan(&p.Attempts, &p.Lease, &p.Card.Desired)
	if errors.Is(err, pgx.ErrNoRows) {
		return p, false, nil
	}
	return p, err == nil, pg.Classify(err)
}

// PlaceShown records the ticket version and content hash that a claimed message shows, and ends the lease. If the
// message was claimed again in the meantime, this update may have overwritten a newer one, so another update is
// scheduled. It is idempotent.
func (s *Store) PlaceShown(ctx context.Context, p Place, version int64, rendered string) error {
	return s.PlaceUpdated(ctx, p, Shown{Version: version, Rendered: rendered, Facts: p.Card.Facts})
}

// PlaceUpdated is [Store.PlaceShown] with the facts of the new content. It ignores the location in at. The message
// stays outdated if [Store.RefreshCards] has reset its attempts since the claim.
func (s *Store) PlaceUpdated(ctx context.Context, p Place, at Shown) error {
	hash, args := `, rendered = $6, facts = $7`, []any{p.Card.Handle, p.Channel, p.TS, p.Lease, at.Version, at.Rendered, at.Facts}
	if p.Copy {
		hash, args = ``, args[:5]
	}
	tag, err := s.pool.Exec(ctx, `UPDATE `+p.table()+` SET shown = CASE WHEN attempts = 0 THEN shown ELSE greatest(shown, $5) END,
		attempts = 0, lease_until = NULL`+hash+`
		WHERE `+p.where()+` AND lease_until = $4`, args...)
	if err == nil && tag.RowsAffected() == 0 {
		_, err = s.pool.Exec(ctx, `UPDATE `+p.table()+` SET desired = greatest(desired, shown, $4),
			shown = least(shown, greatest(desired, shown, $4) - 1), due_at = clock_timestamp()
			WHERE `+p.where()+` AND NOT (lease_until IS NULL AND shown = $4)`, p.Card.Handle, p.Channel, p.TS, at.Version)
	}
	return pg.Classify(err)
}

// PlaceLater ends the lease of a message and schedules a retry after wait.
func (s *Store) PlaceLater(ctx context.Context, p Place, wait time.Duration) error {
	_, err := s.pool.Exec(ctx, `UPDATE `+p.table()+` SET lease_until = NULL, due_at = clock_timestamp() + $5::interval
		WHERE `+p.where()+` AND lease_until = $4`, p.Card.Handle, p.Channel, p.TS, p.Lease, wait)
	return pg.Classify(err)
}

// FreezePlace records why a claimed message can no longer be updated. The update stays due, so that the sender can
// report the change in another way and then call [Store.PlaceShown].
func (s *Store) FreezePlace(ctx context.Context, p Place, reason string) error {
	_, err := s.pool.Exec(ctx, `UPDATE `+p.table()+` SET lease_until = NULL, frozen = left($5, 200), due_at = clock_timestamp()
		WHERE `+p.where()+` AND lease_until = $4`, p.Card.Handle, p.Channel, p.TS, p.Lease, reason)
	return pg.Classify(err)
}

// RepostCard records that the message of a claimed card is gone, and queues the post that replaces it.
func (s *Store) RepostCard(ctx context.Context, p Place, replacement Post) error {
	b := &pgx.Batch{}
	b.Queue(`UPDATE cards SET posted_to = '', ts = '', rendered = '', attempts = 0, lease_until = NULL WHERE `+p.where()+` AND lease_until = $4`,
		p.Card.Handle, p.Channel, p.TS, p.Lease)
	if err := QueuePostsIn(b, []Post{replacement}); err != nil {
		return err
	}
	return pg.Classify(s.pool.SendBatch(ctx, b).Close())
}

func (p Place) table() string {
	if p.Copy {
		return `card_copies`
	}
	return `cards`
}

// where matches the message by handle $1, channel $2 and timestamp $3.
func (p Place) where() string {
	if p.Copy {
		return `handle = $1 AND channel = $2 AND ts = $3`
	}
	return `handle = $1 AND posted_to = $2 AND ts = $3`
}
