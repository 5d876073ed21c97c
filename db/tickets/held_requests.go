package tickets

import (
	"context"
	"fmt"
	"time"

	"countersign/db/pg"
)

var insertHeldRequests = pg.NewBulk(`INSERT INTO held_requests (ticket_id, request_id, expires_at)
	SELECT ticket_id, request_id, clock_timestamp() + hold_us * interval '1 microsecond' FROM $rows ON CONFLICT DO NOTHING`,
	`ticket_id text, request_id text, hold_us bigint`)

// queueHeldRequest records that a request waits for its ticket's approval. The submission's id names the request.
func queueHeldRequest(tx *Tx, sub *submission) {
	if t := sub.res.Ticket; sub.req.Join.Hold > 0 && !t.Done() {
		tx.AddRow(insertHeldRequests, t.ID, sub.req.Submission.ID, sub.req.Join.Hold.Microseconds())
	}
}

// Held reports whether a worker should leave an approved ticket to a request that waits for it; see [Join]. That
// request's process sends the call, so that it can stream the response. It has grace to claim the ticket, and is then
// presumed dead.
func (s *Store) Held(ctx context.Context, ticketID string, grace time.Duration) (held bool, err error) {
	err = s.pool.QueryRow(ctx, `SELECT EXISTS (SELECT FROM held_requests h JOIN tickets t ON t.id = h.ticket_id
		WHERE h.ticket_id = $1 AND t.state = 'approved' AND h.expires_at > t.approved_at
		AND t.approved_at > clock_timestamp() - $2::interval)`, ticketID, grace).Scan(&held)
	if err != nil {
		return false, pg.Classify(fmt.Errorf("look for requests that wait for ticket %s: %w", ticketID, err))
	}
	return held, nil
}

// EndHold records that a request has stopped waiting for a ticket. requestID is the id of its submission.
func (s *Store) EndHold(ctx context.Context, ticketID, requestID string) error {
	if _, err := s.pool.Exec(ctx, `DELETE FROM held_requests WHERE ticket_id = $1 AND request_id = $2`, ticketID, requestID); err != nil {
		return pg.Classify(fmt.Errorf("end the hold of ticket %s: %w", ticketID, err))
	}
	return nil
}
