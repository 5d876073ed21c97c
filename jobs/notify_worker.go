package jobs

import (
	"context"
	"errors"
	"slices"
	"sync/atomic"
	"time"

	"countersign/approvals"
	"countersign/db/pg"
	"countersign/internal/concurrency/batch"
)

const (
	// The notify and update_card queues fetch rarely and take many jobs at once, so that the jobs share a few statements.
	// Card updates wait longer, because a ticket often has several within moments.
	notifyCooldown, notifyWorkers = 50 * time.Millisecond, 128
	updateCooldown, updateWorkers = 200 * time.Millisecond, 512
	// batchLinger is how long the first job of a fetch waits for the others.
	batchLinger = time.Millisecond
	// updatesAtOnce is the most tickets in one call of Notifier.Changed.
	updatesAtOnce = 1024
	// After a batch of either kind, the next waits pauseFactor times as long as it took, up to maxPause.
	// That bounds their share of the CPU. Slack accepts only about one message per second and channel anyway.
	pauseFactor = 4
	maxPause    = 500 * time.Millisecond
)

// Notifier tells people about tickets. Both methods only store the messages to send, and are idempotent.
// After an error the job is retried.
type Notifier interface {
	// Notify announces events.
	Notify(ctx context.Context, events ...approvals.Notify) error
	// Changed updates the cards of tickets.
	Changed(ctx context.Context, ticketIDs ...string) error
}

// notifyWorker runs the notification and card update jobs. Concurrent jobs share one call of the Notifier.
type notifyWorker struct {
	notifier Notifier // nil: the jobs do nothing
	events   *batch.Batcher[[]approvals.Notify]
	cards    *batch.Batcher[[]string]
}

func newNotifyWorker(n Notifier) *notifyWorker {
	return &notifyWorker{
		notifier: n,
		events:   newJobBatcher(func(ctx context.Context, events []approvals.Notify) error { return n.Notify(ctx, events...) }),
		cards: newJobBatcher(func(ctx context.Context, ids []string) (err error) {
			for chunk := range slices.Chunk(ids, updatesAtOnce) {
				err = errors.Join(err, n.Changed(ctx, chunk...))
			}
			return err
		}),
	}
}

// newJobBatcher returns a batcher that passes the items of concurrent jobs to one call of run.
// After each batch it pauses for pauseFactor times as long as the batch took.
//
//nolint:forbidigo // a scheduling delay, independent of the injected clock
func newJobBatcher[T any](run func(context.Context, []T) error) *batch.Batcher[[]T] {
	var pauseEnd atomic.Pointer[time.Time]
	pauseEnd.Store(&time.Time{})
	return batch.New(batch.Config[[]T]{
		Timeout: jobTimeout,
		Fatal:   func(err error) bool { return errors.Is(err, pg.ErrUnavailable) },
		Delay:   func(l batch.Load) time.Duration { return max(batchLinger-l.Waited, time.Until(*pauseEnd.Load())) },
		Run: func(ctx context.Context, jobs [][]T) error {
			began := time.Now()
			err := run(ctx, slices.Concat(jobs...))
			end := time.Now().Add(min(pauseFactor*time.Since(began), maxPause))
			pauseEnd.Store(&end)
			return err
		},
	})
}

func (w *notifyWorker) notify(ctx context.Context, args NotifyArgs) error {
	return w.notifyAll(ctx, NotifyAllArgs{Events: []NotifyArgs{args}})
}

func (w *notifyWorker) notifyAll(ctx context.Context, args NotifyAllArgs) error {
	if w.notifier == nil {
		return nil
	}
	events := make([]approvals.Notify, 0, len(args.Events))
	for _, e := range args.Events {
		events = append(events, approvals.Notify{TicketID: e.TicketID, Seq: e.Seq})
	}
	return w.events.Do(ctx, "", events)
}

func (w *notifyWorker) updateCard(ctx context.Context, args UpdateCardArgs) error {
	return w.updateCards(ctx, UpdateCardsArgs{TicketIDs: []string{args.TicketID}})
}

func (w *notifyWorker) updateCards(ctx context.Context, args UpdateCardsArgs) error {
	if w.notifier == nil {
		return nil
	}
	return w.cards.Do(ctx, "", args.TicketIDs)
}
