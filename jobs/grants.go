package jobs

import (
	"context"
	"errors"
	"log/slog"
	"slices"
	"time"

	"countersign/approvals"
	"countersign/db/tickets"
	"countersign/policy"
)

// grantWatch records the end of standing approvals and runs that have expired or become invalid. Submits and send intents check
// a grant themselves. The record makes the end permanent, tells the approvers, and reopens scheduled uses.
type grantWatch struct {
	r *Runner
	// valid maps each grant to the configuration under which it was last found valid.
	valid map[string]*policy.Config
	// setBack is when the last restore stop began, or zero.
	setBack time.Time
}

func (w *grantWatch) run(ctx context.Context) error {
	config := w.r.cfg.Policy()
	owners, err := w.r.store.Grants(ctx, "")
	if err != nil {
		return err
	}
	if w.setBack, _, err = w.r.store.LastRestoreStop(ctx); err != nil {
		return err
	}
	valid, now := make(map[string]*policy.Config, len(owners)), w.r.store.Now()
	for _, t := range owners {
		if w.valid[t.ID] != config || !t.ShreddedAt.IsZero() || w.restoredSince(t) || !now.Before(t.Grant.ExpiresAt) || t.RunEnd(now) != "" {
			if failed := w.endIfOver(ctx, t.ID); failed != nil {
				err = errors.Join(err, failed)
				continue
			}
		}
		valid[t.ID] = config
	}
	w.valid = valid
	return err
}

func (w *grantWatch) endIfOver(ctx context.Context, id string) error {
	store := w.r.store
	t, err := store.Ticket(ctx, tickets.Ref{ID: id})
	if err != nil {
		return err
	}
	over := func() (*approvals.GrantEnd, approvals.Directory) {
		config := w.r.cfg.Policy()
		return config.GrantOver(t, store.Now()), config.Directory()
	}
	end, dir := over()
	if w.restoredSince(t) {
		if err := w.endRestoredUses(ctx, id); err != nil {
			return err
		}
		return w.end(ctx, id, approvals.GrantEnd{State: approvals.GrantInvalid, Reason: "the database was restored to an earlier state"}, dir)
	}
	if end != nil && end.State == approvals.GrantInvalid && w.r.cfg.Fresh != nil {
		// A Slack user group is empty until it has been fetched, which must not end a grant.
		if err := w.r.cfg.Fresh(ctx, t); err != nil {
			return err
		}
		end, dir = over()
	}
	if end == nil {
		return nil
	}
	if end.State == approvals.GrantInvalid {
		if err := store.RefreshRegister(ctx); err != nil {
			return err
		}
		if dir.Register.Stored() != store.Register().Load() || !dir.Register.Current() {
			return nil // the grant is checked again when this process agrees with the register
		}
		newer, err := store.NewerConfigs(ctx, w.r.cfg.Policy().Digest)
		if err != nil || slices.Contains(newer, t.Plan.PolicyDigest) { // this process's configuration is out of date
			return err
		}
	}
	return w.end(ctx, id, *end, dir)
}

// restoredSince reports whether the database was restored after a grant was approved. Uses of the grant, or its
// revocation, may then have been lost.
func (w *grantWatch) restoredSince(t approvals.Ticket) bool {
	return !w.setBack.IsZero() && !slices.ContainsFunc(t.Grant.Approvals, func(d approvals.Decision) bool { return !d.At.Before(w.setBack) })
}

// endRestoredUses ends the uses of a grant that may have been sent after the backup. The end of the grant would record
// them as unsent.
func (w *grantWatch) endRestoredUses(ctx context.Context, id string) error {
	uses, err := w.r.store.GrantUses(ctx, id)
	for _, use := range uses {
		if use.AwaitsSend() && use.CreatedAt.Before(w.setBack) {
			err = errors.Join(err, w.r.endRestored(ctx, use.ID, w.setBack))
		}
	}
	return err
}

func (w *grantWatch) end(ctx context.Context, id string, end approvals.GrantEnd, dir approvals.Directory) error {
	if _, err := w.r.store.EndGrant(ctx, tickets.Ref{ID: id}, approvals.Actor{Kind: approvals.ActorTimer, Name: "timer", Via: "job"}, end, dir); err != nil {
		return err
	}
	w.r.log.InfoContext(ctx, "a standing approval ended", slog.String("ticket_id", id), slog.String("cause", end.String()))
	return nil
}

// announceRunCalls redraws the cards of the runs whose counts of calls have changed.
func (r *Runner) announceRunCalls(ctx context.Context) error {
	runs, err := r.store.TakeRunsWithNewCounts(ctx)
	if err != nil || len(runs) == 0 {
		return err
	}
	return r.redraw(ctx, runs)
}
