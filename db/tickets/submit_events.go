package tickets

import (
	"cmp"
	"context"
	"slices"

	"countersign/approvals"
)

// actor returns who made a submit.
func (sub *submission) actor() approvals.Actor {
	by := sub.req.Submission
	return cmp.Or(by.Author, approvals.Actor{Kind: approvals.ActorCaller, Name: by.Caller, Via: "api", Ref: by.Ref})
}

// earlierTicket returns the ticket that a submit has joined or collides with, or "".
func (sub *submission) earlierTicket() string {
	if sub.req.Join != nil && sub.res.Replayed {
		return sub.res.Ticket.ID
	}
	return sub.collidesWith().Ticket
}

// recordRepeats writes a service event for each submit with an earlier ticket. It locks their streams in order, so it is the
// last step of its transaction.
func (s *Store) recordRepeats(ctx context.Context, tx *Tx, submits []*submission) error {
	repeats := slices.DeleteFunc(slices.Clone(submits), func(sub *submission) bool { return sub.earlierTicket() == "" })
	slices.SortStableFunc(repeats, func(a, b *submission) int { return cmp.Compare(a.earlierTicket(), b.earlierTicket()) })
	for _, p := range repeats {
		if err := tx.Flush(ctx); err != nil {
			return err
		}
		record := s.recordDuplicate
		if p.res.Replayed {
			record = s.recordJoin
		}
		if err := record(ctx, tx, p); err != nil {
			return err
		}
	}
	return nil
}
