package execution

import (
	"context"
	"errors"
	"fmt"
	"reflect"
	"slices"
	"time"

	"github.com/jackc/pgx/v5"

	"countersign/approvals"
	"countersign/audit"
	"countersign/db/internal/auditlog"
	"countersign/db/internal/tickets"
)

// ErrUnnamed means that events of a ticket are signed by a key that the log certifies but this
// process is not configured to trust, such as a former key. It does not indicate tampering.
var ErrUnnamed = errors.New("events of this ticket are signed by a key that is not in audit.event_keys: add the key to send the call")

// AdvanceProven is Advance for a change that must not rely on the rows alone. decide gets nil if the
// ticket matches its events, they form one chain signed by trusted keys, and the log has no later
// ones. Otherwise it gets ErrUnproven or ErrUnnamed. decide should return ErrUnnamed, because the
// ticket is usable again once the key is configured.
//
// Errors as for Advance. While calls are stopped, a transition is not written and the error is
// ErrHalted, ErrLogHeld or ErrUnseen.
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
			events.queueRead(tx, ref.ID)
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

// queueRead queues the queries that fill r.
func (r *ticketEvents) queueRead(tx *tickets.Tx, id string) {
	tx.Queue(tickets.EntriesSQL, id, 0, 1<<30).Query(func(rows pgx.Rows) (err error) {
		r.entries, err = pgx.CollectRows(rows, tickets.ScanEntry)
		for i := range r.entries {
			r.entries[i].Data = nil // already decoded; only a full audit checks its unknown fields
		}
		return err
	})
	tx.Queue(`SELECT coalesce(max(seq), 0), ARRAY(SELECT key_id FROM audit_keys) FROM audit_leaves WHERE stream = $1`, id).QueryRow(func(row pgx.Row) error {
		return row.Scan(&r.loggedSeq, &r.certified)
	})
}

func (s *Store) verifyTicket(t approvals.Ticket, r ticketEvents) error {
	entries := r.entries
	if err := audit.Prove(t.ID, entries, s.trusted, func(e audit.Entry) bool { return auditlog.HasSignature(s.signatures, e) }); err != nil {
		if r.hasUntrustedKey(s.trusted) {
			return fmt.Errorf("%w: %w", ErrUnnamed, err)
		}
		return fmt.Errorf("%w: %w", tickets.ErrUnproven, err)
	}
	if r.loggedSeq > int64(len(entries)) { // the remaining events verify, but the call may have been sent
		return fmt.Errorf("%w: the log has %d of its events, but the table has only %d: the ticket was rolled back", tickets.ErrUnproven, r.loggedSeq, len(entries))
	}
	events := make([]approvals.Event, 0, len(entries))
	for _, e := range entries {
		events = append(events, e.Event)
	}
	if entries[len(entries)-1].Hash != t.Head {
		return fmt.Errorf("%w: its head_hash is not the hash of its last event", tickets.ErrUnproven)
	}
	if !reflect.DeepEqual(t.Folded(), approvals.Replay(events)) {
		return fmt.Errorf("%w: its rows were changed", tickets.ErrUnproven)
	}
	return nil
}
