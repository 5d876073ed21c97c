package jobs

import (
	"context"
	"errors"
	"log/slog"
	"slices"
	"time"

	"countersign/approvals"
	"countersign/db"
	"countersign/jobs/crashpoint"
	"countersign/policy"
)

// claim claims the ticket for this process, under the configuration that is current once the row is locked. The call's
// lanes must have room, and Config.Fresh must have confirmed the approvers.
func (x *execution) claim(ctx context.Context) (approvals.Ticket, error) {
	fresh := x.prepare(ctx)
	lanes := func(approvals.Ticket) []db.Lane { return x.lanes }
	withIntent := false
	t, err := x.r.cfg.Store.Claim(ctx, x.id, lanes, func(t approvals.Ticket, unproven func() error, now time.Time) (tr approvals.Transition, err error) {
		if withIntent = withIntent && x.hasOwnIntent(t); withIntent { // an earlier try committed, but its response was lost
			return tr, nil
		}
		if due(t, now) && !fresh.covers(t) {
			return tr, fresh
		}
		tr, withIntent, err = x.decideClaim(ctx, t, unproven, now)
		return tr, err
	})
	if errors.Is(err, fresh) {
		return t, x.r.postpone(ctx, x.id, "its approvers cannot be confirmed", fresh, maxPostpone)
	}
	if x.unreachable != nil && errors.Is(err, x.unreachable) {
		return t, x.offerOrPostpone(ctx, "its upstream cannot be reached", x.unreachable, x.unreachable.left)
	}
	if x.staleConfig != nil && errors.Is(err, x.staleConfig) {
		return t, x.offerOrPostpone(ctx, "it was submitted under a newer configuration than this process has", x.staleConfig, x.staleConfig.left)
	}
	if withIntent && errors.Is(err, db.ErrUnavailable) {
		t, err = x.resolveCommit(ctx, err)
	}
	var full *db.NoRoomError
	if errors.As(err, &full) {
		x.r.noteQueued(ctx, full)
	}
	x.r.postponed.forget(x.id)
	if err == nil && withIntent {
		x.markBegun(t)
	}
	return t, err
}

// decideClaim returns the claim's transition. If the call is ready to be sent, it includes the send intent and
// withIntent is true. If the intent would be refused, it only claims, so that commitSendIntent records all refusals.
func (x *execution) decideClaim(ctx context.Context, t approvals.Ticket, unproven func() error, now time.Time) (tr approvals.Transition, withIntent bool, err error) {
	if config := x.r.cfg.Policy(); config != x.config {
		x.config = config
		x.conn.Close() // the upstream's address may have changed
	}
	x.upstream, _ = x.config.Upstream(t.Call.Upstream) // it exists if the claim succeeds
	x.lanes, x.earlierIntent = lanesOf(x.config, t), t.ExecutionStartedAt
	if tr, err = t.Claim(x.r.id, x.config.Directory(), x.config.Today(t), now); err != nil && x.leaveToNewerConfig(t, now) {
		return approvals.Transition{}, false, x.staleConfig
	} else if err != nil || tr.Ticket.Worker != x.r.id {
		return tr, false, err
	}
	x.epoch = tr.Ticket.Epoch
	if ctx.Err() != nil { // too late to send
		return tr, false, nil //nolint:nilerr // the caller releases the claim
	}
	if err := unproven(); errors.Is(err, db.ErrUnnamed) {
		return approvals.Transition{}, false, err
	} else if err != nil {
		return tr, false, nil //nolint:nilerr // commitSendIntent reports it
	}
	begun, refusal := x.beginSend(tr.Ticket, nil, now)
	switch {
	case refusal != nil && x.leaveToNewerConfig(t, now):
		return approvals.Transition{}, false, x.staleConfig
	case refusal != nil:
		return tr, false, nil //nolint:nilerr // commitSendIntent reports it
	case x.waitForUpstream(t, now):
		return approvals.Transition{}, false, x.unreachable
	case x.needsHandshake(t) || !x.readyToSend():
		return tr, false, nil
	}
	return tr.Then(begun), true, nil
}

// readyToSend reports whether the call needs no new connection, no token request and no credential program.
func (x *execution) readyToSend() bool {
	var cached bool
	if x.auth, cached = x.r.auth.Cached(x.upstream); !cached || x.conn != nil && !x.conn.Stands() {
		return false
	}
	return !slices.ContainsFunc(x.upstream.Credentials, func(c policy.Credential) bool {
		_, program := programOf(c)
		return program
	})
}

