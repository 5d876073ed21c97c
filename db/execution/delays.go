package execution

import (
	"context"
	"fmt"

	"github.com/jackc/pgx/v5"

	"countersign/approvals"
	"countersign/db/faults"
	"countersign/db/pg"
	"countersign/internal/incident"
)

// noteDelay records that ticket $1 waits for the reason $2. It is no event, so a long outage does not grow the audit log.
// A call without stages has no card to redraw.
const noteDelay = `INSERT INTO call_delays AS d (ticket_id, approved_at, epoch, reason, announce_at)
	SELECT id, approved_at, epoch, $2, CASE WHEN cardinality(tiers) > 0 THEN clock_timestamp() + interval '1 second' END
	FROM tickets WHERE id = $1 AND approved_at IS NOT NULL
	ON CONFLICT (ticket_id) DO UPDATE SET approved_at = excluded.approved_at, epoch = excluded.epoch, reason = excluded.reason,
		announce_at = coalesce(d.announce_at, excluded.announce_at)
	WHERE (d.approved_at, d.epoch, d.reason) <> (excluded.approved_at, excluded.epoch, excluded.reason)`

// CurrentDelays selects the delays d that still hold.
const CurrentDelays = ` FROM call_delays d WHERE (SELECT t.approved_at = d.approved_at AND t.epoch = d.epoch AND t.finished_at IS NULL
	FROM tickets t WHERE t.id = d.ticket_id)`

// delayCauses has the delays for which the upstream or its credential is at fault. A pause has no cause of its own,
// because it follows a response.
var delayCauses = map[approvals.Delay]incident.Cause{
	approvals.DelayUnreachable: incident.Unreachable,
	approvals.DelayCredential:  incident.NoCredential,
	approvals.DelayTools:       incident.NoTools,
	approvals.DelayBreaker:     incident.BreakerOpen,
	approvals.DelayPaused:      "",
	approvals.DelayRejected:    "",
}

// queueDelay queues the statements that record why a ticket waits.
func queueDelay(queue func(sql string, args ...any) *pgx.QueuedQuery, id string, reason approvals.Delay, outlasts bool) {
	queue(noteDelay, id, reason)
	cause, byUpstream := delayCauses[reason]
	if cause != "" && outlasts {
		faults.QueueUnsent(queue, id, cause)
	}
	if byUpstream {
		faults.QueueWait(queue, id, outlasts)
	}
	if reason == approvals.DelayConfig {
		faults.QueueWaitEnd(queue, id)
	}
}

// NoteDelay records why a worker could not start a call.
func (s *Store) NoteDelay(ctx context.Context, id string, reason approvals.Delay) error {
	b := &pgx.Batch{}
	queueDelay(b.Queue, id, reason, true) // a worker postpones no other call for its upstream
	return pg.Classify(s.pool.SendBatch(ctx, b).Close())
}

// Delay returns what keeps the workers from starting a ticket's call, or "" if nothing is known.
func (s *Store) Delay(ctx context.Context, t approvals.Ticket) (reason approvals.Delay, err error) {
	if hold := t.OnHold(s.Hold()); hold != approvals.HoldNone || !t.AwaitsSend() {
		return approvals.Delay(hold), nil
	}
	if err := s.pool.QueryRow(ctx, `SELECT coalesce(min(reason), '')`+CurrentDelays+` AND d.ticket_id = $1`, t.ID).Scan(&reason); err != nil {
		return "", pg.Classify(fmt.Errorf("read why ticket %s waits: %w", t.ID, err))
	}
	return reason, nil
}

// TakeNewDelays returns up to n tickets that wait for a reason which their cards may not show yet. It returns each once.
func (s *Store) TakeNewDelays(ctx context.Context, n int) ([]string, error) {
	return pg.QueryIDs(ctx, s.pool, `WITH due AS (UPDATE call_delays SET announce_at = NULL WHERE ticket_id IN (
			SELECT ticket_id FROM call_delays WHERE announce_at <= statement_timestamp() LIMIT $1 FOR UPDATE SKIP LOCKED) RETURNING ticket_id)
		SELECT ticket_id`+CurrentDelays+` AND ticket_id = ANY (ARRAY(TABLE due))`, n)
}

// WaitingWithCards lists the n oldest unfinished calls that people approved singly or in a batch.
func (s *Store) WaitingWithCards(ctx context.Context, n int) ([]string, error) {
	return pg.QueryIDs(ctx, s.pool, `SELECT ticket_id FROM call_order
		WHERE (SELECT cardinality(tiers) > 0 FROM tickets WHERE id = ticket_id) ORDER BY ready_at LIMIT $1`, n)
}
