package jobs

import (
	"context"
	"errors"
	"log/slog"
	"time"

	"countersign/approvals"
	"countersign/db/pg"
	"countersign/policy"
)

// strandedPage is how many stranded tickets are listed at once.
const strandedPage = 500

// endStranded ends the waiting tickets whose upstream has changed, once in each pass. A process whose own configuration
// is outdated ends nothing.
func (r *Runner) endStranded(ctx context.Context, p *reassessPass) error {
	if p.swept {
		return nil
	}
	ctx, cancel := context.WithTimeout(ctx, sweepTimeout)
	defer cancel()
	if err := r.store.RecordUpstreams(ctx, p.config.Upstreams); err != nil {
		return err
	}
	for after := ""; ; {
		ids, err := r.listStranded(ctx, p.config, after)
		if err != nil {
			return err
		}
		if len(ids) == 0 {
			p.swept = true
			return nil
		}
		for _, after = range ids {
			if err := r.endStrandedTicket(ctx, p.config, after); err != nil {
				return err
			}
		}
	}
}

// listStranded returns the next page of stranded tickets, or none if a newer configuration is running. It checks that
// second, so that it also sees a configuration that was loaded while the page was read.
func (r *Runner) listStranded(ctx context.Context, config *policy.Config, after string) ([]string, error) {
	ids, err := r.store.Stranded(ctx, config.Upstreams, after, strandedPage)
	if err != nil || len(ids) == 0 {
		return nil, err
	}
	if outdated, err := r.outdated(ctx, config); err != nil || outdated {
		return nil, err
	}
	return ids, nil
}

// endStrandedTicket ends one ticket. Only an unavailable database is an error, so one bad ticket does not block the rest.
func (r *Runner) endStrandedTicket(ctx context.Context, config *policy.Config, id string) error {
	ended := false
	_, err := advance(ctx, r.store, id, func(t approvals.Ticket, now time.Time) (approvals.Transition, error) {
		if ended = r.cfg.Policy().Digest == config.Digest; !ended {
			return approvals.Transition{}, nil // the next pass checks it against the new configuration
		}
		return t.EndStranded(now)
	})
	switch {
	case errors.Is(err, pg.ErrUnavailable) || ctx.Err() != nil:
		return errors.Join(err, ctx.Err())
	case ignoreRefusal(err) != nil:
		r.log.ErrorContext(ctx, "cannot end a ticket whose upstream has changed", slog.String("ticket_id", id), slog.Any("error", err))
	case err == nil && ended:
		r.log.InfoContext(ctx, "ended a ticket because its upstream has changed", slog.String("ticket_id", id))
	}
	return nil
}
