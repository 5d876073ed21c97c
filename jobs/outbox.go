package jobs

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/jackc/pgx/v5"
	"github.com/riverqueue/river"
	"github.com/riverqueue/river/riverdriver/riverpgxv5"
	"github.com/riverqueue/river/rivertype"

	"countersign/approvals"
	"countersign/db/pg"
	"countersign/db/riversql"
	"countersign/jobs/riverx"
)

// remoteNotifyEvery limits NOTIFYs per queue in a process that wakes its own workers. Its jobs are cheapest
// there, because it has their tickets and signatures cached. Other processes take what it has no room for.
const remoteNotifyEvery = 250 * time.Millisecond

// Outbox turns effects into River jobs, in the transaction that caused them.
type Outbox struct {
	client     *river.Client[pgx.Tx] // it only inserts unique jobs
	local      riverx.LocalNotifier
	hasWorkers atomic.Bool // a started Runner listens to local
	announced  sync.Map    // when each queue was last announced with a NOTIFY
	// notifies reports whether Slack or mail is set up. New sets it; without a Runner, the Outbox assumes so.
	notifies atomic.Pointer[func() bool]
}

// NewOutbox returns an Outbox. It needs no connection of its own.
func NewOutbox() (*Outbox, error) {
	client, err := river.NewClient(riverpgxv5.New(nil), &river.Config{FetchCooldown: fetchCooldown})
	if err != nil {
		return nil, fmt.Errorf("create insert-only River client: %w", err)
	}
	return &Outbox{client: client}, nil
}

// Enqueue inserts the jobs for effects. All notifications share one job, and so do all card updates. A timer with a due
// time gets no job yet: it waits in its ticket's row until the timer scheduler finds it due.
func (o *Outbox) Enqueue(ctx context.Context, tx pgx.Tx, effects []approvals.Effect) error {
	params := make([]river.InsertManyParams, 0, len(effects))
	var events []NotifyArgs
	var updated []string
	for _, effect := range effects {
		switch e := effect.(type) {
		case approvals.Notify:
			events = append(events, NotifyArgs{TicketID: e.TicketID, Seq: e.Seq})
		case approvals.UpdateCard:
			updated = append(updated, e.TicketID)
		default:
			if !isScheduledTimer(e) {
				params = append(params, jobFor(e))
			}
		}
	}
	if notifies := o.notifies.Load(); notifies == nil || (*notifies)() {
		params = append(append(params, notifyJobs(events)...), cardUpdateJobs(updated)...)
	}
	if len(params) == 0 {
		return nil
	}
	if err := o.insert(ctx, tx, params); err != nil {
		return fmt.Errorf("insert %d jobs: %w", len(params), err)
	}
	return nil
}

var insertJobs = pg.NewBulk(riversql.InsertJobs, riversql.JobFields)

// queueingTx is what a transaction on tickets adds to [pgx.Tx].
type queueingTx interface {
	AddRow(statement *pg.Bulk, values ...any)
	AfterCommit(f func())
}

// insert inserts jobs, and wakes the workers of their queues. In a transaction on tickets, the jobs travel with the commit.
func (o *Outbox) insert(ctx context.Context, tx pgx.Tx, jobs []river.InsertManyParams) error {
	ticketTx, onTickets := tx.(queueingTx)
	wakesOwnWorkers := onTickets && o.hasWorkers.Load()
	period := fetchCooldown
	if wakesOwnWorkers {
		period = remoteNotifyEvery
	}
	var rows pg.Columns
	addRow := rows.Add
	if onTickets {
		addRow = func(values ...any) { ticketTx.AddRow(insertJobs, values...) }
	}
	for _, job := range jobs {
		opts := job.InsertOpts
		due := opts.ScheduledAt.IsZero()
		addRow(job.Args.Kind(), pg.MustJSON(job.Args), opts.Queue, cmp.Or(opts.Priority, river.PriorityDefault), opts.MaxAttempts,
			pg.Null(opts.ScheduledAt), due && o.mayAnnounce(opts.Queue, period))
		if due && wakesOwnWorkers {
			ticketTx.AfterCommit(func() { o.local.Notify(opts.Queue) })
		}
	}
	if onTickets {
		return nil
	}
	b := &pgx.Batch{}
	insertJobs.Queue(b, rows)
	return tx.SendBatch(ctx, b).Close()
}

// mayAnnounce returns true at most once in a period for each queue.
//
//nolint:forbidigo // an age, never stored
func (o *Outbox) mayAnnounce(queue string, period time.Duration) bool {
	last, announced := o.announced.LoadOrStore(queue, time.Now())
	return !announced || (time.Since(last.(time.Time)) >= period && o.announced.CompareAndSwap(queue, last, time.Now()))
}

