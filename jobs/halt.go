package jobs

import (
	"context"
	"fmt"

	"github.com/jackc/pgx/v5"

	"countersign/approvals"
	"countersign/db"
)

// Halted reports whether the kill switch is thrown. See [Runner.Halt].
func (r *Runner) Halted(ctx context.Context) (bool, error) {
	found, err := r.c.Store.Switch(ctx)
	return found.Forbids() != nil, err
}

// Halt throws the kill switch: no process begins another upstream call until [Runner.Resume], whoever resumes the queue in the database.
// Those under way end as they may. What is approved waits until its time to execute is over.
func (r *Runner) Halt(ctx context.Context, by approvals.Actor, why string) error {
	// Not through River's own pool, whose commits a crash may undo; nor in Resume.
	if err := pgx.BeginFunc(ctx, r.c.Pool, func(tx pgx.Tx) error { return r.river.QueuePauseTx(ctx, tx, kindExecute, nil) }); err != nil {
		return fmt.Errorf("halt all calls: %w", err)
	}
	return r.c.Store.NoteServiceEvent(ctx, db.CallsStream, db.CallsHalted, by, map[string]string{"reason": why})
}

// Resume has calls made again. That somebody wanted it is on record before it is so.
func (r *Runner) Resume(ctx context.Context, by approvals.Actor, why string) error {
	if err := r.c.Store.NoteServiceEvent(ctx, db.CallsStream, db.CallsResumed, by, map[string]string{"reason": why}); err != nil {
		return err
	}
	if err := pgx.BeginFunc(ctx, r.c.Pool, func(tx pgx.Tx) error { return r.river.QueueResumeTx(ctx, tx, kindExecute, nil) }); err != nil {
		return fmt.Errorf("make calls again: %w", err)
	}
	return nil
}
