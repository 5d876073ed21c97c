// Package jobstest runs real workers on a test's own database, with an upstream, a receiver and a Slack emulator. The tests
// of jobs and notify share it.
package jobstest

import (
	"context"
	"log/slog"
	"os"
	"sync/atomic"
	"testing"
	"time"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgxpool"
	"github.com/stretchr/testify/require"

	"countersign/approvals"
	"countersign/db"
	"countersign/db/dbtest"
	"countersign/internal/egress"
	"countersign/jobs"
	"countersign/policy"
)

// World is one test's database, servers and configuration.
type World struct {
	TB       testing.TB
	URL      string
	Pool     *pgxpool.Pool
	Outbox   *jobs.Outbox
	Store    *db.Store
	Upstream *Server
	Receiver *Server
	Shape    Shape
	Config   atomic.Pointer[policy.Config]
}

// Setup returns a world whose upstream and receiver respond with 200.
func Setup(tb testing.TB, change ...func(*Shape)) *World {
	tb.Helper()
	return SetupOn(tb, dbtest.Database(tb), change...)
}

func SetupOn(tb testing.TB, url string, change ...func(*Shape)) *World {
	tb.Helper()
	w := &World{TB: tb, URL: url, Upstream: Serve(tb), Receiver: Serve(tb)}
	w.Pool = dbtest.PoolOf(tb, w.URL)
	var err error
	w.Outbox, err = jobs.NewOutbox()
	require.NoError(tb, err)
	w.Store = dbtest.Store(tb, w.Pool, w.Outbox)
	w.Shape = Shape{Upstream: w.Upstream.URL(), Receiver: w.Receiver.URL(), Timeout: 20 * time.Second}
	w.Reload(change...)
	return w
}

// Reload puts another configuration in force.
func (w *World) Reload(change ...func(*Shape)) {
	w.TB.Helper()
	for _, f := range change {
		f(&w.Shape)
	}
	w.Config.Store(w.Shape.Config(w.TB))
}

// WallClock is what the service hands to the runner.
func WallClock() time.Time {
	return time.Now() //nolint:forbidigo // signatures are verified against the real clock
}

func Quiet() *slog.Logger {
	if os.Getenv("JOBS_TEST_LOG") != "" {
		return slog.New(slog.NewTextHandler(os.Stderr, nil))
	}
	return slog.New(slog.DiscardHandler)
}

// runnerConfig is what a runner of this world works with.
func (w *World) runnerConfig() jobs.Config {
	w.TB.Helper()
	executor, err := egress.NewExecutor(egress.ExecutorConfig{Version: "test", Now: WallClock})
	require.NoError(w.TB, err)
	deliverer, err := egress.NewDeliverer(egress.DelivererConfig{
		Policy: egress.Policy{AllowLoopback: true, AllowHTTP: true}, Version: "test", Timeout: 2 * time.Second, Now: WallClock,
	})
	require.NoError(w.TB, err)
	w.TB.Cleanup(deliverer.Close)
	return jobs.Config{
		Pool: w.Pool, Store: w.Store, Outbox: w.Outbox, Policy: w.Config.Load, Executor: executor, Deliverer: deliverer,
		Now: WallClock, Logger: Quiet(),
		Schedule:      []time.Duration{0, 100 * time.Millisecond, 100 * time.Millisecond, 100 * time.Millisecond},
		UnlistedGrace: time.Millisecond,
	}
}

// Run starts a runner and stops it at the end of the test.
func (w *World) Run(change ...func(*jobs.Config)) {
	w.TB.Helper()
	w.StartRunner(w.Runner(change...))
}

func (w *World) StartRunner(r *jobs.Runner) {
	w.TB.Helper()
	require.NoError(w.TB, r.Start(w.TB.Context()), "start the runner")
	w.TB.Cleanup(func() { w.Halt(r) })
}

func (w *World) Runner(change ...func(*jobs.Config)) *jobs.Runner {
	w.TB.Helper()
	c := w.runnerConfig()
	for _, f := range change {
		f(&c)
	}
	r, err := jobs.New(c)
	require.NoError(w.TB, err)
	return r
}

// Halt stops a runner gracefully.
func (w *World) Halt(r *jobs.Runner) {
	w.TB.Helper()
	ctx, cancel := context.WithTimeout(context.WithoutCancel(w.TB.Context()), 20*time.Second)
	defer cancel()
	require.NoError(w.TB, r.Stop(ctx), "stop the runner")
}

// Enqueue inserts jobs by hand.
func (w *World) Enqueue(effects ...approvals.Effect) {
	w.TB.Helper()
	err := pgx.BeginFunc(w.TB.Context(), w.Pool, func(tx pgx.Tx) error {
		return w.Outbox.Enqueue(w.TB.Context(), tx, effects)
	})
	require.NoError(w.TB, err, "enqueue")
}

// SQL runs a statement as the service's role; it has what it needs for river_job.
func (w *World) SQL(statement string, args ...any) int64 {
	w.TB.Helper()
	tag, err := w.Pool.Exec(w.TB.Context(), statement, args...)
	require.NoError(w.TB, err, statement)
	return tag.RowsAffected()
}

func (w *World) Number(query string, args ...any) (n int) {
	w.TB.Helper()
	require.NoError(w.TB, w.Pool.QueryRow(w.TB.Context(), query, args...).Scan(&n), query)
	return n
}

// Receive waits for a signal.
func Receive[T any](tb testing.TB, what string, ch <-chan T) (got T) {
	tb.Helper()
	deadline := time.NewTimer(Patience)
	defer deadline.Stop()
	select {
	case got = <-ch:
	case <-deadline.C:
		tb.Fatalf("still waiting: %s", what)
	}
	return got
}

// Sweeping makes a runner sweep often and without grace.
func Sweeping(c *jobs.Config) {
	c.SweepEvery = 100 * time.Millisecond
	c.OverdueGrace, c.UnstartedGrace, c.UndeliveredGrace = 300*time.Millisecond, 300*time.Millisecond, 300*time.Millisecond
}

// Superuser connects past the service's role.
func Superuser(tb testing.TB, url string) *pgx.Conn {
	tb.Helper()
	conn, err := pgx.Connect(tb.Context(), url)
	require.NoError(tb, err)
	tb.Cleanup(func() { _ = conn.Close(context.WithoutCancel(tb.Context())) })
	return conn
}
