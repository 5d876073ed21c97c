package slackstate

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"slices"
	"time"

	"github.com/jackc/pgx/v5"

	"countersign/approvals"
	"countersign/approvals/register"
	"countersign/db/pg"
	"countersign/db/tickets"
)

// ErrTaken means that a Slack request was already handled. Nothing was written.
var ErrTaken = errors.New("this Slack request was already handled")

// Inbound is an authenticated Slack request that is stored but not yet handled.
type Inbound struct {
	// Key identifies the request, to detect replays. It has 64 characters.
	Key string
	// Kind is "interaction", "command" or "event"; Transport "http" or "socket".
	Kind, Transport string
	// Body is the raw body, at most 1 MiB. Reads omit it if it cannot be decrypted.
	Body []byte
	// Attempts counts the leases, and At is when the request was stored. Only reads set them.
	Attempts int
	At       time.Time
}

// sealContext returns the associated data for the encryption of the body. Slack's signature is not checked again, so
// this stops a database writer without the key from forging a click.
func (in Inbound) sealContext() []string {
	return []string{"slack_inbound", in.Key, in.Kind, in.Transport}
}

// TakeInbound stores a request before it is handled. It returns false for a replay, which the caller must ignore.
func (s *Store) TakeInbound(ctx context.Context, in Inbound) (fresh bool, err error) {
	sealed, err := s.box.Seal(in.Body, in.sealContext()...)
	if err != nil {
		return false, fmt.Errorf("store a Slack request: %w", err)
	}
	tag, err := s.pool.Exec(ctx, `INSERT INTO slack_inbound (replay_key, kind, transport, body, state) VALUES ($1, $2, $3, $4, 'received')
		ON CONFLICT DO NOTHING`, in.Key, in.Kind, in.Transport, sealed)
	if err != nil {
		return false, pg.Classify(fmt.Errorf("store a Slack request: %w", err))
	}
	return tag.RowsAffected() == 1, nil
}

// inboundLease is how long a handler has a request to itself, and so also the retry delay.
const inboundLease = 15 * time.Second

// DueInbound leases unfinished requests that are older than olderThan for 15 seconds, oldest first. It skips those from
// before a restore stop: the lost database may have counted one and sent its call.
func (s *Store) DueInbound(ctx context.Context, olderThan time.Duration, limit int) ([]Inbound, error) {
	out, err := pg.All(ctx, s.pool, "list unfinished Slack requests", pgx.RowToStructByPos[Inbound], `UPDATE slack_inbound SET lease_until = clock_timestamp() + $3::interval, attempts = attempts + 1
		WHERE replay_key = ANY (ARRAY(SELECT replay_key FROM slack_inbound
			WHERE state = 'received' AND at <= clock_timestamp() - $1::interval AND (lease_until IS NULL OR lease_until < clock_timestamp())
				AND at >= coalesce((SELECT held_since FROM audit_status WHERE part = 'signer'), '-infinity')
			ORDER BY at LIMIT $2 FOR UPDATE SKIP LOCKED))
		RETURNING replay_key, kind, transport, body, attempts, at`, olderThan, limit, inboundLease)
	for i, in := range out {
		var openErr error
		if out[i].Body, openErr = s.box.Open(in.Body, in.sealContext()...); openErr != nil {
			s.log.ErrorContext(ctx, "cannot decrypt a stored Slack request, so it is ignored; check for a missing encryption key or a modified slack_inbound row",
				slog.String("replay_key", in.Key), slog.String("kind", in.Kind))
		}
	}
	slices.SortFunc(out, func(a, b Inbound) int { return a.At.Compare(b.At) }) // RETURNING has no defined order
	return out, err
}

// FinishInbound records the one-word outcome of a request and deletes its body. It does not change a finished request.
func (s *Store) FinishInbound(ctx context.Context, key, outcome string) error {
	_, err := s.pool.Exec(ctx, finishInbound, key, outcome)
	return pg.Classify(err)
}

const finishInbound = `UPDATE slack_inbound SET state = 'done', body = NULL, lease_until = NULL, done_at = clock_timestamp(), outcome = $2
	WHERE replay_key = $1 AND state = 'received'`

// AdvanceInbound is [tickets.Store.Advance] for a Slack request. It finishes the request in the same transaction, so a
// request changes the ticket at most once. It returns ErrTaken, and changes nothing, if the request was already
// finished. An empty Transition also finishes the request.
func (s *Store) AdvanceInbound(ctx context.Context, key string, ref tickets.Ref, decide tickets.Decide) (approvals.Ticket, error) {
	return tickets.Commit(ctx, s.tickets, &tickets.Change{Ref: ref, Decide: decide, Hook: tickets.Hook{Write: func(_ context.Context, tx *tickets.Tx, c *tickets.Change) error {
		if errors.Is(c.Refusal, register.ErrDiffers) { // the request is tried again
			return nil
		}
		tx.Queue(finishInbound, key, outcomeOf(c.Transition, c.Refusal)).Exec(requireOne(ErrTaken))
		return nil
	}}})
}

// FinishIn finishes a Slack request in the transaction of another store, and enqueues its posts and Home tabs. It returns
// ErrTaken if the request was already finished.
func FinishIn(ctx context.Context, tx pgx.Tx, key string, work Work) error {
	b := &pgx.Batch{}
	b.Queue(finishInbound, key, "counted").Exec(requireOne(ErrTaken))
	if err := QueuePostsIn(b, work.Posts); err != nil {
		return err
	}
	queueHomes(b, work.Homes)
	return tx.SendBatch(ctx, b).Close()
}

// outcomeOf returns the outcome to store for a request that was applied to a ticket.
func outcomeOf(tr approvals.Transition, refusal error) string {
	switch {
	case refusal != nil:
		return "refused"
	case tr.Empty():
		return "allowed"
	}
	return "counted"
}

// CardAt returns the handle of the card that a message shows, as original or copy. It returns "" for any other message.
func (s *Store) CardAt(ctx context.Context, channel, ts string) (handle string, err error) {
	err = s.pool.QueryRow(ctx, `SELECT handle FROM cards WHERE posted_to = $1 AND ts = $2 AND ts <> ''
		UNION ALL SELECT handle FROM card_copies WHERE channel = $1 AND ts = $2 LIMIT 1`, channel, ts).Scan(&handle)
	if errors.Is(err, pgx.ErrNoRows) {
		return "", nil
	}
	return handle, pg.Classify(err)
}
