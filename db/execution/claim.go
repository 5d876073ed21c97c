package execution

import (
	"context"
	"slices"
	"time"

	"github.com/jackc/pgx/v5"

	"countersign/approvals"
	"countersign/approvals/story"
	"countersign/db/faults"
	"countersign/db/tickets"
	"countersign/internal/incident"
)

// DecideClaim computes the transition that claims a ticket; see [Store.Claim].
type DecideClaim func(t approvals.Ticket, unproven func() error, now time.Time) (approvals.Transition, error)

// Claim is Advance for the transition that claims a ticket for a call. The call must be admitted by every lane that
// lanes returns. lanes is called after claim, and the lanes are locked after the ticket, so only one of two claims for
// the last slot succeeds.
//
// claim may also return the send intent, alone or with the claim: unproven returns what AdvanceProven would pass to it.
// If claim returns an empty transition, Claim only reads the ticket under its lock.
//
// A ticket that was approved before the database was restored is ended instead. So is one whose unique value another
// ticket reserves.
//
// Errors as for Advance, a *NoRoomError, ErrHalted, ErrLogHeld and tickets.ErrLogUnchecked.
func (s *Store) Claim(ctx context.Context, id string, lanes func(approvals.Ticket) []Lane, claim DecideClaim) (approvals.Ticket, error) {
	var duplicate uniqueCheck
	claim = duplicate.before(claim)
	c := s.provenChange(tickets.Ref{ID: id}, func(t approvals.Ticket, unproven func() error, stops *stopState, now time.Time) (approvals.Transition, error) {
		if tr, err := stops.endIfRestored(t, now); err != nil {
			return tr, err
		}
		return claim(t, unproven, now)
	})
	duplicate.guard(s, c)
	var place placeInOrder
	readProof := c.Hook.Read
	c.Hook.Read = func(tx *tickets.Tx) {
		readProof(tx)
		if t, cached := s.tickets.CachedTicket(id); !cached || t.Target() != "" {
			place.queueRead(tx, id)
		}
	}
	c.Hook.Write = func(ctx context.Context, tx *tickets.Tx, c *tickets.Change) error {
		if c.Refusal == nil && !c.Transition.Empty() {
			return enterLanes(ctx, tx, c, lanes(c.Transition.Ticket), place)
		}
		return nil
	}
	return tickets.Commit(ctx, s.tickets, c)
}

// RecheckIntent runs the checks of [Store.Claim] again, for a send intent that is committed and whose call has not left.
// claim gets the ticket as it was before that intent. Nothing is written.
//
// It returns the stored ticket, also with a refusal. A ticket that was approved before a restore gets ErrLogHeld, even
// after the restore stop has ended.
func (s *Store) RecheckIntent(ctx context.Context, id string, claim DecideClaim) (approvals.Ticket, error) {
	var duplicate uniqueCheck
	claim = duplicate.before(claim)
	c := s.provenChange(tickets.Ref{ID: id}, func(t approvals.Ticket, unproven func() error, stops *stopState, now time.Time) (approvals.Transition, error) {
		t = beforeIntent(t)
		if _, err := stops.endIfRestored(t, now); err != nil {
			return approvals.Transition{}, ErrLogHeld
		}
		if err := stops.check(); err != nil {
			return approvals.Transition{}, err
		}
		_, err := claim(t, unproven, now)
		return approvals.Transition{}, err
	})
	duplicate.guard(s, c)
	return tickets.Commit(ctx, s.tickets, c)
}

// beforeIntent returns an executing ticket without its last attempt.
func beforeIntent(t approvals.Ticket) approvals.Ticket {
	if t.State != approvals.Executing || len(t.Attempts) == 0 {
		return t
	}
	t.Attempts = t.Attempts[:len(t.Attempts)-1]
	if len(t.Attempts) == 0 {
		t.State = approvals.Approved
	}
	return t
}

// queueEvidence stores the evidence with the ticket as the attempt leaves it.
func queueEvidence(tx *tickets.Tx, e incident.Evidence, t approvals.Ticket) {
	if t.AwaitsRetry() {
		faults.QueueWait(tx.Queue, t.ID, !e.FailsAtOnce)
	}
	if e.Observation != nil && (e.Observation.Approved || t.Done()) { // an allowed call counts once, when it ends
		seen := *e.Observation
		seen.Ticket, seen.Ended = t.ID, t.Done()
		seen.InDoubt = story.RecordedDoubt(t) && (seen.Approved || !e.AllowedRead)
		faults.QueueObservation(tx.Queue, seen)
	}
	if e.AllowedRead && t.State == approvals.OutcomeUnknown {
		tx.Queue(`INSERT INTO unanswered_reads (ticket_id) VALUES ($1) ON CONFLICT DO NOTHING`, t.ID)
	}
}

// EndAttempt is Advance for the transition that ends a claimed call. It records the call's health in the lanes that have a
// circuit breaker, pauses those that have PauseFor, and stores the evidence that incidents need.
// It returns the lanes in which a call may be queued.
func (s *Store) EndAttempt(ctx context.Context, id string, lanes []Lane, health CallHealth, e incident.Evidence, decide tickets.Decide) ([]Lane, error) {
	c, alone := endChange(id, lanes, health, e, decide), false
	if at := slices.IndexFunc(lanes, Lane.isOrder); at >= 0 {
		c.Hook.Read = func(tx *tickets.Tx) {
			tx.Queue(aloneSQL, lanes[at].order, id).QueryRow(func(row pgx.Row) error { return row.Scan(&alone) })
		}
	}
	if _, err := tickets.Commit(ctx, s.tickets, c); err != nil || !alone {
		return lanes, err
	}
	return slices.DeleteFunc(slices.Clone(lanes), Lane.isOrder), nil
}

func endChange(id string, lanes []Lane, health CallHealth, e incident.Evidence, decide tickets.Decide) *tickets.Change {
	watched := withBreaker(lanes)
	return &tickets.Change{Ref: tickets.Ref{ID: id}, Decide: decide, Exclusive: len(watched) > 0, Hook: tickets.Hook{
		Write: func(ctx context.Context, tx *tickets.Tx, c *tickets.Change) error {
			if c.Refusal != nil {
				return nil //nolint:nilerr // the change reports its refusal
			}
			if !c.Transition.Empty() {
				queueEvidence(tx, e, c.Transition.Ticket)
			}
			if err := pause(ctx, tx, lanes); err != nil || len(watched) == 0 {
				return err
			}
			return recordHealth(ctx, tx, watched, health)
		},
	}}
}
