package jobs

import (
	"context"
	"errors"
	"log/slog"
	"time"

	"countersign/approvals"
	"countersign/db/pg"
)

// restoreKnownAfter is how long after a restore stop every process knows of it, and so draws cards with the warning.
const restoreKnownAfter = 2 * time.Second

// drawnWithin is how long after a change of a ticket its card may be drawn.
const drawnWithin = 10 * time.Minute

// restoreWatch visits the unfinished tickets from before a restore stop. It redraws their cards, which may show a later
// state or lack the warning. When the stop has ended, it ends the approved ones. The claim checks each call itself, but a
// scheduled call or an unstarted run would read approved until then.
type restoreWatch struct {
	r *Runner
	// redrawn and ended are the restore stops for which each step is complete.
	redrawn, ended time.Time
	// unsureSince is when cards began to be drawn for a database that was not compared yet, or zero.
	unsureSince time.Time
}

func (w *restoreWatch) run(ctx context.Context) error {
	store := w.r.store
	shown := store.SetBack()
	setBack, stopped, err := store.LastRestoreStop(ctx)
	if shown.After(setBack) && w.unsureSince.IsZero() {
		w.unsureSince = shown
	}
	if err != nil || shown.After(setBack) {
		return err
	}
	if !w.unsureSince.IsZero() { // cards that were drawn meanwhile have a warning that may be needless
		if err := w.eachPage(ctx, store.Now(), w.unsureSince.Add(-drawnWithin), func(ids []string) error { return w.r.redraw(ctx, ids) }); err != nil {
			return err
		}
		w.unsureSince = time.Time{}
	}
	if !setBack.Equal(w.redrawn) && store.Now().Sub(setBack) >= restoreKnownAfter {
		if err := w.eachPage(ctx, setBack, time.Time{}, func(ids []string) error { return w.r.redraw(ctx, ids) }); err != nil {
			return err
		}
		w.redrawn = setBack
	}
	if setBack.Equal(w.ended) || stopped {
		return nil
	}
	err = w.eachPage(ctx, setBack, time.Time{}, func(ids []string) error {
		for _, id := range ids {
			if err := w.r.endRestored(ctx, id, setBack); err != nil {
				return err
			}
		}
		return nil
	})
	if err == nil {
		w.ended = setBack
	}
	return err
}

// eachPage passes the ids of the unfinished tickets that were created before one time, and changed since another, to visit.
func (w *restoreWatch) eachPage(ctx context.Context, before, changedSince time.Time, visit func(ids []string) error) error {
	for after := ""; ; {
		ids, err := w.r.store.UnfinishedBefore(ctx, before, changedSince, after, sweepBatch)
		if err != nil || len(ids) == 0 {
			return err
		}
		if err := visit(ids); err != nil {
			return err
		}
		after = ids[len(ids)-1]
	}
}

// redraw renders the cards of tickets again, although the tickets have not changed.
func (r *Runner) redraw(ctx context.Context, ids []string) error {
	if err := r.store.RefreshCards(ctx, ids); err != nil {
		return err
	}
	updates := make([]approvals.Effect, 0, len(ids)) // for batches and Home tabs
	for _, id := range ids {
		updates = append(updates, approvals.UpdateCard{TicketID: id})
	}
	return r.enqueue(ctx, updates...)
}

// endRestored ends a ticket if it was approved before a restore. Only an unavailable database is an error, so one bad
// ticket does not block the rest.
func (r *Runner) endRestored(ctx context.Context, id string, setBack time.Time) error {
	_, err := advance(ctx, r.store, id, func(t approvals.Ticket, now time.Time) (approvals.Transition, error) {
		return t.Doubt(setBack, now)
	})
	if errors.Is(err, pg.ErrUnavailable) || ctx.Err() != nil {
		return errors.Join(err, ctx.Err())
	}
	if ignoreRefusal(err) != nil {
		r.log.ErrorContext(ctx, "cannot end a ticket from before a restore", slog.String("ticket_id", id), slog.Any("error", err))
	}
	return nil
}
