package jobs

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"sync"
	"time"

	"github.com/google/uuid"
	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgxpool"
	"github.com/riverqueue/river"
	"github.com/riverqueue/river/riverdriver/riverpgxv5"

	"countersign/approvals"
	"countersign/credential"
	"countersign/db"
	"countersign/egress"
	"countersign/jobs/crashpoint"
	"countersign/policy"
)

const (
	// fetchCooldown is how soon after one fetch the next may follow. River's default of
	// 100 ms would be most of the time from a decision to the upstream.
	fetchCooldown = 10 * time.Millisecond
	fetchPoll     = 500 * time.Millisecond
	// jobTimeout bounds a job; executeTimeout the one that waits for an upstream.
	jobTimeout     = time.Minute
	executeTimeout = 2 * time.Minute
	longestJob     = 3 * time.Minute // none is at work for longer
	// neverRescue keeps River from rescuing jobs: see rescueJobs.
	neverRescue = 100 * 365 * 24 * time.Hour
	// deliverWorkers is how many callbacks this process posts at once. Each waits for a receiver
	// and holds nothing else; how many go to one endpoint is bounded by its claims.
	deliverWorkers = 512
	// softStop is longer than the longest upstream timeout, so that a shutdown cuts off
	// no call in flight.
	softStop = 60 * time.Second
)

// RiverPool is how [Config.River] is best connected. Planning a fetch takes longer than making it, but a plan from when there were no
// jobs reads all of them. The connections are for calls, callbacks, completions and the rest. Should Postgres forget that a job was
// fetched or completed it is worked again, as any may be: what is done once is so by its ticket's row.
func RiverPool() db.PoolConfig {
	return db.PoolConfig{MaxConns: 4, Generic: true, Replan: true, Hasty: true}
}

// Config says what the workers work with.
type Config struct {
	// Pool and Store are required, on the same database.
	Pool  *pgxpool.Pool
	Store *db.Store
	// River is what jobs are fetched and completed through, see [RiverPool]. Nil: Pool.
	River *pgxpool.Pool
	// Outbox inserts the jobs a sweep finds missing. Required, and best that of Store: the workers then hear of its jobs at once.
	Outbox *Outbox
	// Policy is the configuration in force, with what is known of Slack's people. It must
	// return the same pointer until that is another. Required.
	Policy func() *policy.Config
	// Fresh makes sure, before a ticket is claimed, that Policy knows who is who and who
	// belongs where as it is now, or says that this cannot be found out: then the ticket stays
	// as it is and the question is asked again, until its time to execute is over. Nil: Policy
	// always knows.
	Fresh func(ctx context.Context, t approvals.Ticket) error
	// Executor makes upstream calls, Deliverer callbacks. Required.
	Executor  *egress.Executor
	Deliverer *egress.Deliverer
	// Notifier tells people about tickets. Nil: nobody is notified.
	Notifier Notifier
	// Schedule is the waits between the attempts of a delivery; nil means the default of
	// Standard Webhooks.
	Schedule []time.Duration
	// Lease is how long a worker may be silent before its claims are taken from it; 0
	// means 10 s. SweepEvery is the pause between two sweeps; 0 means 1 s.
	Lease, SweepEvery time.Duration
	// PollEvery is the pause between two looks for jobs that nobody has told of; 0 means 500 ms.
	PollEvery time.Duration
	// AlarmEvery is the pause between two looks for due timers; 0 means 250 ms.
	AlarmEvery time.Duration
	// OverdueGrace is how late a timer may be before the sweeper fires it itself; 0 means
	// 8 s, longer than its job needs.
	OverdueGrace time.Duration
	// UnstartedGrace is how long a ticket may be ready to execute, and UndeliveredGrace how
	// long a callback may be due, without a job before the sweeper makes one; 0 means 15 s
	// and 45 s, longer than a job needs to be fetched.
	UnstartedGrace, UndeliveredGrace time.Duration
	// UnlistedGrace is how old a callback must be to be given up because the configuration does
	// not have where it goes: while a new one is handed out, one process has it before
	// another. 0 means 2 min.
	UnlistedGrace time.Duration
	// KeysEvery is the pause between two looks whether the first key of the keyset is another;
	// 0 means 1 min. KeysSettled is how long nobody must have used an older one before what lies
	// under it is encrypted anew; 0 means db.KeySettled.
	KeysEvery, KeysSettled time.Duration
	// Executions is how many upstream calls this process makes at once, and as many again
	// directly; 0 means 256. Only what is on its way counts: who waits for room in a lane does
	// not.
	Executions int
	// Credentials runs the programs that print credentials. Nil: with the defaults of package
	// credential.
	Credentials *credential.Source
	// Around runs each job, so that it can be measured and traced: it must call run once and
	// return what that returns. late is how long after it was due the job begins, putOff says
	// of an error that it only means: later. Nil: jobs are run as they are.
	Around func(ctx context.Context, kind, ticketID string, late time.Duration, putOff func(error) bool, run func(context.Context) error) error
	// Now is the clock for durations and stamps that decide nothing; what is compared with the database's time goes by the Store's. Required.
	Now func() time.Time
	// Logger: nil means slog.Default().
	Logger *slog.Logger
}

