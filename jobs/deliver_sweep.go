package jobs

import (
	"context"
	"log/slog"
	"time"

	"github.com/jackc/pgx/v5"

	"countersign/approvals"
	"countersign/db/callbacks"
)

// deliveryGrace is how long a delivery may be due at an endpoint with room before the sweep inserts a job. Its own job,
// or another job at that endpoint, is usually faster.
const deliveryGrace = 2 * time.Second

// sweepDeliveries inserts jobs for due deliveries at endpoints with room. Their job was lost, or ran while the endpoint
// was full. It also inserts jobs for deliveries that are no longer allowed, which end them.
func (r *Runner) sweepDeliveries(ctx context.Context) error {
	return r.enqueueDeliveries(ctx, func(ctx context.Context) ([]callbacks.Waiting, error) {
		return r.store.WaitingDeliveries(ctx, min(deliveryGrace, r.cfg.UndeliveredGrace), sweepBatch, termsOf(r.cfg.Policy()))
	})
}

// enqueueDeliveries inserts a job for each listed delivery that has none.
func (r *Runner) enqueueDeliveries(ctx context.Context, list func(context.Context) ([]callbacks.Waiting, error)) error {
	waiting, err := list(ctx)
	if err != nil || len(waiting) == 0 {
		return err
	}
	effects := make([]approvals.Effect, 0, len(waiting))
	for _, d := range waiting {
		effects = append(effects, approvals.Deliver{TicketID: d.TicketID, Seq: d.Seq})
	}
	return pgx.BeginFunc(ctx, r.cfg.Pool, func(tx pgx.Tx) error { return r.cfg.Outbox.enqueueUnique(ctx, tx, effects) })
}

// freeDeliveries releases the delivery claims of dead workers.
func (r *Runner) freeDeliveries(ctx context.Context) error {
	n, err := r.store.FreeDeliveries(ctx)
	if n > 0 {
		r.log.WarnContext(ctx, "released the callback claims of a dead worker", slog.Int64("deliveries", n))
	}
	return err
}