// resolveCommit finds out whether a claim with a send intent was committed, after the connection was lost. It locks the
// ticket, so it waits for a commit that is still in progress.
func (x *execution) resolveCommit(ctx context.Context, lost error) (approvals.Ticket, error) {
	deadline, cancel := context.WithTimeout(ctx, beginTimeout)
	defer cancel()
	for {
		sleep(deadline, 200*time.Millisecond)
		passed := false
		t, err := x.r.cfg.Store.Advance(deadline, db.Ref{ID: x.id}, func(t approvals.Ticket, _ time.Time) (approvals.Transition, error) {
			passed = x.hasOwnIntent(t)
			return approvals.Transition{}, nil
		})
		switch {
		case err == nil && passed:
			return t, nil
		case err == nil || !errors.Is(err, db.ErrUnavailable) || deadline.Err() != nil:
			return t, errors.Join(lost, err)
		}
	}
}

// markBegun records in memory that the send intent is committed.
func (x *execution) markBegun(t approvals.Ticket) {
	if x.upstream.Receipt {
		x.receipt = x.receiptOf(t)
	}
	x.begun = true
	crashpoint.Hit("execute.begun")
}

// beforeSend commits the send intent, unless an earlier dial of this execution has done so.
func (x *execution) beforeSend(ctx context.Context) error {
	if x.begun {
		return nil
	}
	t, err := x.commitSendIntent(ctx)
	if err == nil {
		x.markBegun(t)
	}
	return err
}

// commitSendIntent moves the ticket to executing. If the result of the commit is unknown, it tries again. This process
// has not sent anything yet, so finding its own intent counts as success.
func (x *execution) commitSendIntent(ctx context.Context) (approvals.Ticket, error) {
	deadline, cancel := context.WithTimeout(ctx, beginTimeout)
	defer cancel()
	for {
		t, err := x.r.cfg.Store.AdvanceProven(deadline, db.Ref{ID: x.id}, func(t approvals.Ticket, unproven error, now time.Time) (approvals.Transition, error) {
			if x.commitInDoubt && x.hasOwnIntent(t) {
				return approvals.Transition{}, nil
			}
			return x.beginSend(t, unproven, now)
		})
		x.refused = err
		if !errors.Is(err, db.ErrUnavailable) || deadline.Err() != nil {
			return t, err
		}
		x.commitInDoubt = true
		sleep(deadline, 200*time.Millisecond)
	}
}

// beginSend rechecks the digest and the policy, and returns the transition to executing.
func (x *execution) beginSend(t approvals.Ticket, unproven error, now time.Time) (approvals.Transition, error) {
	config, digest := x.r.cfg.Policy(), "" // an empty digest matches no ticket
	if errors.Is(unproven, db.ErrUnnamed) {
		return approvals.Transition{}, unproven
	}
	if unproven != nil {
		x.r.log.Error("a ticket was modified outside Countersign, so its call is refused; run countersign audit verify", slog.String("ticket_id", x.id), slog.Any("error", unproven))
	} else {
		digest = x.digest(t, config) // the policy may have changed since the claim
	}
	return t.BeginExecution(x.epoch, x.r.id, digest, config.Directory(), config.Today(t), now)
}

// receiptOf returns the approval receipt for the upstream. If there is none, the call is sent without it.
func (x *execution) receiptOf(t approvals.Ticket) string {
	receipt, err := x.r.cfg.Store.ReceiptBefore(t)
	if err != nil || receipt == "" {
		x.r.log.Warn("the receipt is unavailable, so the call is sent without it", slog.String("ticket_id", x.id), slog.Any("error", err))
	}
	return receipt
}

// digest recomputes the request digest from what is about to be sent. Both the upstream that was claimed and the one
// configured now must be compatible with the ticket's. Otherwise the digest differs, and the call is refused.
func (x *execution) digest(t approvals.Ticket, config *policy.Config) string {
	current, _ := config.Upstream(t.Call.Upstream) // a removed upstream has an empty digest
	for _, u := range []policy.Upstream{current, x.upstream} {
		if !x.r.cfg.Store.CompatibleUpstream(t.Plan.UpstreamDigest, u.Digest) {
			return t.Binding(u.Digest).Digest()
		}
	}
	return t.Binding(t.Plan.UpstreamDigest).Digest()
}

// hasOwnIntent reports whether the ticket has a send intent from this claim. A repeated idempotent call is already
// executing, so the intent's time must differ too.
func (x *execution) hasOwnIntent(t approvals.Ticket) bool {
	return t.State == approvals.Executing && t.Epoch == x.epoch && t.Worker == x.r.id && !t.ExecutionStartedAt.Equal(x.earlierIntent)
}
