package jobs

import (
	"context"

	"countersign/db/execution"
)

// pollQueues wakes the queues whose jobs came without a notification, or have become due.
func (r *Runner) pollQueues(ctx context.Context) error {
	work, err := r.store.PendingWork(ctx, 0)
	if err != nil {
		work.Queues = kinds // each kind has its own queue
	}
	r.cfg.Outbox.local.Notify(work.Queues...)
	return err
}

// sweepNeeded reports whether a sweep may find anything. It also notes the heartbeats, because a worker's silence counts
// from when this process first saw its last one.
func (r *Runner) sweepNeeded(work execution.PendingWork) bool {
	beats := make([]execution.Beat, len(work.Heartbeats))
	for i, h := range work.Heartbeats {
		beats[i] = execution.Beat{Worker: h.Worker, At: h.At, Age: h.Age + work.Age()}
	}
	now := r.cfg.Now()
	r.peers = r.peers.after(beats, now, r.cfg.Lease)
	for _, peer := range r.peers {
		if now.Sub(peer.since) > r.cfg.Lease {
			return true
		}
	}
	return work.InProgress || work.TimerDue()
}