// jobArgs are arguments that also name their queue.
type jobArgs interface {
	river.JobArgs
	river.JobArgsWithInsertOpts
}

// jobAt returns a job that is due at a time, or at once for the zero time.
func jobAt(args jobArgs, at time.Time) river.InsertManyParams {
	opts := args.InsertOpts()
	opts.ScheduledAt = at
	return river.InsertManyParams{Args: args, InsertOpts: &opts}
}

func notifyJobs(events []NotifyArgs) []river.InsertManyParams {
	switch len(events) {
	case 0:
		return nil
	case 1:
		return []river.InsertManyParams{jobAt(events[0], time.Time{})}
	}
	return []river.InsertManyParams{jobAt(NotifyAllArgs{Events: events}, time.Time{})}
}

func cardUpdateJobs(tickets []string) []river.InsertManyParams {
	slices.Sort(tickets)
	tickets = slices.Compact(tickets)
	switch len(tickets) {
	case 0:
		return nil
	case 1:
		return []river.InsertManyParams{jobAt(UpdateCardArgs{TicketID: tickets[0]}, time.Time{})}
	}
	return []river.InsertManyParams{jobAt(UpdateCardsArgs{TicketIDs: tickets}, time.Time{})}
}

// isScheduledTimer reports whether an effect is a timer with a due time.
func isScheduledTimer(effect approvals.Effect) bool {
	switch e := effect.(type) {
	case approvals.RemindAt:
		return !e.At.IsZero()
	case approvals.EscalateAt:
		return !e.At.IsZero()
	case approvals.ExpireAt:
		return !e.At.IsZero()
	case approvals.ReleaseAt:
		return !e.At.IsZero()
	case approvals.FetchPreview:
		return !e.At.IsZero()
	case approvals.Notify, approvals.UpdateCard, approvals.Execute, approvals.Deliver:
	}
	return false
}

// enqueueUnique inserts a job that is due at once for each effect, unless the same job is waiting or running. A
// finished job does not count: if it had done its work, the effect would no longer be due.
func (o *Outbox) enqueueUnique(ctx context.Context, tx pgx.Tx, timers []approvals.Effect) error {
	params := make([]river.InsertManyParams, 0, len(timers))
	for _, e := range timers {
		p := jobFor(e)
		// With any time, even a past one, the job would wait for River's scheduler.
		p.InsertOpts.ScheduledAt = time.Time{}
		p.InsertOpts.UniqueOpts = river.UniqueOpts{ByArgs: true, ByState: unfinished}
		params = append(params, p)
	}
	if _, err := o.client.InsertManyTx(ctx, tx, params); err != nil {
		return fmt.Errorf("insert %d timers: %w", len(params), err)
	}
	return nil
}

// unfinished lists the states of a job that has not finished.
var unfinished = []rivertype.JobState{
	rivertype.JobStateAvailable, rivertype.JobStatePending, rivertype.JobStateRetryable,
	rivertype.JobStateRunning, rivertype.JobStateScheduled,
}

func jobFor(effect approvals.Effect) river.InsertManyParams {
	switch e := effect.(type) {
	case approvals.Notify:
		return jobAt(NotifyArgs{TicketID: e.TicketID, Seq: e.Seq}, time.Time{})
	case approvals.UpdateCard:
		return jobAt(UpdateCardArgs{TicketID: e.TicketID}, time.Time{})
	case approvals.RemindAt:
		return jobAt(RemindArgs{TicketID: e.TicketID, Stage: e.Stage, Number: e.Number}, e.At)
	case approvals.EscalateAt:
		return jobAt(EscalateArgs{TicketID: e.TicketID, Stage: e.Stage, Tier: e.Tier}, e.At)
	case approvals.ExpireAt:
		return jobAt(ExpireArgs{TicketID: e.TicketID}, e.At)
	case approvals.ReleaseAt:
		return jobAt(ReleaseArgs{TicketID: e.TicketID}, e.At)
	case approvals.FetchPreview:
		return jobAt(previewArgs{TicketID: e.TicketID}, e.At)
	case approvals.Execute:
		job := jobAt(ExecuteArgs{TicketID: e.TicketID}, e.At)
		if e.Behind {
			job.InsertOpts.Priority = river.PriorityDefault + 1
		}
		return job
	case approvals.Deliver:
		return jobAt(DeliverArgs{TicketID: e.TicketID, Seq: e.Seq}, e.At)
	}
	panic(fmt.Sprintf("jobs: an effect without a job: %T", effect)) // unreachable; a linter and a test check that
}

// enqueue inserts jobs in a transaction of their own.
func (r *Runner) enqueue(ctx context.Context, effects ...approvals.Effect) error {
	return pgx.BeginFunc(ctx, r.cfg.Pool, func(tx pgx.Tx) error { return r.cfg.Outbox.Enqueue(ctx, tx, effects) })
}
