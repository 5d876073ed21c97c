package tickets

import (
	"context"
	"fmt"
	"time"

	"countersign/db/pg"
	"countersign/internal/call/repeat"
)

// RenewWaiters records that some requests are still connected. It returns the indexes of those whose ticket another request
// has taken over.
//
// It renews a lease when a third of it has passed. It does not wait for a locked row; the next renewal is in time.
func (s *Store) RenewWaiters(ctx context.Context, waiters []repeat.Waiter) (replaced []int, err error) {
	var columns pg.Columns
	for _, w := range waiters {
		columns.Add(w.TicketID, w.Name)
	}
	err = s.shared.QueryRow(ctx, `WITH w AS (SELECT * FROM unnest($1::text[], $2::text[]) WITH ORDINALITY AS w (ticket_id, waiter, n)),
		renewed AS (UPDATE ticket_joins SET waiting_until = clock_timestamp() + $3::interval WHERE ctid = ANY (ARRAY(
			SELECT ctid FROM ticket_joins WHERE ticket_id = ANY ($1) AND (ticket_id, waiter) IN (SELECT ticket_id, waiter FROM w)
				AND waiting_until < clock_timestamp() + $3::interval * 2 / 3 FOR NO KEY UPDATE SKIP LOCKED)))
		SELECT ARRAY(SELECT n - 1 FROM w WHERE EXISTS (SELECT FROM ticket_joins j WHERE j.ticket_id = w.ticket_id AND j.waiter <> w.waiter OFFSET 0))`,
		append(columns.Args(), repeat.Lease)...).Scan(&replaced)
	if err != nil {
		return nil, pg.Classify(fmt.Errorf("renew the waiting requests: %w", err))
	}
	return replaced, nil
}

// Deliver records that a waiter is about to be given the outcome of its ticket, so that the same request is a new call.
// Call it before the client can see any part of the response. It returns false if another request has taken over the
// ticket; this waiter must then not be given a success.
//
// errorFor is zero for a final outcome. For an outcome that clients retry by themselves, it is how long the same request
// still joins the ticket. A further delivery does not extend that time, except that of a denial.
func (s *Store) Deliver(ctx context.Context, w repeat.Waiter, errorFor time.Duration) (current bool, err error) {
	err = s.pool.QueryRow(ctx, `WITH delivered AS (UPDATE ticket_joins SET waiting_until = NULL,
			expires_at = CASE WHEN $4::interval = '0' THEN least(expires_at, clock_timestamp()) ELSE coalesce(expires_at, clock_timestamp() + $4) END,
			delivered_to = CASE WHEN `+isUndelivered+` OR delivered_to = $3 THEN $3 ELSE `+irrevocable+` END
			WHERE ticket_id = $1 AND NOT by_key AND waiter = $2 RETURNING 1)
		SELECT EXISTS (SELECT FROM delivered) OR NOT EXISTS (SELECT FROM ticket_joins WHERE ticket_id = $1 AND NOT by_key)`,
		w.TicketID, w.Name, w.RequestID, errorFor).Scan(&current)
	if err != nil {
		return false, pg.Classify(fmt.Errorf("record the delivery of the outcome of ticket %s: %w", w.TicketID, err))
	}
	return current, nil
}

// Depart records that a waiter's request has ended. With [repeat.Served], its client got the outcome of a call that was not
// delayed. Otherwise it got none, and Depart takes back the waiter's own [Store.Deliver], whose response broke off. A call that
// still waits is delayed from then on.
func (s *Store) Depart(ctx context.Context, w repeat.Waiter, how repeat.Departure) (err error) {
	if how == repeat.Served { // no request can join the ticket any more
		_, err = s.pool.Exec(ctx, `DELETE FROM ticket_joins WHERE ticket_id = $1 AND NOT by_key`, w.TicketID)
	} else {
		_, err = s.pool.Exec(ctx, `UPDATE ticket_joins SET told_waiting = told_waiting OR $4
				OR EXISTS (SELECT`+From+`WHERE t.id = $1 AND `+awaitsSend+` AND NOT c.plan ? 'keyless'),
			waiting_until = CASE WHEN waiter <> $2 THEN waiting_until END,
			expires_at = CASE WHEN delivered_to IS DISTINCT FROM $3 THEN expires_at END, delivered_to = nullif(delivered_to, $3)
			WHERE ticket_id = $1 AND NOT by_key`, w.TicketID, w.Name, w.RequestID, how == repeat.ToldToRepeat)
	}
	if err != nil {
		return pg.Classify(fmt.Errorf("record that a request has stopped waiting for ticket %s: %w", w.TicketID, err))
	}
	return nil
}

// Collect records that the caller has received the outcome of a finished ticket by its id. From until on, the same
// request opens a new ticket. The zero time means at once. Idempotency keys still replay the ticket.
func (s *Store) Collect(ctx context.Context, ticketID string, until time.Time) error {
	_, err := s.pool.Exec(ctx, `UPDATE ticket_joins SET expires_at = least(expires_at, coalesce($2, clock_timestamp())), delivered_to = `+irrevocable+`
		WHERE ticket_id = $1 AND NOT by_key`, ticketID, pg.Null(until))
	if err != nil {
		return pg.Classify(fmt.Errorf("mark the response of ticket %s as collected: %w", ticketID, err))
	}
	return nil
}

// RequesterWaits reports whether a request is connected to a ticket, and none has given up on it.
func (s *Store) RequesterWaits(ctx context.Context, ticketID string) (waits bool, err error) {
	err = s.pool.QueryRow(ctx, `SELECT EXISTS (SELECT FROM ticket_joins
		WHERE ticket_id = $1 AND waiting_until > clock_timestamp() AND told_waiting IS NOT true)`, ticketID).Scan(&waits)
	if err != nil {
		return false, pg.Classify(fmt.Errorf("look for a request that waits for ticket %s: %w", ticketID, err))
	}
	return waits, nil
}
