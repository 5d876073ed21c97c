package tickets

import (
	"context"
	"errors"
	"fmt"

	"github.com/jackc/pgx/v5"

	"countersign/approvals"
	"countersign/db/internal/pg"
	"countersign/internal/call/repeat"
)

// This file stores whether a call is tied to its request, or delayed. repeat/tie.go explains both.

const (
	// mayBeRetried tests that the client of the wait w has left, and that its retry may have opened another ticket.
	mayBeRetried = `(w.client_left AND w.overtaken)`
	// tiedBetweenAttempts tests that the call of ticket t waits for another attempt, and that its request has yet to record that.
	tiedBetweenAttempts = `(w.tied_until > clock_timestamp() AND t.state = 'executing' AND t.claimed_by IS NULL)`
	// isDelayed tests that a request has recorded a delay of the call of ticket t, or is about to.
	isDelayed = `EXISTS (SELECT FROM request_waits w WHERE w.ticket_id = t.id AND (w.tied_until IS NULL OR ` + tiedBetweenAttempts + `)
		AND NOT ` + mayBeRetried + ` OFFSET 0)`
	// isAbandoned tests that no repeat may join ticket t, because its client's retry may be another call already.
	isAbandoned = `EXISTS (SELECT FROM request_waits w WHERE w.ticket_id = t.id AND ` + mayBeRetried + ` OFFSET 0)`
	// isTied tests that only a request may send the call of ticket t.
	isTied = `EXISTS (SELECT FROM request_waits w WHERE w.ticket_id = t.id AND w.tied_until > clock_timestamp() OFFSET 0)`
)

// WithTie returns a submit whose call is tied to its request, if it passes without a card. Once tooLate returns true, the
// submit's transaction does not begin the call.
func WithTie(r SubmitRequest, tooLate func() bool) SubmitRequest {
	r.tied, r.tooLate = true, tooLate
	return r
}

// Ties reports whether a submit has tied the call of a ticket to its request.
func Ties(r SubmitRequest, t approvals.Ticket) bool {
	return r.tied && t.ID == r.Submission.ID && repeat.MayBeTied(t)
}

var insertTies = pg.NewBulk(`INSERT INTO request_waits (ticket_id, tied_until)
	SELECT ticket_id, clock_timestamp() + interval '`+repeat.Lease.String()+`' FROM $rows`, `ticket_id text`)

// queueTie stores the tie of the ticket that a submit has opened. A call whose only attempt has begun needs none.
func queueTie(tx *Tx, sub *submission) {
	t := sub.res.Ticket
	onlyAttemptBegun := t.State == approvals.Executing && !t.Plan.Idempotent && !t.Plan.HasRetryOn()
	if Ties(sub.req, t) && !onlyAttemptBegun {
		tx.AddRow(insertTies, t.ID)
	}
}

// TieOf reads who may send a ticket's call.
func TieOf(ctx context.Context, s *Store, id string) (repeat.Tie, error) {
	var lasts bool
	err := s.pool.QueryRow(ctx, `SELECT coalesce(tied_until > clock_timestamp(), false) FROM request_waits w
		WHERE ticket_id = $1 AND (tied_until IS NOT NULL OR `+mayBeRetried+`)`, id).Scan(&lasts)
	switch {
	case errors.Is(err, pgx.ErrNoRows):
		return repeat.Untied, nil
	case err != nil:
		return repeat.Tied, pg.Classify(fmt.Errorf("read whether a request waits for ticket %s: %w", id, err))
	case lasts:
		return repeat.Tied, nil
	}
	return repeat.Broken, nil
}

// RenewTie records that the request of a tied call still waits.
func RenewTie(ctx context.Context, s *Store, id string) error {
	_, err := s.pool.Exec(ctx, `UPDATE request_waits SET tied_until = clock_timestamp() + $2::interval
		WHERE ticket_id = $1 AND tied_until > clock_timestamp()`, id, repeat.Lease)
	return pg.Classify(err)
}

// BreakTie records that a request has ended, and that no repeat may join its unsent call. If it was tied, a job withdraws it.
// The call counts as overtaken, because a retry may have opened its own ticket without noticing this one.
func BreakTie(ctx context.Context, s *Store, id string) error {
	return s.endTie(ctx, id, `INSERT INTO request_waits AS w (ticket_id, client_left, overtaken) VALUES ($1, true, true)
		ON CONFLICT (ticket_id) DO UPDATE SET tied_until = NULL, client_left = true, overtaken = true WHERE w.tied_until IS NOT NULL`)
}

// MarkDelayed records that a call is delayed. If it was tied, a job now sends it.
func MarkDelayed(ctx context.Context, s *Store, id string) error {
	return s.endTie(ctx, id, `INSERT INTO request_waits AS w (ticket_id) VALUES ($1)
		ON CONFLICT (ticket_id) DO UPDATE SET tied_until = NULL WHERE w.tied_until IS NOT NULL`)
}

// LeaveToRepeat is [MarkDelayed] for a call whose client has left. If its retry came first, a job withdraws the call instead.
func LeaveToRepeat(ctx context.Context, s *Store, id string) error {
	return s.endTie(ctx, id, `INSERT INTO request_waits AS w (ticket_id, client_left) VALUES ($1, true)
		ON CONFLICT (ticket_id) DO UPDATE SET tied_until = NULL, client_left = true WHERE w.tied_until IS NOT NULL`)
}

// queueOvertaken records that a submit opens its own ticket beside the same calls that wait for their turn. A call
// under on_repeat has no tie. Its own request can still send it, but no later one.
func queueOvertaken(tx *Tx, sub *submission, same []*candidate) {
	for _, c := range same {
		if c.found != foundByRequest || !c.queued || c.delayed {
			continue
		}
		if sub.repeat.OnRepeat && c.state == approvals.Approved {
			tx.Queue(`INSERT INTO request_waits (ticket_id, client_left) VALUES ($1, true) ON CONFLICT DO NOTHING`, c.id)
		}
		tx.Queue(`UPDATE request_waits SET overtaken = true WHERE ticket_id = $1 AND NOT overtaken`, c.id)
	}
}

// endTie runs a statement, and enqueues an execute job in the same transaction if it has changed a row.
func (s *Store) endTie(ctx context.Context, id, sql string) error {
	err := s.inTicketTx(ctx, s.pool, true, func(ctx context.Context, tx *Tx) error {
		changed, err := tx.Exec(ctx, sql, id)
		if err != nil || changed.RowsAffected() == 0 {
			return err
		}
		return s.outbox.Enqueue(ctx, tx.Tx, []approvals.Effect{approvals.Execute{TicketID: id}})
	})
	if err != nil {
		return pg.Classify(fmt.Errorf("record the wait for ticket %s: %w", id, err))
	}
	return nil
}
