package jobs

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"sync"
	"time"

	"github.com/google/uuid"
	"github.com/jackc/pgx/v5"
	"github.com/riverqueue/river"

	"countersign/db"
	"countersign/db/pg"
	"countersign/internal/deadline"
	"countersign/internal/lru"
	"countersign/jobs/execute"
	"countersign/jobs/mail"
	"countersign/jobs/upstream"
	"countersign/jobs/upstream/credexec"
)

// Runner runs the jobs and the background loops of one worker process.
type Runner struct {
	cfg      Config
	store    *db.Store
	id       string // the worker id in claims, heartbeats and River's jobs
	log      *slog.Logger
	river    *river.Client[pgx.Tx]
	riverNow func() time.Time // the clock that River uses

	// Upstream calls.
	sender   *upstream.Sender
	executor *execute.Executor

	// Callbacks.
	failureSlots semaphore
	unreachable  unreachableEndpoints

	// E-mail notices.
	mailSender *mail.Sender

	// Background loops.
	runningJobs   runningJobs
	ownHeartbeat  ownHeartbeat
	peers         peerHeartbeats
	policyChanged chan struct{} // wakes the reassess loop
	stop          context.CancelFunc
	running       sync.WaitGroup
}

// New returns a Runner that is not started.
func New(c Config) (*Runner, error) {
	if c.Pool == nil || c.Store == nil || c.Outbox == nil || c.Policy == nil || c.Executor == nil || c.Deliverer == nil || c.Now == nil {
		return nil, errors.New("jobs.New: Pool, Store, Outbox, Policy, Executor, Deliverer and Now are required")
	}
	c = c.withDefaults()
	id, err := uuid.NewV7()
	if err != nil {
		return nil, fmt.Errorf("generate worker id: %w", err)
	}
	r := &Runner{
		cfg: c, store: c.Store, id: "worker_" + id.String(), log: c.Logger,
		failureSlots:  make(semaphore, maxFailureWrites),
		unreachable:   unreachableEndpoints{lru.New[string, time.Time](maxUnreachable)},
		policyChanged: make(chan struct{}, 1),
		riverNow:      time.Now, //nolint:forbidigo // River always uses the system clock
	}
	if c.Credentials == nil {
		c.Credentials, err = credexec.New(credexec.Config{Now: c.Now})
		if err != nil {
			return nil, err
		}
	}
	c.Outbox.notifies.Store(new(r.notifies))
	r.sender = upstream.New(upstream.Config{Executor: c.Executor, Credentials: c.Credentials, Store: c.Store, Worker: r.id, Now: c.Now, Logger: c.Logger})
	r.executor = execute.New(execute.Config{
		Store: c.Store, Sender: r.sender, Worker: r.id, Policy: c.Policy, Fresh: c.Fresh, Enqueue: r.enqueueExecute,
		Executions: c.Executions, Now: c.Now, Log: c.Logger,
	})
	r.mailSender = mail.NewSender(c.Executor, c.Now)
	r.river, err = river.NewClient(r.riverDriver(), r.riverConfig())
	if err != nil {
		return nil, fmt.Errorf("create River client: %w", err)
	}
	return r, nil
}

// notifies reports whether notify and update_card jobs have anything to do.
func (r *Runner) notifies() bool {
	if r.cfg.Notifier != nil {
		return true
	}
	config := r.cfg.Policy()
	return config.Slack.Configured() || config.SMTP.Configured()
}

// Start starts the workers and the background loops. They run until Stop, even if ctx ends.
func (r *Runner) Start(ctx context.Context) error {
	first, cancel := context.WithTimeout(ctx, firstHeartbeatTimeout)
	defer cancel()
	if err := r.heartbeat(first); err != nil {
		return fmt.Errorf("first heartbeat: %w", err)
	}
	endpoints, err := r.syncEndpoints(ctx, nil)
	if errors.Is(err, pg.ErrUnavailable) { // a stuck process may hold a row lock; the endpoints loop retries
		r.log.WarnContext(ctx, "cannot store the callback endpoints yet; retrying in the background", slog.Any("error", err))
		endpoints, err = nil, nil
	}
	if err != nil {
		return fmt.Errorf("store the callback endpoints: %w", err)
	}
	if err := r.cancelAbandoned(ctx); err != nil {
		return fmt.Errorf("cancel the calls whose requests ended before the upgrade: %w", err)
	}
	background, stop := context.WithCancel(context.WithoutCancel(ctx))
	r.stop = stop
	for _, l := range r.loops(endpoints) {
		r.running.Go(func() { r.repeat(background, l) })
	}
	if err := r.river.Start(context.WithoutCancel(ctx)); err != nil {
		stop()
		r.running.Wait()
		return fmt.Errorf("start River: %w", err)
	}
	r.executor.Start()
	r.cfg.Outbox.hasWorkers.Store(true)
	return nil
}

// Stop refuses new jobs and direct calls, waits for the running ones, and removes this worker's heartbeat. If ctx ends
// first, Stop cancels them. A call without a response is then recorded as outcome_unknown, and another process releases
// the remaining claims. Stop does nothing if the Runner was not started.
func (r *Runner) Stop(ctx context.Context) error {
	if r.stop == nil {
		return nil
	}
	r.executor.Stop()
	r.cfg.Outbox.hasWorkers.Store(false)
	err := r.river.Stop(ctx)
	if err != nil {
		cut, cancel := context.WithTimeout(context.WithoutCancel(ctx), deadline.Of(5*time.Second))
		defer cancel()
		err = errors.Join(err, r.river.StopAndCancel(cut))
	}
	err = errors.Join(err, r.executor.Drain(ctx))
	r.stop()
	r.running.Wait()
	last, cancel := context.WithTimeout(context.WithoutCancel(ctx), deadline.Of(2*time.Second))
	defer cancel()
	return errors.Join(err, r.store.Retire(last, r.id))
}
