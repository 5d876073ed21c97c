package jobs

import (
	"context"
	"time"

	"countersign/approvals"
)

// cancelAbandoned cancels the writes whose clients may have retried them before the upgrade from 0.12.0. Their plans would
// let any worker send them, so this must succeed before the process sends a call.
func (r *Runner) cancelAbandoned(ctx context.Context) error {
	ids, err := r.store.Abandoned(ctx)
	if err != nil {
		return err
	}
	for _, id := range ids {
		_, err := advance(ctx, r.store, id, func(t approvals.Ticket, now time.Time) (approvals.Transition, error) {
			return t.Cancel(approvals.Actor{Kind: approvals.ActorWorker, Name: r.id, Via: "job"}, approvals.RequestEnded, now)
		})
		if err := ignoreRefusal(err); err != nil {
			return err
		}
	}
	return nil
}
