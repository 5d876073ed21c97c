package slackstate

import (
	"context"
	"fmt"
	"time"

	"github.com/jackc/pgx/v5"
)

// Notified counts the Slack messages that ask approvers to decide one stage.
type Notified struct {
	// Sent counts messages in Slack, Pending those that are queued or possibly sent, and Dead those that failed
	// permanently.
	Sent, Pending, Dead int
	// PendingSince is when the oldest pending message was queued, or zero.
	PendingSince time.Time
	// Reason is why the latest dead message failed: a Slack error code or our own text. It may be empty.
	Reason string
	// Held means that the sender's circuit breaker is open.
	Held bool
	// Now is the database's time.
	Now time.Time
	// Head is the hash of the ticket's last event at that time, or zero if there is no such ticket.
	Head [32]byte

	lastDeadAt time.Time // when the latest dead message failed
}

// Notified returns the delivery status of the Slack messages for one stage of a ticket.
func (s *Store) Notified(ctx context.Context, ticketID string, stage int) (Notified, error) {
	return s.notified.Get(ctx, ticketStage{ticketID, stage})
}

// ticketStage names one stage of a ticket.
type ticketStage struct {
	ticketID string
	stage    int
}

// readNotified counts the messages of stages. It counts in Go: a stage
// usually has one message, and an aggregate costs Postgres more than finding it.
func (s *Store) readNotified(ctx context.Context, places []ticketStage) (map[ticketStage]Notified, error) {
	ids, stages := make([]string, len(places)), make([]int, len(places))
	for i, p := range places {
		ids[i], stages[i] = p.ticketID, p.stage
	}
	rows, err := s.shared.Query(ctx, `SELECT w.n, t.head_hash, coalesce(m.state, ''), coalesce(m.done_at, m.created_at, 'epoch'), coalesce(m.reason, ''),
			coalesce((SELECT value -> 'open' = 'true' FROM slack_state WHERE name = $2), false), statement_timestamp()
		FROM unnest($1::text[], $3::int[]) WITH ORDINALITY AS w (ticket_id, stage, n) LEFT JOIN tickets t ON t.id = w.ticket_id
		LEFT JOIN LATERAL (SELECT o.state, o.done_at, o.created_at, o.reason FROM slack_outbox o WHERE o.ticket_id = t.id AND o.kind = 'card'
			AND (SELECT c.stage FROM cards c WHERE c.handle = o.handle) = w.stage
			UNION ALL SELECT CASE WHEN c.ts <> '' THEN 'sent' WHEN c.frozen <> '' THEN 'dead' ELSE 'queued' END, NULL, c.created_at, c.frozen
			FROM cards c WHERE c.ticket_id = t.id AND c.stage = w.stage AND c.batch NOT IN ('', c.handle) OFFSET 0) m ON true`, ids, senderTask, stages)
	if err != nil {
		return nil, fmt.Errorf("count the messages about %d tickets: %w", len(places), err)
	}
	out := make(map[ticketStage]Notified, len(places))
	var (
		place         int
		head          []byte
		state, reason string
		at, now       time.Time
		breakerOpen   bool
	)
	_, err = pgx.ForEachRow(rows, []any{&place, &head, &state, &at, &reason, &breakerOpen, &now}, func() error {
		n := out[places[place-1]]
		n.Held, n.Now = breakerOpen, now
		copy(n.Head[:], head)
		n.count(PostState(state), at.UTC(), reason)
		out[places[place-1]] = n
		return nil
	})
	if err != nil {
		return nil, fmt.Errorf("count the messages about %d tickets: %w", len(places), err)
	}
	return out, nil
}

// count adds a message. at is when it was finished or, if it is pending, when it was queued.
func (n *Notified) count(state PostState, at time.Time, reason string) {
	switch state {
	case PostSent:
		n.Sent++
	case PostQueued, PostSending, PostUnknown:
		if n.Pending++; n.Pending == 1 || at.Before(n.PendingSince) {
			n.PendingSince = at
		}
	case PostDead:
		if n.Dead++; at.After(n.lastDeadAt) {
			n.lastDeadAt, n.Reason = at, reason
		}
	case PostDropped:
	}
}
