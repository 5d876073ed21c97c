package jobs

import (
	"context"
	"log/slog"
	"maps"
	"slices"
	"time"

	"countersign/internal/incident"
)

// incidentsEvery is how often a worker compares the list of incidents with those that were announced.
const incidentsEvery = 5 * time.Second

// announceIncidents logs the beginning and the end of each incident. The store queues the Slack messages.
func (r *Runner) announceIncidents(ctx context.Context) error {
	began, ended, err := r.store.TrackIncidents(ctx, r.cfg.Policy().Slack.AlertChannel)
	attrs := func(i incident.Incident, what string) []slog.Attr {
		return []slog.Attr{slog.String("kind", string(i.Kind)), slog.String("what", what), slog.Time("since", i.Since)}
	}
	for _, i := range began {
		all := append(attrs(i, i.Words().What), slog.String("do", incident.Remedy(i)))
		if i.Grown {
			r.log.LogAttrs(ctx, slog.LevelWarn, "an incident grew", all...)
		} else {
			r.log.LogAttrs(ctx, slog.LevelWarn, "an incident began", all...)
		}
	}
	for _, i := range ended {
		r.log.LogAttrs(ctx, slog.LevelWarn, "an incident ended", attrs(i, i.Words().Ended)...)
	}
	return err
}

// rejectionAnnouncer returns a task that redraws an upstream's open cards when it begins or ceases to reject its credential.
// Every worker does that, because each draws cards from its own cached status.
func (r *Runner) rejectionAnnouncer() func(context.Context) error {
	var shown map[string]time.Time
	return func(ctx context.Context) error {
		rejecting := r.store.RejectedSince()
		if maps.EqualFunc(rejecting, shown, time.Time.Equal) {
			return nil
		}
		upstreams := slices.AppendSeq(slices.Collect(maps.Keys(shown)), maps.Keys(rejecting))
		ids, err := r.store.OpenAt(ctx, upstreams, maxHaltedCards)
		if err == nil && len(ids) > 0 {
			err = r.redraw(ctx, ids)
		}
		if err == nil {
			shown = rejecting
		}
		return err
	}
}
