package jobs

import (
	"context"

	"countersign/approvals"
)

// maxHaltedCards bounds the cards that a halt or its end redraws.
const maxHaltedCards = 1000

// announceDelays redraws the cards of calls that wait for a new reason.
func (r *Runner) announceDelays(ctx context.Context) error {
	ids, err := r.store.TakeNewDelays(ctx, sweepBatch)
	if err != nil || len(ids) == 0 {
		return err
	}
	return r.redraw(ctx, ids)
}

// holdAnnouncer returns a task that redraws the cards of waiting calls when all calls are stopped, or go on again.
func (r *Runner) holdAnnouncer() func(context.Context) error {
	shown := approvals.HoldNone
	return func(ctx context.Context) error {
		hold := r.store.Hold()
		if hold == shown {
			return nil
		}
		ids, err := r.store.WaitingWithCards(ctx, maxHaltedCards)
		if err == nil && len(ids) > 0 {
			err = r.redraw(ctx, ids)
		}
		if err == nil {
			shown = hold
		}
		return err
	}
}
