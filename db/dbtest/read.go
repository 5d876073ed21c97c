package dbtest

import (
	"context"
	"fmt"
	"math"

	"countersign/audit"
	"countersign/db"
	"countersign/db/auditlog"
	"countersign/db/callbacks"
	"countersign/db/slackstate"
	"countersign/db/tickets"
)

// Entries reads all events of a ticket with their hashes and signatures.
func Entries(ctx context.Context, s *db.Store, ticketID string) ([]audit.Entry, error) {
	return s.Entries(ctx, tickets.Ref{ID: ticketID}, 0, math.MaxInt32)
}

// ServiceEvents reads the first 100 events of a stream that belongs to no ticket.
func ServiceEvents(ctx context.Context, s *db.Store, stream string) ([]auditlog.AuditEvent, error) {
	events, _, err := s.AuditEvents(ctx, auditlog.AuditFilter{Streams: []string{stream}, OldestFirst: true, Limit: 100})
	return events, err
}

// Cards lists the cards of a ticket in stage order.
func Cards(ctx context.Context, s *db.Store, ticketID string) ([]slackstate.Card, error) {
	cards, _, err := s.Messages(ctx, []string{ticketID})
	return cards[ticketID], err
}

// Posts lists the posts of a ticket in the order in which they were queued.
func Posts(ctx context.Context, s *db.Store, ticketID string) ([]slackstate.Post, error) {
	_, posts, err := s.Messages(ctx, []string{ticketID})
	return posts[ticketID], err
}

// Delivery reads the callback of a ticket's event, with its payload.
func Delivery(ctx context.Context, s *db.Store, ticketID string, seq int64) (callbacks.Delivery, error) {
	all, err := s.Deliveries(ctx, callbacks.DeliveryFilter{TicketID: ticketID, Limit: 100})
	if err != nil {
		return callbacks.Delivery{}, err
	}
	for _, d := range all {
		if d.Seq == seq {
			return s.DeliveryByID(ctx, d.MessageID)
		}
	}
	return callbacks.Delivery{}, fmt.Errorf("event %d of ticket %s has no callback", seq, ticketID)
}