// Runner works jobs and sweeps.
type Runner struct {
	c         Config
	id        string
	river     *river.Client[pgx.Tx]
	log       *slog.Logger
	busy      busy
	atWork    atWork
	waiting   waiting
	directs   directs
	halted    killSwitch
	failed    unhurried
	unreached unreached
	lines     *lines
	told      gatherer[approvals.Notify]
	shown     gatherer[string]

	credentials *credential.Source
	trusts      trusts
	pulse       pulse
	silences    silences
	changed     chan struct{} // another policy is in force
	stop        context.CancelFunc
	running     sync.WaitGroup
}

// New makes a runner. Start begins the work.
func New(c Config) (*Runner, error) {
	if c.Pool == nil || c.Store == nil || c.Outbox == nil || c.Policy == nil || c.Executor == nil || c.Deliverer == nil || c.Now == nil {
		return nil, errors.New("jobs.New: Pool, Store, Outbox, Policy, Executor, Deliverer and Now are required")
	}
	c = c.withDefaults()
	id, err := uuid.NewV7()
	if err != nil {
		return nil, fmt.Errorf("make worker id: %w", err)
	}
	r := &Runner{c: c, id: "worker_" + id.String(), log: c.Logger, lines: newLines(), failed: make(unhurried, failedAtOnce), changed: make(chan struct{}, 1)}
	if r.credentials = c.Credentials; r.credentials == nil {
		if r.credentials, err = credential.New(credential.Config{Now: c.Now}); err != nil {
			return nil, err
		}
	}
	if c.Notifier != nil {
		r.told.work = func(ctx context.Context, events []approvals.Notify) error { return c.Notifier.Notify(ctx, events...) }
		r.told.linger, r.shown.linger, r.shown.rest = gatherFor, gatherFor, cardsRest
		r.shown.work = r.show
	}
	r.river, err = river.NewClient(belled{riverpgxv5.New(cmp.Or(c.River, c.Pool)), &c.Outbox.bell}, r.riverConfig())
	if err != nil {
		return nil, fmt.Errorf("make River client: %w", err)
	}
	return r, nil
}

func (c Config) withDefaults() Config {
	if c.Logger == nil {
		c.Logger = slog.Default()
	}
	if c.Schedule == nil {
		c.Schedule = egress.DefaultSchedule()
	}
	c.Lease = cmp.Or(c.Lease, crashpoint.Lease(10*time.Second))
	c.SweepEvery = cmp.Or(c.SweepEvery, time.Second)
	c.PollEvery = cmp.Or(c.PollEvery, fetchPoll)
	c.AlarmEvery = cmp.Or(c.AlarmEvery, 250*time.Millisecond)
	c.OverdueGrace = cmp.Or(c.OverdueGrace, 8*time.Second)
	c.UnstartedGrace = cmp.Or(c.UnstartedGrace, 15*time.Second)
	c.UndeliveredGrace = cmp.Or(c.UndeliveredGrace, 45*time.Second)
	c.UnlistedGrace = cmp.Or(c.UnlistedGrace, 2*time.Minute)
	c.KeysEvery = cmp.Or(c.KeysEvery, time.Minute)
	c.KeysSettled = cmp.Or(c.KeysSettled, db.KeySettled)
	c.Executions = cmp.Or(c.Executions, 256)
	return c
}

