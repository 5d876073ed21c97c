package jobs

import (
	"context"
	"errors"
	"time"

	"github.com/riverqueue/river"

	"countersign/approvals"
	"countersign/db/tickets"
)

// comparedWithin is how long the signer usually takes to compare a restarted database. No ticket expires until it has.
const comparedWithin = 2 * time.Second

// outdatedSnooze is how long a timer waits for a process with the newest configuration.
const outdatedSnooze = 2 * time.Second

// timerWorker runs the jobs of due timers: reminders, escalations, expiry and scheduled release.
type timerWorker struct {
	store advancer
	fire  func(ctx context.Context, id string, verb timerVerb) error
}

func (w timerWorker) remind(ctx context.Context, args RemindArgs) error {
	_, err := advance(ctx, w.store, args.TicketID, func(t approvals.Ticket, now time.Time) (approvals.Transition, error) {
		return t.Remind(args.Stage, args.Number, now)
	})
	return err
}

func (w timerWorker) escalate(ctx context.Context, args EscalateArgs) error {
	err := w.fire(ctx, args.TicketID, func(t approvals.Ticket, dir approvals.Directory, now time.Time) (approvals.Transition, error) {
		return t.Escalate(args.Stage, args.Tier, dir, now)
	})
	if errors.Is(err, errOutdated) {
		return river.JobSnooze(outdatedSnooze)
	}
	return err
}

func (w timerWorker) expire(ctx context.Context, args ExpireArgs) error {
	_, err := advance(ctx, w.store, args.TicketID, func(t approvals.Ticket, now time.Time) (approvals.Transition, error) {
		return t.Expire(now)
	})
	if errors.Is(err, tickets.ErrLogUnchecked) {
		return river.JobSnooze(comparedWithin)
	}
	return err
}

func (w timerWorker) release(ctx context.Context, args ReleaseArgs) error {
	_, err := advance(ctx, w.store, args.TicketID, func(t approvals.Ticket, now time.Time) (approvals.Transition, error) {
		return t.Release(now)
	})
	return err
}
