package retention

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/jackc/pgx/v5"

	"countersign/db/pg"
	"countersign/db/tickets"
)

// ShredderRole is the Postgres role that may delete ticket keys and run retentions, and little else.
const ShredderRole = "countersign_shredder"

// ErrMayNotShred means that the login of this process is not a member of ShredderRole.
var ErrMayNotShred = errors.New("this process cannot destroy data: its database login is not a member of " + ShredderRole)

// ShredHook destroys the key of a ticket in the transaction that records ticket.shredded.
func ShredHook(ctx context.Context, tx *tickets.Tx, c *tickets.Change) error {
	if !c.Before.ShreddedAt.IsZero() || c.Transition.Ticket.ShreddedAt.IsZero() {
		return nil
	}
	if err := tx.Flush(ctx); err != nil { // destroy must also see the callbacks of this transition
		return err
	}
	return destroy(ctx, tx, c.Before.ID)
}

// destroy deletes the key of a ticket, as ShredderRole, and marks its pending callbacks as exhausted. The
// Idempotency-Key stays used, but its fingerprint is overwritten: a replay gets ErrKeyReused.
//
// Backups and the write-ahead log hold the key until they are deleted.
func destroy(ctx context.Context, tx pgx.Tx, ticketID string) error {
	b := &pgx.Batch{}
	b.Queue(`UPDATE deliveries SET state = 'exhausted', next_attempt_at = NULL, claimed_by = NULL, claimed_until = NULL
		WHERE ticket_id = $1 AND state = 'pending'`, ticketID)
	b.Queue(`SET LOCAL ROLE ` + ShredderRole)
	b.Queue(`DELETE FROM ticket_keys WHERE ticket_id = $1`, ticketID).Exec(pg.Affects("ticket_keys", 1))
	b.Queue(`UPDATE idempotency_keys SET fingerprint = sha256(uuid_send(gen_random_uuid())) WHERE ticket_id = $1`, ticketID)
	b.Queue(`SET LOCAL ROLE ` + pg.AppRole)
	err := tx.SendBatch(ctx, b).Close()
	if pg.HasCode(err, pg.InsufficientPrivilege) {
		return fmt.Errorf("%w: %w", ErrMayNotShred, err)
	}
	if err != nil {
		return fmt.Errorf("destroy the key of ticket %s: %w", ticketID, err)
	}
	return nil
}

// fromUnshreddedBefore selects the unshredded tickets created before $1. $2 is an upper bound for their ids.
// in_doubt leaves out an answered call that no person approved, unless it has a unique value.
const fromUnshreddedBefore = ` FROM tickets t, LATERAL (SELECT t.state = 'outcome_unknown' OR t.state <> 'succeeded'
		AND (t.result IS NULL OR cardinality(t.tiers) > 0 OR EXISTS (SELECT FROM calls WHERE ticket_id = t.id AND plan ? 'unique' OFFSET 0))
		AND EXISTS (SELECT FROM audit.effects WHERE ticket = t.id AND took_effect = 'unknown' OFFSET 0) AS in_doubt OFFSET 0) d
	WHERE t.created_at < $1 AND t.id < $2 AND t.shredded_at IS NULL`

// shreddable is the SQL condition that approvals.Ticket.Shred accepts ticket t.
const shreddable = `t.finished_at IS NOT NULL AND NOT d.in_doubt AND EXISTS (SELECT FROM ticket_keys k WHERE k.ticket_id = t.id)`

// Shreddable lists, in order, the ids of tickets that were created before a time and can be shredded. after is the last
// id of the previous page, or "" for the first page.
func (s *Store) Shreddable(ctx context.Context, before time.Time, after string, limit int) ([]string, error) {
	return pg.QueryIDs(ctx, s.pool, `SELECT t.id`+fromUnshreddedBefore+` AND `+shreddable+` AND t.id > $3 ORDER BY t.id LIMIT $4`,
		before, tickets.FirstTicketID(before.Add(tickets.MaxIDClockSkew)), after, limit)
}

// Unshredded counts old tickets that still have their data, by whether they can be shredded.
type Unshredded struct {
	// Due can be shredded now.
	Due int64 `json:"due"`
	// Open have not ended.
	Open int64 `json:"open"`
	// InDoubt may or may not have taken effect, which an operator must resolve.
	InDoubt int64 `json:"in_doubt"`
	// Keyless predate ticket keys. Their data can be removed only by deleting the ticket.
	Keyless int64 `json:"keyless"`
}

// Unshredded counts the tickets that Shreddable lists, and those that it omits.
func (s *Store) Unshredded(ctx context.Context, before time.Time) (u Unshredded, err error) {
	err = s.pool.QueryRow(ctx, `SELECT count(*) FILTER (WHERE `+shreddable+`), count(*) FILTER (WHERE t.finished_at IS NULL AND NOT d.in_doubt),
		count(*) FILTER (WHERE d.in_doubt),
		count(*) FILTER (WHERE t.finished_at IS NOT NULL AND NOT d.in_doubt AND NOT EXISTS (SELECT FROM ticket_keys k WHERE k.ticket_id = t.id))`+fromUnshreddedBefore,
		before, tickets.FirstTicketID(before.Add(tickets.MaxIDClockSkew))).Scan(&u.Due, &u.Open, &u.InDoubt, &u.Keyless)
	if err != nil {
		return u, pg.Classify(fmt.Errorf("count unshredded tickets: %w", err))
	}
	return u, nil
}
