package jobs

import (
	"context"
	"errors"
	"time"

	"github.com/jackc/pgx/v5"
	"github.com/riverqueue/river"

	"countersign/db/tickets"
	"countersign/jobs/execute"
	"countersign/policy/accesscall"
)

// This file connects package execute, which sends the calls, to River.

// Direct makes an approved ticket's call in this process, and streams the response to sink. See [execute.Executor.Direct].
func (r *Runner) Direct(ctx context.Context, ticketID string, sink accesscall.Sink) error {
	return r.executor.Direct(ctx, ticketID, sink)
}

// SubmitDirect is [db.Store.Submit] for a request that calls [Runner.Direct] next. See [execute.Executor.SubmitDirect].
func (r *Runner) SubmitDirect(ctx context.Context, req tickets.SubmitRequest) (tickets.SubmitResult, error) {
	return r.executor.SubmitDirect(ctx, req)
}

// RequestSend lets a worker send a call that awaits a request. See [execute.Executor.RequestSend].
func (r *Runner) RequestSend(ctx context.Context, ticketID string) error {
	return r.executor.RequestSend(ctx, ticketID)
}

// BeginAccess admits a call that gets no ticket, and commits its access record. See [execute.Executor.BeginAccess].
func (r *Runner) BeginAccess(ctx context.Context, request accesscall.Request) (accesscall.Call, error) {
	return r.executor.BeginAccess(ctx, request)
}

// execute is the worker of the execute job.
func (r *Runner) execute(ctx context.Context, args ExecuteArgs) error {
	err := r.executor.RunJob(ctx, execute.Job(args))
	if snooze, ok := errors.AsType[*execute.SnoozeError](err); ok {
		return river.JobSnooze(snooze.For)
	}
	return err
}

// enqueueExecute inserts execute jobs in a transaction of their own.
func (r *Runner) enqueueExecute(ctx context.Context, jobs ...execute.Job) error {
	params := make([]river.InsertManyParams, 0, len(jobs))
	for _, job := range jobs {
		params = append(params, jobAt(ExecuteArgs(job), time.Time{}))
	}
	return pgx.BeginFunc(ctx, r.cfg.Pool, func(tx pgx.Tx) error { return r.cfg.Outbox.insert(ctx, tx, params) })
}
