package jobs

import (
	"context"
	"fmt"
	"slices"
	"sync/atomic"
	"time"

	"github.com/jackc/pgx/v5"
	"github.com/riverqueue/river"
	"github.com/riverqueue/river/riverdriver/riverpgxv5"
	"github.com/riverqueue/river/rivertype"

	"countersign/approvals"
	"countersign/db/tickets"
	"countersign/jobs/riverx"
)

// remoteNotifyEvery limits NOTIFYs per queue in a process that wakes its own workers. Its jobs are cheapest
// there, because it has their tickets and signatures cached. Other processes take what it has no room for.
const remoteNotifyEvery = 250 * time.Millisecond

// Outbox turns effects into River jobs, in the transaction that caused them.
type Outbox struct {
	// Both clients only insert jobs. quietClient announces them at most every remoteNotifyEvery.
	client, quietClient *river.Client[pgx.Tx]
	local               riverx.LocalNotifier
	hasWorkers          atomic.Bool // a started Runner listens to local
	// notifies reports whether Slack or mail is set up. New sets it; without a Runner, the Outbox assumes so.
	notifies atomic.Pointer[func() bool]
}

// NewOutbox returns an Outbox. It needs no connection of its own.
func NewOutbox() (*Outbox, error) {
	client, err := newInsertClient(fetchCooldown)
	if err != nil {
		return nil, err
	}
	quietClient, err := newInsertClient(remoteNotifyEvery)
	if err != nil {
		return nil, err
	}
	return &Outbox{client: client, quietClient: quietClient}, nil
}

// newInsertClient returns a client that sends at most one NOTIFY for each queue in a period.
func newInsertClient(period time.Duration) (*river.Client[pgx.Tx], error) {
	client, err := river.NewClient(riverpgxv5.New(nil), &river.Config{
		FetchCooldown: period,
	})
	if err != nil {
		return nil, fmt.Errorf("create insert-only River client: %w", err)
	}
	return client, nil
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

// insert inserts jobs, and wakes the workers of their queues.
func (o *Outbox) insert(ctx context.Context, tx pgx.Tx, params []river.InsertManyParams) (err error) {
	var inserted []*rivertype.JobInsertResult
	wakeOwnWorkers := func() {
		for _, row := range inserted {
			if row.Job.State == rivertype.JobStateAvailable {
				o.local.Notify(row.Job.Queue)
			}
		}
	}
	client := o.client
	if o.hasWorkers.Load() && tickets.AfterCommit(ctx, wakeOwnWorkers) {
		client = o.quietClient
	}
	inserted, err = client.InsertManyTx(ctx, tx, params)
	return err
}

func notifyJobs(events []NotifyArgs) []river.InsertManyParams {
	switch len(events) {
	case 0:
		return nil
	case 1:
		return []river.InsertManyParams{{Args: events[0]}}
	}
	return []river.InsertManyParams{{Args: NotifyAllArgs{Events: events}}}
}

func cardUpdateJobs(tickets []string) []river.InsertManyParams {
	slices.Sort(tickets)
	tickets = slices.Compact(tickets)
	switch len(tickets) {
	case 0:
		return nil
	case 1:
		return []river.InsertManyParams{{Args: UpdateCardArgs{TicketID: tickets[0]}}}
	}
	return []river.InsertManyParams{{Args: UpdateCardsArgs{TicketIDs: tickets}}}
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
		return river.InsertManyParams{Args: NotifyArgs{TicketID: e.TicketID, Seq: e.Seq}}
	case approvals.UpdateCard:
		return river.InsertManyParams{Args: UpdateCardArgs{TicketID: e.TicketID}}
	case approvals.RemindAt:
		args := RemindArgs{TicketID: e.TicketID, Stage: e.Stage, Number: e.Number}
		return river.InsertManyParams{Args: args, InsertOpts: scheduledAt(args.InsertOpts(), e.At)}
	case approvals.EscalateAt:
		args := EscalateArgs{TicketID: e.TicketID, Stage: e.Stage, Tier: e.Tier}
		return river.InsertManyParams{Args: args, InsertOpts: scheduledAt(args.InsertOpts(), e.At)}
	case approvals.ExpireAt:
		args := ExpireArgs{TicketID: e.TicketID}
		return river.InsertManyParams{Args: args, InsertOpts: scheduledAt(args.InsertOpts(), e.At)}
	case approvals.ReleaseAt:
		args := ReleaseArgs{TicketID: e.TicketID}
		return river.InsertManyParams{Args: args, InsertOpts: scheduledAt(args.InsertOpts(), e.At)}
	case approvals.FetchPreview:
		args := previewArgs{TicketID: e.TicketID}
		return river.InsertManyParams{Args: args, InsertOpts: scheduledAt(args.InsertOpts(), e.At)}
	case approvals.Execute:
		args := ExecuteArgs{TicketID: e.TicketID}
		opts := scheduledAt(args.InsertOpts(), e.At)
		if e.Behind {
			opts.Priority = river.PriorityDefault + 1
		}
		return river.InsertManyParams{Args: args, InsertOpts: opts}
	case approvals.Deliver:
		args := DeliverArgs{TicketID: e.TicketID, Seq: e.Seq}
		return river.InsertManyParams{Args: args, InsertOpts: scheduledAt(args.InsertOpts(), e.At)}
	}
	panic(fmt.Sprintf("jobs: an effect without a job: %T", effect)) // unreachable; a linter and a test check that
}

// enqueue inserts jobs in a transaction of their own.
func (r *Runner) enqueue(ctx context.Context, effects ...approvals.Effect) error {
	return pgx.BeginFunc(ctx, r.cfg.Pool, func(tx pgx.Tx) error { return r.cfg.Outbox.Enqueue(ctx, tx, effects) })
}
