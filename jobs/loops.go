package jobs

import (
	"context"
	"errors"
	"log/slog"
	"time"

	"countersign/db/callbacks"
	"countersign/db/durable"
	"countersign/db/execution"
	"countersign/db/retention"
)

const (
	cleanupEvery   = 10 * time.Minute
	cleanupTimeout = 5 * time.Minute
	replayKept     = 26 * time.Hour // Slack may resend an event for up to 25 hours
	// maxSkipped is how long a loop is skipped at most. Work that Store.PendingWork overlooks is then only late.
	maxSkipped = time.Minute
)

// loop is a task that runs in the background until the Runner stops.
type loop struct {
	name    string
	every   time.Duration   // zero: only on wake
	wake    <-chan struct{} // triggers an extra run; may be nil
	atStart bool            // run once before the first wait
	timeout time.Duration   // bounds one run
	// needed reports whether a run may find work. If it is nil, or the pending work cannot be read, each run takes place.
	needed func(execution.PendingWork) bool
	run    func(context.Context) error
}

// loops lists the Runner's background tasks. endpoints are the callback endpoints that Start has stored.
func (r *Runner) loops(endpoints []callbacks.EndpointSpec) []loop {
	scheduleTimers, sweeps := r.timerScheduler(), &sweepLock{last: r.cfg.Now()}
	reassessment := &reassessPass{done: true}
	sweepNeeded := func(work execution.PendingWork) bool {
		needed := r.sweepNeeded(work)
		if !needed {
			sweeps.last = r.cfg.Now() // no process has kept this one from sweeping
		}
		return needed
	}
	hasGrants := func(work execution.PendingWork) bool { return work.Grants }
	hasRedeliveries := func(work execution.PendingWork) bool { return work.Redeliveries }
	return []loop{
		{name: "heartbeat", every: r.cfg.Lease / heartbeatsPerLease, timeout: max(r.cfg.Lease/2, time.Second), run: r.heartbeat},
		{name: "poll", every: r.cfg.PollEvery, timeout: timerTimeout, run: r.pollQueues},
		{name: "timers", every: r.cfg.AlarmEvery, timeout: timerTimeout, needed: execution.PendingWork.TimerDue, run: scheduleTimers},
		{name: "sweep", every: r.cfg.SweepEvery, timeout: sweepTimeout, needed: sweepNeeded, run: func(ctx context.Context) error {
			ctx = durable.Unconfirmed(ctx) // each repair checks its row again
			return errors.Join(r.sweepExclusively(ctx, sweeps), r.releaseOwnClaims(ctx), r.requeueStrayJobs(ctx))
		}},
		{name: "call_queues", wake: r.executor.QueuesDue(), timeout: sweepTimeout, run: r.executor.SweepQueues},
		{name: "reassess", every: r.cfg.SweepEvery, wake: r.policyChanged, atStart: true, timeout: 2 * sweepTimeout, run: func(ctx context.Context) error {
			work, err := r.store.PendingWork(ctx, r.cfg.SweepEvery)
			if err != nil {
				return err
			}
			reassessment.restartIfDue(r.cfg.Policy(), work.Configs, r.store.Now())
			return errors.Join(r.endStranded(ctx, reassessment), r.reassessExclusively(ctx, reassessment))
		}},
		{name: "grants", every: r.cfg.SweepEvery, atStart: true, timeout: sweepTimeout, needed: hasGrants, run: (&grantWatch{r: r}).run},
		{name: "restore", every: r.cfg.SweepEvery, timeout: sweepTimeout, run: (&restoreWatch{r: r}).run},
		{name: "holds", every: r.cfg.SweepEvery, timeout: sweepTimeout, run: r.holdAnnouncer()},
		{name: "rejections", every: r.cfg.SweepEvery, timeout: sweepTimeout, run: r.rejectionAnnouncer()},
		{name: "incidents", every: incidentsEvery, timeout: sweepTimeout, run: r.announceIncidents},
		{name: "run_calls", every: r.cfg.SweepEvery, timeout: sweepTimeout, needed: hasGrants, run: r.announceRunCalls},
		{name: "endpoints", every: verifyEvery, atStart: true, timeout: verifyTimeout, run: func(ctx context.Context) error {
			return r.maintainEndpoints(ctx, &endpoints)
		}},
		{name: "redeliver", every: r.cfg.SweepEvery, timeout: sweepTimeout, needed: hasRedeliveries, run: r.redeliver},
		{name: "reencrypt", every: r.cfg.KeysEvery, timeout: keyCheckTimeout, run: r.scheduleReencryption},
		// At start too, because the service may have been down for longer than its partitions last.
		{name: "partitions", every: cleanupEvery, atStart: true, timeout: cleanupTimeout, run: r.store.PrepareMonths},
		{name: "cleanup", every: cleanupEvery, timeout: cleanupTimeout, run: func(ctx context.Context) error {
			return errors.Join(r.store.Forget(ctx, replayKept, retention.KeysKept), r.store.ForgetWaiting(ctx))
		}},
	}
}

// repeat runs a task until ctx ends. It logs failures and carries on.
func (r *Runner) repeat(ctx context.Context, l loop) {
	var tick <-chan time.Time
	if l.every > 0 {
		ticker := time.NewTicker(l.every)
		defer ticker.Stop()
		tick = ticker.C
	}
	if l.atStart {
		l.once(ctx, r.log)
	}
	var skipped time.Duration
	for {
		select {
		case <-ctx.Done():
			return
		case <-tick:
		case <-l.wake:
		}
		if skipped < maxSkipped && !r.hasWork(ctx, l) {
			skipped += l.every
			continue
		}
		skipped = 0
		l.once(ctx, r.log)
	}
}

// hasWork reports whether a run of l may find work.
func (r *Runner) hasWork(ctx context.Context, l loop) bool {
	if l.needed == nil {
		return true
	}
	work, err := r.store.PendingWork(ctx, 3*l.every) // a frequent loop would otherwise cause queries of its own
	return err != nil || l.needed(work)
}

func (l loop) once(ctx context.Context, log *slog.Logger) {
	bounded, cancel := context.WithTimeout(ctx, l.timeout)
	defer cancel()
	if err := l.run(bounded); err != nil && ctx.Err() == nil {
		log.WarnContext(ctx, "a background task failed and will run again", slog.String("task", l.name), slog.Any("error", err))
	}
}

// signal wakes the loop that receives from ch, a channel with a buffer of one. It does not block.
func signal(ch chan<- struct{}) {
	select {
	case ch <- struct{}{}:
	default:
	}
}
