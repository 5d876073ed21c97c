package jobs

import (
	"context"
	"log/slog"
	"time"

	"github.com/jackc/pgx/v5"

	"countersign/approvals"
)

const (
	// timerBatch is the most timers that one run turns into jobs.
	timerBatch   = 500
	timerTimeout = 10 * time.Second
)

// timerScheduler returns the task that turns due timers into jobs. One process runs it at a time.
//
// Until it is due, a timer is a column of its ticket and not a River job. Waiting tickets therefore cost
// nothing, and a timer fires within a fraction of a second, while River's scheduler runs every five.
func (r *Runner) timerScheduler() func(context.Context) error {
	var last approvals.Ticket
	return func(ctx context.Context) error {
		return r.store.Exclusively(ctx, "alarm", func(ctx context.Context) error { return r.enqueueDueTimers(ctx, &last) })
	}
}

// enqueueDueTimers inserts a job for each due timer. A timer stays due until its job has finished, and gets only one
// job. After a full batch, the next run continues behind last. Timers whose jobs keep failing therefore do not block
// the others.
func (r *Runner) enqueueDueTimers(ctx context.Context, last *approvals.Ticket) error {
	due, err := r.store.Due(ctx, *last, timerBatch)
	if err != nil {
		return err
	}
	if *last = (approvals.Ticket{}); len(due) == timerBatch {
		*last = due[timerBatch-1]
	}
	if len(due) == 0 {
		return nil
	}
	effects := make([]approvals.Effect, 0, len(due))
	for _, t := range due {
		switch e, err := timerOf(t); {
		case err != nil:
			r.log.ErrorContext(ctx, "cannot fire a ticket's timer", slog.String("ticket_id", t.ID), slog.Any("error", err))
		case e != nil:
			effects = append(effects, e)
		}
	}
	if len(effects) == 0 {
		return nil
	}
	return pgx.BeginFunc(ctx, r.cfg.Pool, func(tx pgx.Tx) error { return r.cfg.Outbox.enqueueUnique(ctx, tx, effects) })
}

func timerOf(t approvals.Ticket) (e approvals.Effect, err error) {
	defer recoverAsError(&err)
	return t.Timer(), nil
}
