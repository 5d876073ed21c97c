package jobs

import (
	"context"
	"encoding/json"
	"errors"
	"log/slog"
	"time"

	"github.com/riverqueue/river"
	"github.com/riverqueue/river/rivertype"
)

// middleware tracks and logs each job, and passes it through Config.Around.
func (r *Runner) middleware() []rivertype.Middleware {
	return []rivertype.Middleware{river.WorkerMiddlewareFunc(func(ctx context.Context, job *rivertype.JobRow, run func(context.Context) error) error {
		var args struct {
			TicketID string `json:"ticket_id"`
		}
		_ = json.Unmarshal(job.EncodedArgs, &args) // not every job has a ticket
		r.runningJobs.begin(job.ID)
		defer func() { r.runningJobs.end(job.ID, r.cfg.Now()) }()
		began := r.cfg.Now()
		late := max(job.AttemptedAt.Sub(job.ScheduledAt), 0) // both times come from the database's clock
		logged := func(ctx context.Context) error {
			err := errPanic
			defer func() { r.logJob(ctx, job, args.TicketID, late, r.cfg.Now().Sub(began), err) }()
			err = run(ctx)
			return err
		}
		if r.cfg.Around == nil {
			return logged(ctx)
		}
		return r.cfg.Around(ctx, job.Kind, args.TicketID, late, isSnooze, logged)
	})}
}

// errPanic is logged for a job that panicked. River logs the details.
var errPanic = errors.New("the job panicked")

// logJob writes one line for a job. A snoozed job is logged at debug level.
func (r *Runner) logJob(ctx context.Context, job *rivertype.JobRow, ticketID string, late, took time.Duration, err error) {
	level, result := slog.LevelInfo, "done"
	switch {
	case err != nil && isSnooze(err):
		level, result = slog.LevelDebug, "later"
	case err != nil:
		level, result = slog.LevelWarn, "error"
	}
	attrs := []slog.Attr{
		slog.String("kind", job.Kind), slog.Int64("job_id", job.ID), slog.Int("attempt", job.Attempt), slog.String("result", result),
		slog.Float64("duration_ms", milliseconds(took)), slog.Float64("late_ms", milliseconds(late)),
	}
	if ticketID != "" {
		attrs = append(attrs, slog.String("ticket_id", ticketID))
	}
	if result == "error" {
		attrs = append(attrs, slog.String("error", err.Error()))
	}
	r.log.LogAttrs(ctx, level, "job", attrs...)
}

func milliseconds(d time.Duration) float64 { return float64(d.Microseconds()) / 1000 }

func isSnooze(err error) bool {
	var snooze *rivertype.JobSnoozeError
	return errors.As(err, &snooze)
}
