package jobs

import (
	"context"
	"fmt"

	"github.com/jackc/pgx/v5"
	"github.com/riverqueue/river"

	"countersign/approvals"
	"countersign/db/execution"
	"countersign/db/riversql"
)

// Halted reports whether the kill switch is on. See [Runner.Halt].
func (r *Runner) Halted(ctx context.Context) (bool, error) {
	found, err := r.store.Switch(ctx)
	return found.Forbids() != nil, err
}

// Halt turns the kill switch on. Once it has returned nil, no process starts an upstream call until [Runner.Resume], even
// if the queue is resumed directly in the database. Calls in flight finish. Approved tickets wait until their execution
// deadline.
func (r *Runner) Halt(ctx context.Context, by approvals.Actor, why string) error {
	if err := r.switchQueue(ctx, r.river.QueuePauseTx); err != nil {
		return fmt.Errorf("halt all calls: %w", err)
	}
	if err := r.store.NoteServiceEvent(ctx, execution.CallsStream, execution.CallsHalted, by, map[string]string{"reason": why}); err != nil {
		return err
	}
	if err := r.store.AwaitSwitchReaders(ctx); err != nil {
		return fmt.Errorf("calls are halted, but a transaction from before may still start one: %w", err)
	}
	return nil
}

// Resume turns the kill switch off. It writes the audit event first.
func (r *Runner) Resume(ctx context.Context, by approvals.Actor, why string) error {
	if err := r.store.NoteServiceEvent(ctx, execution.CallsStream, execution.CallsResumed, by, map[string]string{"reason": why}); err != nil {
		return err
	}
	if err := r.switchQueue(ctx, r.river.QueueResumeTx); err != nil {
		return fmt.Errorf("resume calls: %w", err)
	}
	return nil
}

// switchQueue pauses or resumes the execute queue, also before any worker has created it. It avoids River's pool,
// because a crash may undo its commits.
func (r *Runner) switchQueue(ctx context.Context, change func(context.Context, pgx.Tx, string, *river.QueuePauseOpts) error) error {
	return pgx.BeginFunc(ctx, r.cfg.Pool, func(tx pgx.Tx) error {
		if _, err := tx.Exec(ctx, riversql.EnsureQueue, kindExecute); err != nil {
			return err
		}
		return change(ctx, tx, kindExecute, nil)
	})
}
