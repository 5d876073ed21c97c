package jobs

import (
	"context"
	"errors"
	"log/slog"
	"slices"
	"sync"
	"time"

	"github.com/riverqueue/river"
	"github.com/riverqueue/river/rivertype"
)

// rescueJobs requeues the jobs of dead workers. River's rescuer would take minutes. It would also
// discard jobs of a kind that only a newer release knows.
func (r *Runner) rescueJobs(ctx context.Context) error {
	n, err := r.store.RescueJobs(ctx, longestJob+r.executor.LongCallExtra(), kinds)
	if n > 0 {
		r.log.InfoContext(ctx, "requeued abandoned jobs", slog.Int64("jobs", n))
	}
	return err
}

// releaseLateJobs makes jobs available that have been due for a lease by the database's clock. River goes
// by process clocks. Its scheduler is late if the leader is behind, and a retry is late if its worker was ahead.
func (r *Runner) releaseLateJobs(ctx context.Context) error {
	late, err := r.river.JobList(ctx, river.NewJobListParams().First(sweepBatch).
		States(rivertype.JobStateAvailable, rivertype.JobStateScheduled, rivertype.JobStateRetryable).
		OrderBy(river.JobListOrderByScheduledAt, river.SortOrderAsc).
		Where(`(state IN ('scheduled', 'retryable') OR state = 'available' AND scheduled_at > now())
			AND least(scheduled_at, (metadata->>'due_at')::timestamptz) < now() - @grace::interval`, river.NamedArgs{"grace": r.cfg.Lease}))
	if err != nil {
		return err
	}
	for _, job := range late.Jobs {
		_, failed := r.river.JobRetry(ctx, job.ID)
		err = errors.Join(err, failed)
	}
	return err
}

// runningJobs holds the jobs that this process is running or has just finished. River records a completion a little
// later.
type runningJobs struct {
	mu   sync.Mutex
	jobs map[int64]time.Time // end time; zero while it runs
}

func (j *runningJobs) begin(id int64) {
	j.mu.Lock()
	defer j.mu.Unlock()
	if j.jobs == nil {
		j.jobs = make(map[int64]time.Time)
	}
	j.jobs[id] = time.Time{}
}

func (j *runningJobs) end(id int64, now time.Time) {
	j.mu.Lock()
	defer j.mu.Unlock()
	j.jobs[id] = now
}

// without removes from ids the jobs that are running or ended after since. It forgets jobs that ended earlier.
func (j *runningJobs) without(ids []int64, since time.Time) []int64 {
	j.mu.Lock()
	defer j.mu.Unlock()
	for id, ended := range j.jobs {
		if !ended.IsZero() && ended.Before(since) {
			delete(j.jobs, id)
		}
	}
	return slices.DeleteFunc(ids, func(id int64) bool { _, known := j.jobs[id]; return known })
}

// requeueStrayJobs requeues jobs that this process fetched but never received, because the connection broke. To other
// processes, those jobs appear to be running on a live worker.
func (r *Runner) requeueStrayJobs(ctx context.Context) error {
	now := r.cfg.Now()
	if !r.ownHeartbeat.steady(now, r.cfg.Lease) {
		return nil // after an outage, River may not have recorded the finished jobs yet
	}
	ids, err := r.store.StrayJobs(ctx, r.id, r.cfg.Lease)
	if ids = r.runningJobs.without(ids, now.Add(-r.cfg.Lease)); err != nil || len(ids) == 0 {
		return err
	}
	r.log.WarnContext(ctx, "requeuing jobs that were fetched but never received", slog.Int("jobs", len(ids)))
	return r.store.ReturnJobs(ctx, r.id, r.cfg.Lease, ids)
}
