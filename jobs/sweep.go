package jobs

import (
	"context"
	"errors"
	"log/slog"
	"time"

	"countersign/approvals"
	"countersign/db/execution"
)

const (
	// sweepBatch is the most rows that one step of a sweep handles.
	sweepBatch   = 200
	sweepTimeout = time.Minute
	// A caller that submits heavily gets low-priority execute jobs. So that they do not starve, each sweep raises
	// promotePerSweep of those that have waited for promoteAfter to normal priority.
	promoteAfter    = 30 * time.Second
	promotePerSweep = 5
)

// sweepLock records when this process last held the sweep lock.
type sweepLock struct {
	last    time.Time
	ignored bool
}

// sweepExclusively sweeps unless another process is sweeping. The lock only saves work. A frozen process can hold it
// for as long as its connection lasts, so after one lease this process sweeps without it.
func (r *Runner) sweepExclusively(ctx context.Context, t *sweepLock) error {
	locked := false
	err := r.store.Exclusively(ctx, "sweep", func(ctx context.Context) error {
		locked = true
		return r.sweep(ctx)
	})
	switch now := r.cfg.Now(); {
	case locked:
		t.last, t.ignored = now, false
	case err == nil && now.Sub(t.last) > r.cfg.Lease:
		if !t.ignored {
			// Healthy processes whose timers are in step get here too.
			r.log.InfoContext(ctx, "another process had the sweep lock at every try for a lease; sweeping without it")
		}
		t.ignored = true
		err = r.sweep(ctx)
	}
	return err
}

// sweep repairs what dead workers and lost jobs have left behind. It goes by the tickets' rows, not by River's.
func (r *Runner) sweep(ctx context.Context) error {
	err := errors.Join(
		r.fireOverdueTimers(ctx),
		r.replaceLostJobs(ctx),
		r.executor.SweepQueues(ctx),
		r.executor.SweepOrder(ctx),
		r.announceDelays(ctx),
		r.sweepDeliveries(ctx),
		r.store.Promote(ctx, kindExecute, promoteAfter, promotePerSweep),
		r.dismissSilent(ctx),
	)
	// After a restore from backup, live workers may not have sent a heartbeat yet.
	if r.ownHeartbeat.steady(r.cfg.Now(), r.cfg.Lease) {
		err = errors.Join(err, r.releaseOrphanedClaims(ctx), r.rescueJobs(ctx), r.freeDeliveries(ctx))
	}
	return errors.Join(err, r.releaseLateJobs(ctx))
}

// releaseOrphanedClaims releases the claims of dead workers.
func (r *Runner) releaseOrphanedClaims(ctx context.Context) error {
	claims, err := r.store.Orphans(ctx, sweepBatch)
	return errors.Join(err, r.abandon(ctx, r.notExecuting(claims)))
}

// releaseOwnClaims releases this process's claims that it is no longer executing.
func (r *Runner) releaseOwnClaims(ctx context.Context) error {
	claims, err := r.store.ClaimsOf(ctx, r.id)
	return errors.Join(err, r.abandon(ctx, r.notExecuting(claims)))
}

// notExecuting filters out the claims that this process is executing.
func (r *Runner) notExecuting(claims []execution.Claim) []execution.Claim {
	left := claims[:0]
	for _, c := range claims {
		if !r.executor.Executing(c.TicketID) {
			left = append(left, c)
		}
	}
	return left
}

func (r *Runner) abandon(ctx context.Context, claims []execution.Claim) error {
	var errs []error
	for _, c := range claims {
		t, err := advance(ctx, r.store, c.TicketID, func(t approvals.Ticket, now time.Time) (approvals.Transition, error) {
			return t.Abandon(c.Epoch, now)
		})
		if err == nil {
			r.log.WarnContext(ctx, "released an abandoned claim",
				slog.String("ticket_id", c.TicketID), slog.String("state", string(t.State)))
		}
		errs = append(errs, ignoreRefusal(err))
	}
	return errors.Join(errs...)
}

func (r *Runner) fireOverdueTimers(ctx context.Context) error {
	ids, err := r.store.Overdue(ctx, r.cfg.OverdueGrace, sweepBatch)
	retries, retriesErr := r.store.OverdueRetries(ctx, sweepBatch)
	errs := []error{err, retriesErr}
	for _, id := range append(ids, retries...) {
		if err := r.fireTimer(ctx, id, approvals.Ticket.Wake); !errors.Is(err, errOutdated) {
			errs = append(errs, ignoreRefusal(err))
		}
	}
	return errors.Join(errs...)
}

// replaceLostJobs inserts execute jobs for executable tickets that have none.
func (r *Runner) replaceLostJobs(ctx context.Context) error {
	ids, err := r.store.Unstarted(ctx, r.cfg.UnstartedGrace, sweepBatch)
	if err != nil {
		return err
	}
	var effects []approvals.Effect
	for _, id := range ids {
		effects = append(effects, approvals.Execute{TicketID: id})
	}
	if len(effects) == 0 {
		return nil
	}
	r.log.WarnContext(ctx, "replacing lost execute jobs", slog.Int("jobs", len(effects)))
	return r.enqueue(ctx, effects...)
}
