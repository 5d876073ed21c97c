package slackstate

import (
	"context"

	"github.com/jackc/pgx/v5"

	"countersign/db/tickets"
)

// Locks are taken in one order: posts, then cards by handle, then their copies, then App Home tabs by user. A shared
// ticket transaction writes the cards of its changes in any order, so it never waits for one.

// queueCardLocks locks the cards that meet a condition. Queue it before a statement that changes several cards.
func queueCardLocks(b *pgx.Batch, condition string, args ...any) {
	// Without the concatenation, Postgres could get this order by reading the whole primary key.
	b.Queue(`SELECT FROM cards WHERE `+condition+` ORDER BY handle || '' FOR NO KEY UPDATE`, args...)
}

const (
	tryLockCard = `SELECT FROM cards WHERE handle = $1 FOR NO KEY UPDATE SKIP LOCKED`
	tryLockPost = `SELECT FROM slack_outbox WHERE id = $2 AND EXISTS (` + tryLockCard + `) FOR NO KEY UPDATE SKIP LOCKED`
)

// cardHook returns the hook of a ticket's change that also writes a card. write returns false to drop the transition. In
// a shared transaction it runs only if the query tryLock returns a row. Otherwise the change is repeated on its own.
func cardHook(write func(ctx context.Context, tx pgx.Tx) (bool, error), tryLock string, args ...any) tickets.Hook {
	var locked bool
	return tickets.Hook{
		Read: func(tx *tickets.Tx) {
			locked = tx.Exclusive
			if !tx.Exclusive {
				tx.Queue(tryLock, args...).Exec(affectedOne(&locked))
			}
		},
		Write: func(ctx context.Context, tx *tickets.Tx, c *tickets.Change) error {
			if !locked {
				c.Block()
				return nil
			}
			written, err := write(ctx, tx)
			if !written {
				c.Discard(nil)
			}
			return err
		},
	}
}
