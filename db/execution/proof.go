package execution

import (
	"context"
	"fmt"
	"reflect"
	"slices"
	"time"

	"github.com/jackc/pgx/v5"

	"countersign/approvals"
	"countersign/audit"
	"countersign/db/auditlog"
	"countersign/db/tickets"
)

// AdvanceProven is Advance for a change that must not rely on the rows alone. decide gets nil if the
// ticket matches its events, they form one chain signed by trusted keys, and the log has no later
// ones. Otherwise it gets ErrUnproven or tickets.ErrEventKeyMissing. decide should return tickets.ErrEventKeyMissing, because the
// ticket is usable again once the key is configured.
//
// Errors as for Advance. While calls are stopped, a transition is not written and the error is
// ErrHalted, ErrLogHeld or tickets.ErrLogUnchecked.
func (s *Store) AdvanceProven(ctx context.Context, ref tickets.Ref, decide func(t approvals.Ticket, unproven error, now time.Time) (approvals.Transition, error)) (approvals.Ticket, error) {
	return tickets.Commit(ctx, s.tickets, s.provenChange(ref, func(t approvals.Ticket, unproven func() error, _ *stopState, now time.Time) (approvals.Transition, error) {
		return decide(t, unproven(), now)
	}))
}

// provenChange returns a change that may lead to a call. It reads the ticket's events and the stops under the ticket
// lock, and refuses a transition while calls are stopped. Refusals are still recorded.
func (s *Store) provenChange(ref tickets.Ref, decide func(t approvals.Ticket, unproven func() error, stops *stopState, now time.Time) (approvals.Transition, error)) *tickets.Change {
	var events ticketEvents
	var stops *stopState
	return &tickets.Change{
		Ref: ref, Uncached: true,
		Hook: tickets.Hook{Read: func(tx *tickets.Tx) {
			tx.Queue(allEvents, ref.ID).Query(events.read)
			stops = tickets.QueueShared(tx, stopsSQL, s.readStops)
		}},
		Decide: func(t approvals.Ticket, now time.Time) (approvals.Transition, error) {
			tr, err := decide(t, func() error { return s.verifyTicket(t, events) }, stops, now)
			if err == nil && !tr.Empty() && stops.check() != nil {
				return approvals.Transition{}, stops.check()
			}
			return tr, err
		},
	}
}

// ticketEvents is the events of one ticket.
type ticketEvents struct {
	entries []audit.Entry
	// loggedSeq is the highest sequence number that the log has for the ticket.
	loggedSeq int64
	// certified lists the ids of the event keys in the database.
	certified []string
}

// hasUntrustedKey reports whether an event is signed by a certified key that this process does not trust.
func (r ticketEvents) hasUntrustedKey(trusted audit.Keyring) bool {
	return slices.ContainsFunc(r.entries, func(e audit.Entry) bool {
		_, named := trusted[e.KeyID]
		return !named && slices.Contains(r.certified, e.KeyID)
	})
}

// These select events for a ticketEvents: all of ticket $1, or those from number $2 on if that event has the hash $3.
const (
	selectEvents = `SELECT ` + tickets.EntryColumns + `, (SELECT coalesce(max(seq), 0) FROM audit_leaves WHERE stream = $1), ARRAY(SELECT key_id FROM audit_keys)
		FROM ticket_events WHERE ticket_id = $1`
	allEvents  = selectEvents + ` ORDER BY seq`
	eventsFrom = selectEvents + ` AND seq >= coalesce((SELECT seq FROM audit_events WHERE ticket_id = $1 AND seq = $2 AND hash = $3), 0) ORDER BY seq`
)

// read fills r from the rows of selectEvents.
func (r *ticketEvents) read(rows pgx.Rows) (err error) {
	r.entries, err = pgx.CollectRows(rows, func(row pgx.CollectableRow) (audit.Entry, error) {
		entry, err := tickets.ScanEntryAnd(row, &r.loggedSeq, &r.certified)
		entry.Data = nil // already decoded; only a full audit checks its unknown fields
		return entry, err
	})
	return err
}

func (s *Store) verifyTicket(t approvals.Ticket, r ticketEvents) error {
	_, err := s.verifyAfter(nil, t, r)
	return err
}

// provenTrail is the result of verifying a ticket's events up to one of them.
type provenTrail struct {
	last audit.Entry
	// ticket is the replay of those events.
	ticket approvals.Ticket
}

// verifyAfter checks a ticket against its events. r has those that follow earlier, or all of them if earlier is nil.
func (s *Store) verifyAfter(earlier *provenTrail, t approvals.Ticket, r ticketEvents) (proven provenTrail, err error) {
	ours := func(e audit.Entry) bool { return auditlog.HasSignature(s.signatures, e) }
	if earlier == nil {
		err = audit.Prove(t.ID, r.entries, s.trusted, ours)
	} else {
		proven = *earlier
		err = audit.ProveAfter(earlier.last, r.entries, s.trusted, ours)
	}
	if err != nil && r.hasUntrustedKey(s.trusted) {
		return provenTrail{}, fmt.Errorf("%w: %w", tickets.ErrEventKeyMissing, err)
	}
	if err != nil {
		return provenTrail{}, fmt.Errorf("%w: %w", tickets.ErrUnproven, err)
	}
	for _, e := range r.entries {
		proven = provenTrail{last: e, ticket: proven.ticket.After(e.Event)}
	}
	switch stored := proven.last.Event.Seq; {
	case r.loggedSeq > stored: // the remaining events verify, but the call may have been sent
		return provenTrail{}, fmt.Errorf("%w: the log has %d of its events, but the table has only %d: the ticket was rolled back", tickets.ErrUnproven, r.loggedSeq, stored)
	case proven.last.Hash != t.Head:
		return provenTrail{}, fmt.Errorf("%w: its head_hash is not the hash of its last event", tickets.ErrUnproven)
	case !reflect.DeepEqual(t.Folded(), proven.ticket):
		return provenTrail{}, fmt.Errorf("%w: its rows were changed", tickets.ErrUnproven)
	}
	return proven, nil
}
