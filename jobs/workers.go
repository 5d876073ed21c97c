package jobs

import (
	"cmp"
	"context"
	"errors"
	"log/slog"
	"slices"
	"time"

	"github.com/jackc/pgx/v5"
	"github.com/riverqueue/river"
	"github.com/riverqueue/river/riverdriver"
	"github.com/riverqueue/river/riverdriver/riverpgxv5"
	"github.com/riverqueue/river/rivertype"

	"countersign/approvals"
	"countersign/jobs/execute"
	"countersign/jobs/riverx"
)

const (
	// fetchCooldown is the shortest time between two fetches from a queue. River's default of 100 ms would be most of
	// the latency from a decision to the upstream.
	fetchCooldown = 10 * time.Millisecond
	fetchPoll     = 500 * time.Millisecond
	// jobTimeout bounds most jobs. executeTimeout bounds those that call an upstream or a callback endpoint.
	jobTimeout     = time.Minute
	executeTimeout = execute.Timeout
	longestJob     = 3 * time.Minute // a job that has run for longer is lost
	// neverRescue turns River's own rescuer off. See rescueJobs.
	neverRescue = 100 * 365 * 24 * time.Hour
	// deliverWorkers is how many callbacks this process posts at once. They only wait for the network. Delivery claims
	// limit how many go to one endpoint.
	deliverWorkers = 512
	// softStop is longer than any drain, so only the context of Stop cancels a call in flight.
	softStop = time.Hour
)

func (r *Runner) riverDriver() riverdriver.Driver[pgx.Tx] {
	return r.cfg.Outbox.local.Wrap(riverpgxv5.New(cmp.Or(r.cfg.River, r.cfg.Pool)))
}

func (r *Runner) riverConfig() *river.Config {
	return &river.Config{
		ID: r.id, Logger: slog.New(infoAsDebug{r.log.Handler()}), Workers: r.workers(),
		FetchCooldown: fetchCooldown, FetchOnlyKnownKinds: true,
		// pollQueues wakes the queues. River's own polls matter only while its listener is disconnected.
		FetchPollInterval: 2 * r.cfg.PollEvery,
		JobTimeout:        jobTimeout, RescueStuckJobsAfter: neverRescue, SoftStopTimeout: softStop,
		// Retention is short: the audit log records everything that matters, and finished jobs slow every fetch.
		CompletedJobRetentionPeriod: 10 * time.Minute, CancelledJobRetentionPeriod: time.Hour,
		DiscardedJobRetentionPeriod: 7 * 24 * time.Hour,
		// The service's database role owns no index, so it cannot rebuild one.
		ReindexerSchedule: river.NeverSchedule(),
		Middleware:        r.middleware(),
		Queues: map[string]river.QueueConfig{
			kindNotify:     {MaxWorkers: notifyWorkers, FetchCooldown: notifyCooldown},
			kindUpdateCard: {MaxWorkers: updateWorkers, FetchCooldown: updateCooldown},
			kindRemind:     {MaxWorkers: 4},
			kindEscalate:   {MaxWorkers: 4},
			kindExpire:     {MaxWorkers: 4},
			kindRelease:    {MaxWorkers: 4},
			kindPreview:    {MaxWorkers: previewWorkers},
			kindExecute:    {MaxWorkers: r.cfg.Executions},
			kindDeliver:    {MaxWorkers: deliverWorkers},
			kindMail:       {MaxWorkers: mailWorkers},
			kindReencrypt:  {MaxWorkers: 1},
		},
	}
}