func (r *Runner) riverConfig() *river.Config {
	return &river.Config{
		ID: r.id, Logger: slog.New(quieter{r.log.Handler()}), Workers: r.workers(),
		FetchCooldown: fetchCooldown, FetchPollInterval: r.c.PollEvery, FetchOnlyKnownKinds: true,
		JobTimeout: jobTimeout, RescueStuckJobsAfter: neverRescue, SoftStopTimeout: softStop,
		// Short retention: finished jobs say nothing that the audit trail does not, and
		// dead rows slow every fetch.
		CompletedJobRetentionPeriod: 10 * time.Minute, CancelledJobRetentionPeriod: time.Hour,
		DiscardedJobRetentionPeriod: 7 * 24 * time.Hour,
		// The service's role owns no index and so cannot rebuild one.
		ReindexerSchedule: river.NeverSchedule(),
		Middleware:        r.around(),
		Test:              river.TestConfig{Time: riverTime{r.c.Store.Now}}, // there is no other field for a clock
		Queues: map[string]river.QueueConfig{
			kindNotify: {MaxWorkers: gatherWorkers, FetchCooldown: unhurriedCooldown}, kindUpdateCard: {MaxWorkers: updateWorkers, FetchCooldown: updateCooldown}, kindRemind: {MaxWorkers: 4},
			kindEscalate: {MaxWorkers: 4}, kindExpire: {MaxWorkers: 4}, kindRelease: {MaxWorkers: 4}, kindExecute: {MaxWorkers: r.c.Executions},
			kindDeliver: {MaxWorkers: deliverWorkers}, kindReencrypt: {MaxWorkers: 1},
		},
	}
}

func (r *Runner) workers() *river.Workers {
	w := river.NewWorkers()
	river.AddWorker(w, work(r, r.notify))
	river.AddWorker(w, work(r, r.notifyAll))
	river.AddWorker(w, work(r, r.updateCard))
	river.AddWorker(w, work(r, r.updateCards))
	river.AddWorker(w, work(r, r.remind))
	river.AddWorker(w, work(r, r.escalate))
	river.AddWorker(w, work(r, r.expire))
	river.AddWorker(w, work(r, r.release))
	river.AddWorker(w, work(r, r.reencrypt))
	river.AddWorker(w, river.Worker[ExecuteArgs](&slowWorker[ExecuteArgs]{*work(r, r.execute)}))
	river.AddWorker(w, river.Worker[DeliverArgs](&slowWorker[DeliverArgs]{*work(r, r.deliver)}))
	return w
}

// Start begins to work, beat and sweep. ctx ending does not stop it; Stop does.
func (r *Runner) Start(ctx context.Context) error {
	if err := r.heartbeatWithin(ctx, firstBeat); err != nil {
		return fmt.Errorf("first heartbeat: %w", err)
	}
	endpoints, err := r.syncEndpoints(ctx, nil)
	if errors.Is(err, db.ErrUnavailable) { // somebody who hangs holds one: it is tried again
		r.log.WarnContext(ctx, "cannot see to callback endpoints yet", slog.Any("error", err))
		endpoints, err = nil, nil
	}
	if err != nil {
		return fmt.Errorf("write down the callback endpoints: %w", err)
	}
	background, stop := context.WithCancel(context.WithoutCancel(ctx))
	r.stop = stop
	r.running.Go(func() { r.beat(background) })
	r.running.Go(func() { r.alarmForever(background) })
	r.running.Go(func() { r.sweepForever(background) })
	r.running.Go(func() { r.reassessForever(background) })
	r.running.Go(func() { r.forgetForever(background) })
	r.running.Go(func() { r.recoverForever(background) })
	r.running.Go(func() { r.reencryptForever(background) })
	r.running.Go(func() { r.endpointsForever(background, endpoints) })
	r.running.Go(func() { r.watchLines(background) })
	if err := r.river.Start(context.WithoutCancel(ctx)); err != nil {
		stop()
		r.running.Wait()
		return fmt.Errorf("start River: %w", err)
	}
	r.directs.begin()
	r.c.Outbox.bell.heard.Store(true)
	return nil
}

