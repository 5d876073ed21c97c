package jobs

import (
	"context"
	"errors"
	"log/slog"
	"time"

	"countersign/db/execution"
)

// peerHeartbeats holds each worker's latest heartbeat, and since when it has been the latest by this process's clock.
// The database's clock cannot be used for that: if it jumps, every heartbeat looks old. Only the sweep uses this type.
type peerHeartbeats map[string]peerHeartbeat

type peerHeartbeat struct {
	last  execution.Beat
	since time.Time
}

// after returns the state after reading beats. A new heartbeat gets the age that the database reports, so a late read
// does not delay a takeover. That age is capped at one heartbeat interval.
func (s peerHeartbeats) after(beats []execution.Beat, now time.Time, lease time.Duration) peerHeartbeats {
	next := make(peerHeartbeats, len(beats))
	for _, b := range beats {
		known, ok := s[b.Worker]
		if !ok || !known.last.At.Equal(b.At) {
			known = peerHeartbeat{last: b, since: now.Add(-min(max(b.Age, 0), lease/heartbeatsPerLease))}
		}
		next[b.Worker] = known
	}
	return next
}

// dismissSilent removes the workers that sent no heartbeat for a lease, if this process sent its own throughout.
func (r *Runner) dismissSilent(ctx context.Context) error {
	beats, err := r.store.Heartbeats(ctx)
	if err != nil {
		return err
	}
	now := r.cfg.Now()
	r.peers = r.peers.after(beats, now, r.cfg.Lease)
	if !r.ownHeartbeat.steady(now, r.cfg.Lease) {
		return nil
	}
	var errs []error
	for _, s := range r.peers {
		if now.Sub(s.since) > r.cfg.Lease {
			errs = append(errs, r.dismiss(ctx, s.last))
		}
	}
	return errors.Join(errs...)
}

func (r *Runner) dismiss(ctx context.Context, last execution.Beat) error {
	dismissed, err := r.store.Dismiss(ctx, last)
	if dismissed {
		r.log.WarnContext(ctx, "removed a worker that stopped sending heartbeats", slog.String("worker", last.Worker), slog.Time("heartbeat_at", last.At))
	}
	return err
}
