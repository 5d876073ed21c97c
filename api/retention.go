package api

import (
	"context"
	"fmt"
	"time"

	"countersign/db"
	"countersign/internal/problem"
)

// retentionCutoff returns the earliest finish time of a readable ticket, or the zero time if tickets are kept forever.
func (o operations) retentionCutoff(x *exchange) time.Time {
	keep := x.config.Server.KeepTickets
	if keep <= 0 {
		return time.Time{}
	}
	return o.now().Add(-keep)
}

// checkRetention returns a 410 for a ticket that is past its retention period. It returns nil for a missing ticket or
// another caller's, so it reveals nothing about them.
func (o operations) checkRetention(ctx context.Context, x *exchange, ref db.Ref) error {
	since := o.retentionCutoff(x)
	if !createdAtOf(ref.ID).Before(since) { // a ticket created after the cutoff needs no query
		return nil
	}
	stone, gone, err := o.tickets.Tombstone(ctx, ref, since)
	if err != nil {
		return fmt.Errorf("read ticket %s: %w", ref.ID, err)
	}
	if !gone {
		return nil
	}
	if stone.State == "" {
		return problem.New(problem.Gone, "tickets from before %s are past their retention period", stone.FinishedAt.Format(time.DateOnly))
	}
	f := problem.New(problem.Gone, "the ticket ended on %s and is past its retention period", stone.FinishedAt.Format(time.DateOnly))
	f.State = stone.State
	return f
}
