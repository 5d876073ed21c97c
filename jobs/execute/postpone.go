package execute

import (
	"context"
	"log/slog"
	"slices"
	"time"

	"countersign/approvals"
	"countersign/approvals/register"
	"countersign/db/execution"
	"countersign/internal/lru"
)

const (
	// A call that this process cannot make is offered to other processes for offerFor, every offerEvery. A call that needed
	// no approval fails after that, because its caller may be waiting.
	offerFor   = 3 * time.Second
	offerEvery = 300 * time.Millisecond
	// The shortest and longest snooze of a postponed call.
	minPostpone = 2 * time.Second
	maxPostpone = 30 * time.Second
	// maxPostponed bounds the postponed tickets that are remembered. A forgotten one starts again with a short snooze.
	maxPostponed = 10_000
)

// postponement is the error of a call that is left unclaimed, because this process cannot make it now.
type postponement struct {
	reason approvals.Delay
	cause  error
	limit  time.Duration // the longest snooze
	offer  bool          // another process may be able to make the call
}

func (p *postponement) Error() string { return p.reason.Why() + ": " + p.cause.Error() }

// postpone offers a call to other processes at first, and snoozes its job after offerFor. It logs only the first time.
//
// A call that waits for a configuration is offered again after each snooze, as long as the processes differ. Its snoozed
// job may never reach the process that can make it.
func (e *Executor) postpone(ctx context.Context, id string, p *postponement) result {
	now := e.Now()
	times, known := e.postponed.times.Get(id)
	if !known {
		times = postponedTimes{since: now, offered: now}
		e.Log.WarnContext(ctx, "an approved call is postponed", slog.String("ticket_id", id), slog.String("reason", p.reason.Why()), slog.Any("error", p.cause))
	} else if p.reason == approvals.DelayConfig && now.Sub(times.offered) >= offerFor+minPostpone && e.processesDiffer(ctx) {
		times.offered = now
	}
	e.postponed.times.Add(id, times)
	if err := e.store.NoteDelay(ctx, id, p.reason); err != nil {
		e.Log.WarnContext(ctx, "cannot record why a call waits", slog.String("ticket_id", id), slog.Any("error", err))
	}
	if p.offer && now.Sub(times.offered) < offerFor {
		return result{need: needOtherProcess, err: p}
	}
	return result{need: needSnooze, err: p, snooze: min(max(now.Sub(times.since), minPostpone), e.MaxPostpone, p.limit)} // so the pause doubles each time
}

// processesDiffer reports whether the running processes have different configurations or keys.
func (e *Executor) processesDiffer(ctx context.Context) bool {
	all, err := e.store.Processes(ctx)
	if err != nil {
		e.Log.WarnContext(ctx, "cannot check whether other processes have another configuration", slog.Any("error", err))
	}
	own := e.Policy().AccountsDigest()
	return execution.Differ(all) || slices.ContainsFunc(all, func(p execution.Process) bool { return register.OtherKeys(own, p.Accounts) })
}

// postponedTickets has the tickets that this process is postponing.
type postponedTickets struct {
	times lru.Cache[string, postponedTimes]
}

// postponedTimes says when this process first postponed a ticket, and when it last began to offer it to others.
type postponedTimes struct {
	since, offered time.Time
}

func (p postponedTickets) elapsed(id string, now time.Time) time.Duration {
	if times, ok := p.times.Get(id); ok {
		return now.Sub(times.since)
	}
	return 0
}