// workers registers a function for each job kind. A new kind also needs its arguments in args.go,
// a case in jobFor and a queue in riverConfig.
func (r *Runner) workers() *river.Workers {
	notifier := newNotifyWorker(mailingNotifier{r})
	timers := timerWorker{store: r.store, fire: r.fireTimer}
	keys := reencryptWorker{store: r.store, settled: r.cfg.KeysSettled, id: r.id, now: r.cfg.Now, log: r.log}
	w := river.NewWorkers()
	river.AddWorker(w, work(r, notifier.notify))
	river.AddWorker(w, work(r, notifier.notifyAll))
	river.AddWorker(w, work(r, notifier.updateCard))
	river.AddWorker(w, work(r, notifier.updateCards))
	river.AddWorker(w, work(r, r.mail))
	river.AddWorker(w, work(r, timers.remind))
	river.AddWorker(w, work(r, timers.escalate))
	river.AddWorker(w, work(r, timers.expire))
	river.AddWorker(w, work(r, timers.release))
	river.AddWorker(w, work(r, r.preview))
	river.AddWorker(w, work(r, keys.reencrypt))
	river.AddWorker(w, river.Worker[ExecuteArgs](&slowWorker[ExecuteArgs]{worker: *work(r, r.execute), extra: r.executor.LongCallExtra}))
	river.AddWorker(w, river.Worker[DeliverArgs](&slowWorker[DeliverArgs]{worker: *work(r, r.deliver)}))
	return w
}

// worker adapts a function to river.Worker.
type worker[A river.JobArgs] struct {
	river.WorkerDefaults[A]
	f               func(context.Context, A) error
	dbNow, riverNow func() time.Time
}

func work[A river.JobArgs](r *Runner, f func(context.Context, A) error) *worker[A] {
	return &worker[A]{f: f, dbNow: r.store.Now, riverNow: r.riverNow}
}

// minSnooze keeps a job that is almost due from spinning.
const minSnooze = 50 * time.Millisecond

// Work runs the job. If the domain refuses the transition, the job is done, or snoozed if it is not due yet.
// River retries any other error. Snoozes count from the database's clock, which decides when a job is fetched.
func (w *worker[A]) Work(ctx context.Context, job *river.Job[A]) error {
	err := w.f(ctx, job.Args)
	var refusal *approvals.Error
	var snooze *rivertype.JobSnoozeError
	switch refused := errors.As(err, &refusal); {
	case refused && refusal.Code == approvals.CodeNotDue:
		return w.snooze(ctx, max(refusal.DueAt.Sub(*job.AttemptedAt), minSnooze))
	case refused:
		return nil
	case errors.As(err, &snooze):
		return w.snooze(ctx, snooze.Duration)
	case err != nil:
		w.recordDue(ctx, retryWait(job.Attempt))
	}
	return err
}

func (w *worker[A]) snooze(ctx context.Context, d time.Duration) error {
	return riverx.SnoozeUntil(w.recordDue(ctx, d), w.riverNow())
}

// recordDue stores when the job is due again by the database's clock, for releaseLateJobs.
func (w *worker[A]) recordDue(ctx context.Context, d time.Duration) time.Time {
	due := w.dbNow().Add(d)
	_ = river.MetadataSet(ctx, "due_at", due) // fails only outside a job
	return due
}

// slowWorker is a worker with the longer timeout.
type slowWorker[A river.JobArgs] struct {
	worker[A]
	extra func() time.Duration // added to the timeout; may be nil
}

// Timeout implements river.Worker.
func (w *slowWorker[A]) Timeout(*river.Job[A]) time.Duration {
	if w.extra == nil {
		return executeTimeout
	}
	return executeTimeout + w.extra()
}

// maxRetryWait is the longest wait before a failed job is retried.
const maxRetryWait = 5 * time.Minute

// NextRetry doubles the wait after each failure, where River's default grows with the fourth power.
// It counts from the later clock: a time in the database's past would use up the attempts at once,
// and River ignores a time in its own past.
func (w *worker[A]) NextRetry(job *river.Job[A]) time.Time {
	now := slices.MaxFunc([]time.Time{w.dbNow().Round(0), w.riverNow()}, time.Time.Compare)
	return now.Add(retryWait(job.Attempt))
}

func retryWait(attempt int) time.Duration { return min(time.Second<<min(attempt, 10), maxRetryWait) }