// Stop takes no more jobs and direct calls, lets those under way finish, and retires the worker. When
// ctx ends first, what is in flight is cut off: a call without an answer is recorded as
// outcome_unknown, and claims left behind are found by the sweeper of another process.
// A runner that was never started stops at once.
func (r *Runner) Stop(ctx context.Context) error {
	if r.stop == nil {
		return nil
	}
	r.directs.refuse()
	r.c.Outbox.bell.heard.Store(false)
	err := r.river.Stop(ctx)
	if err != nil {
		cut, cancel := context.WithTimeout(context.WithoutCancel(ctx), 5*time.Second)
		defer cancel()
		err = errors.Join(err, r.river.StopAndCancel(cut))
	}
	err = errors.Join(err, r.directs.end(ctx))
	r.stop()
	r.running.Wait()
	last, cancel := context.WithTimeout(context.WithoutCancel(ctx), 2*time.Second)
	defer cancel()
	return errors.Join(err, r.c.Store.Retire(last, r.id))
}

// worker adapts a function to River.
type worker[A river.JobArgs] struct {
	river.WorkerDefaults[A]
	f   func(context.Context, A) error
	now func() time.Time // River's clock
}

func work[A river.JobArgs](r *Runner, f func(context.Context, A) error) *worker[A] {
	return &worker[A]{f: f, now: r.c.Store.Now}
}

// Work runs the function and translates the domain's answers: moved on is done, not
// due is later, anything else is tried again.
func (w *worker[A]) Work(ctx context.Context, job *river.Job[A]) error {
	err := w.f(ctx, job.Args)
	var refusal *approvals.Error
	if !errors.As(err, &refusal) {
		return err
	}
	if refusal.Code == approvals.CodeNotDue {
		// Both by the database's clock; a little more than nothing, so that it does not spin.
		return river.JobSnooze(max(refusal.DueAt.Sub(*job.AttemptedAt), 50*time.Millisecond))
	}
	return nil
}

// slowWorker is a worker with the longer timeout.
type slowWorker[A river.JobArgs] struct{ worker[A] }

// Timeout bounds the job.
func (w *slowWorker[A]) Timeout(*river.Job[A]) time.Duration { return executeTimeout }

// maxRetryWait is the longest wait between two attempts of a job that failed.
const maxRetryWait = 5 * time.Minute

// NextRetry spaces the attempts of a job that failed: seconds that double up to minutes,
// not River's quartic wait.
func (w *worker[A]) NextRetry(job *river.Job[A]) time.Time {
	return w.now().Add(min(time.Second<<min(job.Attempt, 10), maxRetryWait))
}

// advance is Store.Advance for a verb that needs nothing else.
func (r *Runner) advance(ctx context.Context, id string, verb db.Decide) (_ approvals.Ticket, err error) {
	defer senseless(&err)
	return r.c.Store.Advance(ctx, db.Ref{ID: id}, verb)
}

// senseless makes an error of a panic, deferred around what is done with one ticket of many: a verb may make no sense of rows that
// somebody has changed behind the service. Where no job is at work the panic would end the process, and the next one at its start.
func senseless(err *error) {
	if p := recover(); p != nil {
		*err = fmt.Errorf("what is stored of the ticket makes no sense: %v", p)
	}
}
