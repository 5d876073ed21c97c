package jobs

import (
	"context"
	"errors"
	"log/slog"
	"time"

	"countersign/db"
)

// silences holds, by worker, its latest heartbeat and since when there has been no other, by the clock of this process. That of the
// database cannot tell the dead from the living: it may jump between any two statements, and then every heartbeat looks old. Only the
// sweeper uses it.
type silences map[string]silence

type silence struct {
	last  db.Beat
	since time.Time
}

// after returns what is known once beats were read, just before now. A new heartbeat is believed to be as old as the database says, so that
// nobody waits longer for having looked late; but no older than the living let theirs become.
func (s silences) after(beats []db.Beat, now time.Time, lease time.Duration) silences {
	next := make(silences, len(beats))
	for _, b := range beats {
		known, ok := s[b.Worker]
		if !ok || !known.last.At.Equal(b.At) {
			known = silence{last: b, since: now.Add(-min(max(b.Age, 0), lease/beatsALease))}
		}
		next[b.Worker] = known
	}
	return next
}

// dismissSilent dismisses the workers that have been silent for a lease in which this process was heard.
func (r *Runner) dismissSilent(ctx context.Context) error {
	beats, err := r.c.Store.Heartbeats(ctx)
	if err != nil {
		return err
	}
	now := r.c.Now()
	r.silences = r.silences.after(beats, now, r.c.Lease)
	if !r.pulse.steady(now, r.c.Lease) {
		return nil
	}
	var errs []error
	for _, s := range r.silences {
		if now.Sub(s.since) > r.c.Lease {
			errs = append(errs, r.dismiss(ctx, s.last))
		}
	}
	return errors.Join(errs...)
}

func (r *Runner) dismiss(ctx context.Context, last db.Beat) error {
	dismissed, err := r.c.Store.Dismiss(ctx, last)
	if dismissed {
		r.log.WarnContext(ctx, "dismissed a worker that has fallen silent", slog.String("worker", last.Worker), slog.Time("heartbeat_at", last.At))
	}
	return err
}
