package riverx_test

import (
	"context"
	"log/slog"
	"testing"
	"time"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgxpool"
	"github.com/riverqueue/river"
	"github.com/riverqueue/river/riverdriver/riverpgxv5"
	"github.com/riverqueue/river/rivertype"
	"github.com/stretchr/testify/require"

	"countersign/db/dbtest"
	"countersign/jobs"
	"countersign/jobs/riverx"
)

func TestMain(m *testing.M) { dbtest.Main(m) }

type args struct{}

func (args) Kind() string { return "contract" }

// skewedClock is a process clock that is off by a duration.
type skewedClock time.Duration

func (c skewedClock) Now() time.Time { return time.Now().Add(time.Duration(c)) } //nolint:forbidigo // the database runs on this machine

func (c skewedClock) NowOrNil() *time.Time { return nil }

type rig struct {
	*river.Client[pgx.Tx]
	pool  *pgxpool.Pool
	local riverx.LocalNotifier
}

// start runs a River client that never polls.
func start(t *testing.T, clock skewedClock, work func(context.Context, *river.Job[args]) error) *rig {
	t.Helper()
	r := &rig{pool: dbtest.PoolOf(t, dbtest.Database(t))}
	workers := river.NewWorkers()
	river.AddWorker(workers, river.WorkFunc(work))
	var err error
	r.Client, err = river.NewClient(r.local.Wrap(riverpgxv5.New(r.pool)), &river.Config{
		Workers: workers, Queues: map[string]river.QueueConfig{river.QueueDefault: {MaxWorkers: 2}},
		FetchCooldown: time.Millisecond, FetchPollInterval: time.Hour, Logger: slog.New(slog.DiscardHandler),
		Test: river.TestConfig{Time: clock},
	})
	require.NoError(t, err)
	require.NoError(t, r.Start(t.Context()))
	t.Cleanup(func() { <-r.Stopped() })
	return r
}

func (r *rig) await(t *testing.T, id int64, ok func(*rivertype.JobRow) bool) (job *rivertype.JobRow) {
	t.Helper()
	require.Eventually(t, func() bool {
		var err error
		job, err = r.JobGet(t.Context(), id)
		return err == nil && ok(job)
	}, time.Minute, 10*time.Millisecond)
	return job
}

func completed(job *rivertype.JobRow) bool { return job.State == rivertype.JobStateCompleted }

func succeed(context.Context, *river.Job[args]) error { return nil }

func TestLocalNotifierTriggersAFetch(t *testing.T) {
	t.Parallel()
	r := start(t, 0, succeed)
	for range 3 { // River's fetch at startup can find only the first
		var id int64
		require.NoError(t, r.pool.QueryRow(t.Context(),
			`INSERT INTO river_job (kind, args, max_attempts) VALUES ('contract', '{}', 1) RETURNING id`).Scan(&id))
		r.local.Notify(river.QueueDefault)
		r.await(t, id, completed)
	}
	inserted, err := r.Insert(t.Context(), args{}, nil)
	require.NoError(t, err)
	r.await(t, inserted.Job.ID, completed) // a NOTIFY still arrives after interrupted waits
}

func TestSnoozeUntilIgnoresTheProcessClock(t *testing.T) {
	t.Parallel()
	for _, clock := range []skewedClock{skewedClock(-24 * time.Hour), skewedClock(24 * time.Hour)} {
		due := skewedClock(time.Hour).Now()
		r := start(t, clock, func(context.Context, *river.Job[args]) error { return riverx.SnoozeUntil(due, clock.Now()) })
		inserted, err := r.Insert(t.Context(), args{}, nil)
		require.NoError(t, err)
		job := r.await(t, inserted.Job.ID, func(job *rivertype.JobRow) bool { return !job.ScheduledAt.Equal(inserted.Job.ScheduledAt) })
		require.WithinDuration(t, due, job.ScheduledAt, time.Minute)
	}
}

// The client sends no heartbeats, so the store takes it for a dead worker.
func TestRescueJobsRequeuesARunningJobAndJobRetryDoesNot(t *testing.T) {
	t.Parallel()
	r := start(t, 0, func(ctx context.Context, job *river.Job[args]) error {
		if job.Attempt == 1 {
			<-ctx.Done()
		}
		return nil
	})
	inserted, err := r.Insert(t.Context(), args{}, nil)
	require.NoError(t, err)
	r.await(t, inserted.Job.ID, func(job *rivertype.JobRow) bool { return job.State == rivertype.JobStateRunning })

	job, err := r.JobRetry(t.Context(), inserted.Job.ID)
	require.NoError(t, err)
	require.Equal(t, rivertype.JobStateRunning, job.State, "JobRetry can now replace the SQL of RescueJobs")

	outbox, err := jobs.NewOutbox()
	require.NoError(t, err)
	rescued, err := dbtest.Store(t, r.pool, outbox).RescueJobs(t.Context(), time.Hour, nil)
	require.NoError(t, err)
	require.EqualValues(t, 1, rescued)
	r.local.Notify(river.QueueDefault)
	require.Equal(t, 2, r.await(t, inserted.Job.ID, completed).Attempt)
}
