package riversql_test

import (
	"context"
	"errors"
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
	"countersign/db/pg"
	"countersign/db/riversql"
)

func TestMain(m *testing.M) { dbtest.Main(m) }

const queue, worker = "execute", "worker-1"

type args struct {
	TicketID string `json:"ticket_id"`
}

func (args) Kind() string { return queue }

type rig struct {
	*river.Client[pgx.Tx]
	pool *pgxpool.Pool
}

// newRig returns a River client that is not started.
func newRig(t *testing.T, work func(context.Context, *river.Job[args]) error) rig {
	t.Helper()
	pool := dbtest.PoolOf(t, dbtest.Database(t))
	workers := river.NewWorkers()
	river.AddWorker(workers, river.WorkFunc(work))
	client, err := river.NewClient(riverpgxv5.New(pool), &river.Config{
		ID: worker, Workers: workers, Queues: map[string]river.QueueConfig{queue: {MaxWorkers: 4}},
		FetchCooldown: time.Millisecond, FetchPollInterval: 20 * time.Millisecond, Logger: slog.New(slog.DiscardHandler),
	})
	require.NoError(t, err)
	return rig{client, pool}
}

func (r rig) start(t *testing.T) {
	t.Helper()
	require.NoError(t, r.Start(t.Context()))
	t.Cleanup(func() { <-r.Stopped() })
}

func (r rig) insert(t *testing.T, options river.InsertOpts) int64 {
	t.Helper()
	options.Queue = queue
	inserted, err := r.Insert(t.Context(), args{"tkt_1"}, &options)
	require.NoError(t, err)
	return inserted.Job.ID
}

func (r rig) exec(t *testing.T, sql string, arguments ...any) int64 {
	t.Helper()
	tag, err := r.pool.Exec(t.Context(), sql, arguments...)
	require.NoError(t, err)
	return tag.RowsAffected()
}

func (r rig) await(t *testing.T, id int64, state rivertype.JobState) (job *rivertype.JobRow) {
	t.Helper()
	dbtest.Eventually(t, "the job to be "+string(state), func() bool {
		var err error
		job, err = r.JobGet(t.Context(), id)
		return err == nil && job.State == state
	})
	return job
}

func column[T any](t *testing.T, r rig, sql string, arguments ...any) []T {
	t.Helper()
	rows, err := r.pool.Query(t.Context(), sql, arguments...)
	require.NoError(t, err)
	values, err := pgx.CollectRows(rows, pgx.RowTo[T])
	require.NoError(t, err)
	return values
}

func succeed(context.Context, *river.Job[args]) error { return nil }

func TestRiverRunsARequeuedJobAgain(t *testing.T) {
	t.Parallel()
	for name, requeue := range map[string]func(r rig, id int64) (string, []any){
		"RescueJobs": func(rig, int64) (string, []any) { return riversql.RescueJobs, []any{time.Hour, []string{}} },
		"ReturnJobs": func(_ rig, id int64) (string, []any) {
			return riversql.ReturnJobs, []any{worker, -time.Hour, []int64{id}}
		},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			r := newRig(t, func(ctx context.Context, job *river.Job[args]) error {
				if job.Attempt == 1 {
					<-ctx.Done()
				}
				return nil
			})
			r.start(t)
			id := r.insert(t, river.InsertOpts{})
			r.await(t, id, rivertype.JobStateRunning)
			require.Equal(t, []int64{id}, column[int64](t, r, riversql.StrayJobs, worker, -time.Hour))
			require.Empty(t, column[int64](t, r, riversql.StrayJobs, "another", -time.Hour))

			sql, arguments := requeue(r, id)
			require.EqualValues(t, 1, r.exec(t, sql, arguments...))
			require.Equal(t, 2, r.await(t, id, rivertype.JobStateCompleted).Attempt)
		})
	}
}

func TestQueriesSeeAJobThatRiverInserted(t *testing.T) {
	t.Parallel()
	r := newRig(t, succeed)
	id := r.insert(t, river.InsertOpts{Priority: 3})
	require.Equal(t, []string{"tkt_1"}, column[string](t, r, riversql.TicketsWithExecuteJob))
	require.Equal(t, []int{1}, column[int](t, r, `SELECT count FROM (`+riversql.Backlog+`) b`, []string{queue}))

	r.exec(t, riversql.PromoteJobs, queue, -time.Hour, 10)
	require.Equal(t, 1, r.await(t, id, rivertype.JobStateAvailable).Priority)
}

func TestQueriesSeeAFailedJobAndTheLeader(t *testing.T) {
	t.Parallel()
	r := newRig(t, func(context.Context, *river.Job[args]) error { return errors.New("out of order") })
	r.start(t)
	r.await(t, r.insert(t, river.InsertOpts{MaxAttempts: 1}), rivertype.JobStateDiscarded)
	require.Equal(t, []int{1}, column[int](t, r, riversql.CountDiscarded))
	require.Empty(t, column[string](t, r, riversql.TicketsWithExecuteJob))
	require.Regexp(t, "tkt_1.*out of order", column[string](t, r, `SELECT text FROM (`+riversql.JobTexts+`) j(id, text)`)[0])

	dbtest.Eventually(t, "the election", func() bool { return len(column[string](t, r, riversql.Leader)) > 0 })
	require.Equal(t, []string{worker}, column[string](t, r, riversql.Leader))
}

func TestRiverPausesAQueueThatNoWorkerHasCreated(t *testing.T) {
	t.Parallel()
	r := newRig(t, succeed)
	r.exec(t, riversql.EnsureQueue, queue)
	require.Equal(t, []bool{false}, column[bool](t, r, `SELECT `+riversql.ExecutePaused))
	require.NoError(t, r.QueuePause(t.Context(), queue, nil))
	require.Equal(t, []bool{true}, column[bool](t, r, `SELECT `+riversql.ExecutePaused))
}

func TestInsertJobsIsLikeRiversInsert(t *testing.T) {
	t.Parallel()
	r := newRig(t, succeed)
	listener, err := r.pool.Acquire(t.Context())
	require.NoError(t, err)
	defer listener.Release()
	_, err = listener.Exec(t.Context(), `LISTEN "public.`+riversql.InsertTopic+`"`)
	require.NoError(t, err)

	later := time.Date(2100, 1, 1, 0, 0, 0, 0, time.UTC)
	r.insert(t, river.InsertOpts{Priority: 2, MaxAttempts: 5})
	r.insert(t, river.InsertOpts{Priority: 2, MaxAttempts: 5, ScheduledAt: later})
	var rows pg.Columns
	rows.Add(queue, `{"ticket_id": "tkt_1"}`, queue, 2, 5, nil, true)
	rows.Add(queue, `{"ticket_id": "tkt_1"}`, queue, 2, 5, later, false)
	b := &pgx.Batch{}
	pg.NewBulk(riversql.InsertJobs, riversql.JobFields).Queue(b, rows)
	require.NoError(t, r.pool.SendBatch(t.Context(), b).Close())

	jobs := column[map[string]any](t, r, `SELECT to_jsonb(j) - '{id,created_at,scheduled_at}'::text[]
		|| jsonb_build_object('due', scheduled_at <= now()) FROM river_job j ORDER BY id`)
	require.Equal(t, jobs[:2], jobs[2:])
	rivers, err := listener.Conn().WaitForNotification(t.Context())
	require.NoError(t, err)
	ours, err := listener.Conn().WaitForNotification(t.Context())
	require.NoError(t, err)
	require.JSONEq(t, rivers.Payload, ours.Payload)
}
