// Package reservations reads the tickets that reserve a value under a rule with unique, and keeps the key of their digests.
//
// Each such ticket has a row in unique_values for each of its values. The view reservations derives from the ticket's effect
// whether the row counts, so no transition or finding has to update it. The rows in similar_values refuse no call: they make
// one a possible copy. So do the rows of a call under copies: ask. Of two tickets, the later one's mode says whether they collide.
package reservations

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgxpool"

	"countersign/db/pg"
	"countersign/internal/call/unique"
)

// Queue adds a query to a batch.
type Queue func(sql string, args ...any) *pgx.QueuedQuery

// firstOf selects the most serious reservation of some digests, by a ticket other than $1 that meets a condition.
func firstOf(digests, condition string) string {
	return `SELECT r.*, (SELECT plan ? 'on_repeat' AND NOT plan ? 'keyless' FROM calls WHERE ticket_id = r.ticket_id) FROM (
		SELECT kind, status, ticket_id, caller FROM reservations r WHERE digest = ANY (` + digests + `) AND ticket_id <> $1 AND ` + condition + `
		ORDER BY status <> 'took_effect', status <> 'in_doubt', ticket_id LIMIT 1) r`
}

const (
	// asks tests that the reservation r was made under copies: ask.
	asks = `(SELECT asks FROM unique_values u WHERE (u.digest, u.ticket_id) = (r.digest, r.ticket_id))`
	// collides leaves out a later ticket under copies: ask, whose approvers were told of the ticket $1.
	collides = `(ticket_id < $1 OR NOT ` + asks + `)`
)

var (
	ofDigestsSQL = firstOf(`$2`, `true`)
	ofTicketSQL  = firstOf(`ARRAY(SELECT digest FROM unique_values WHERE ticket_id = $1 AND NOT asks)`, collides)
	// collisionSQL leaves out a ticket that has freed its values, unless $2 is set.
	collisionSQL = firstOf(`ARRAY(SELECT digest FROM unique_values WHERE ticket_id = $1 AND NOT asks
		AND ($2 OR digest IN (SELECT digest FROM reservations WHERE ticket_id = $1)))`, collides)
)

// scanInto leaves r zero if there is no row.
func scanInto(r *unique.Reservation) func(pgx.Row) error {
	return func(row pgx.Row) error {
		*r = unique.Reservation{}
		if err := row.Scan(&r.Kind, &r.Status, &r.Ticket, &r.Caller, &r.OnRepeat); !errors.Is(err, pgx.ErrNoRows) {
			return err
		}
		return nil
	}
}

// QueueOfValues reads a ticket that reserves one of a new call's values. It ignores the ticket except, which may be "".
func QueueOfValues(queue Queue, v Values, except string, into *unique.Reservation) {
	queue(ofDigestsSQL, except, v.refusing()).QueryRow(scanInto(into))
}

// QueueOfTicket reads another ticket that reserves a value of the ticket id.
func QueueOfTicket(queue Queue, id string, into *unique.Reservation) {
	queue(ofTicketSQL, id).QueryRow(scanInto(into))
}

// Collision returns another ticket that reserves the same value as the ticket id, or zero. With freed, it also looks at
// the values that the ticket no longer reserves.
func Collision(ctx context.Context, pool *pgxpool.Pool, id string, freed bool) (r unique.Reservation, err error) {
	err = scanInto(&r)(pool.QueryRow(ctx, collisionSQL, id, freed))
	return r, pg.Classify(err)
}

// Unsettled selects the tickets with unique values that are in doubt, among some that are not.
const Unsettled = `SELECT ticket_id FROM unique_values WHERE NOT settled`

// Settle takes tickets whose effect is known out of [Unsettled]. No finding puts a call in doubt again.
func Settle(ctx context.Context, pool *pgxpool.Pool) error {
	const batchSize = 5000
	for n := int64(batchSize); n == batchSize; {
		tag, err := pool.Exec(ctx, `UPDATE unique_values SET settled = true WHERE ctid = ANY (ARRAY(SELECT ctid FROM unique_values u
			WHERE NOT settled AND (SELECT took_effect FROM audit.effects WHERE ticket = u.ticket_id) IN ('yes', 'no') LIMIT $1))`, batchSize)
		if err != nil {
			return pg.Classify(fmt.Errorf("settle unique values: %w", err))
		}
		n = tag.RowsAffected()
	}
	return nil
}

// CheckFree returns an error if a ticket before firstKept reserves a value, because deleting it would allow a duplicate.
func CheckFree(ctx context.Context, tx pgx.Tx, firstKept string) error {
	var id, kind string
	var until *time.Time
	err := tx.QueryRow(ctx, `SELECT ticket_id, kind, until FROM reservations r WHERE ticket_id < $1 AND NOT `+asks+`
		ORDER BY until DESC NULLS FIRST LIMIT 1`, firstKept).Scan(&id, &kind, &until)
	switch {
	case errors.Is(err, pgx.ErrNoRows):
		return nil
	case err != nil:
		return err
	case until == nil:
		return fmt.Errorf("ticket %s is in doubt, and reserves a unique %s: record a finding with countersign resolve, and run this again", id, kind)
	}
	return fmt.Errorf("ticket %s reserves a unique %s until %s: run this again after that, or keep more months", id, kind, until.UTC().Format(time.RFC3339))
}
