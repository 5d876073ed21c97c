package jobs

import (
	"context"
	"errors"
	"log/slog"
	"time"

	"countersign/approvals"
	"countersign/db"
	"countersign/internal/concurrency/sleep"
	"countersign/internal/upstream"
	"countersign/jobs/crashpoint"
	"countersign/policy"
)

// commit commits the claim and the send intent that decide returns. Only SubmitDirect also does that, for an allowed
// call. A call is sent only after x.begun is set.
//
// The first commit of an execution claims the ticket. If the call is ready to be sent, the same transaction has the
// intent. Otherwise the slow work follows the claim, so the audit trail shows why a credential program ran, and a second
// commit has the intent.
func (x *execution) commit(ctx context.Context) error {
	lanes := func(approvals.Ticket) []db.Lane {
		if x.claimed {
			return nil // the claim has entered them
		}
		return x.lanes
	}
	decide := func(t approvals.Ticket, verify func() error, now time.Time) (approvals.Transition, error) {
		return x.decide(ctx, t, verify, now)
	}
	t, err := x.r.cfg.Store.Claim(ctx, x.id, lanes, decide)

	// A lost connection may hide a successful commit. Nothing has been sent yet, so it is safe to try again. That locks the
	// ticket, and so waits for a commit that is still in progress.
	retry, cancel := context.WithTimeout(ctx, beginTimeout)
	defer cancel()
	for errors.Is(err, db.ErrUnavailable) && (x.claimed || x.intended) && retry.Err() == nil {
		sleep.For(retry, commitRetry)
		t, err = x.r.cfg.Store.Claim(retry, x.id, lanes, decide)
	}
	if err != nil {
		return err
	}
	if x.ticket, x.claimed, x.begun = t, true, x.intended; x.begun {
		crashpoint.Hit("execute.begun")
	}
	return nil
}

// decide returns the transition for commit. It runs under the ticket's lock, and may run more than once. A refusal from
// the domain comes with a transition that records it.
func (x *execution) decide(ctx context.Context, t approvals.Ticket, verify func() error, now time.Time) (approvals.Transition, error) {
	var none, claim approvals.Transition

	// 1. An earlier try has committed the intent, but its response was lost.
	if x.intended = x.intended && x.hasOwnIntent(t); x.intended {
		return none, nil
	}

	// 2. With late_approval: on_repeat, a request must be waiting.
	if t.AwaitsRequest() && !x.client.waiting(now) {
		return none, errNoRequest
	}

	// 3. Claim the ticket, unless the first commit has.
	locked := t
	if !x.claimed {
		if due(t, now) && !x.freshness.covers(t) {
			return none, x.freshness.postponement()
		}
		var err error
		if claim, err = x.claim(t, now); err != nil {
			return x.refuse(locked, claim, err, now)
		}
		t = claim.Ticket
	}

	// 4. Verify the ticket's signed events, its digest, and its approvals under the current policy.
	intent, err := x.authorize(t, verify(), now)
	if errors.Is(err, db.ErrUnnamed) { // the ticket is usable again once the key is configured
		return none, err
	} else if err != nil {
		return x.refuse(locked, claim.Then(intent), err, now)
	}

	// 5. Commit no intent for a call that cannot be sent at once. The approval is then not used up.
	if !x.claimed {
		if later := x.waitForUpstream(t, now); later != nil {
			return none, later
		}
		if ctx.Err() != nil || !x.r.sender.Ready(&x.call) {
			return claim, nil //nolint:nilerr // the claim is released if the second commit fails
		}
	}

	// 6. From this commit on, the call may have been sent.
	x.intended = true
	return claim.Then(intent), nil
}

// claim returns the claim's transition, and sets up the call under the configuration that is current now.
func (x *execution) claim(t approvals.Ticket, now time.Time) (approvals.Transition, error) {
	if config := x.r.cfg.Policy(); config != x.config {
		x.config = config
		x.call.Conn.Close() // the upstream's address may have changed
	}
	tr, err := t.Claim(x.r.id, x.config.Directory(), x.config.AtSend(t, now), now)
	x.epoch, x.earlierIntent, x.lanes = tr.Ticket.Epoch, t.ExecutionStartedAt, upstream.Lanes(x.config, t.Call.Upstream, t.Caller)
	x.call.Upstream, _ = x.config.Upstream(t.Call.Upstream) // it exists if the claim succeeds
	x.call.Request, x.call.Caller, x.call.Success = withIfMatch(t), t.Caller, t.Plan.Success
	x.call.CachedTools = t.Plan.Action == approvals.ActionAllow
	return tr, err
}

// authorize returns the transition to executing. unproven is set if the ticket does not match its signed events.
func (x *execution) authorize(t approvals.Ticket, unproven error, now time.Time) (approvals.Transition, error) {
	config, digest := x.r.cfg.Policy(), "" // an empty digest matches no ticket
	switch {
	case errors.Is(unproven, db.ErrUnnamed):
		return approvals.Transition{}, unproven
	case unproven != nil:
		x.r.log.Error("a ticket was modified outside Countersign, so its call is refused; run countersign audit verify", slog.String("ticket_id", x.id), slog.Any("error", unproven))
	default:
		digest = x.digest(t, config) // the policy may have changed since the claim
	}
	return t.BeginExecution(x.epoch, x.r.id, digest, config.Directory(), config.AtSend(t, now), now)
}

// refuse records a refusal. But if the ticket was submitted under a newer configuration than this process has, this
// process's policy is no reason to fail the call or to ask for approval again.
func (x *execution) refuse(t approvals.Ticket, tr approvals.Transition, refusal error, now time.Time) (approvals.Transition, error) {
	if left := untilFinalAttempt(t, now); x.staleConfig && due(t, now) && left > 0 {
		return approvals.Transition{}, &postponement{
			reason: "it was submitted under a newer configuration than this process has", cause: errStaleConfig, limit: left, offer: true,
		}
	}
	return tr, refusal
}

// digest recomputes the request digest from what is about to be sent. Both the upstream that was claimed and the one
// configured now must be compatible with the ticket's. Otherwise the digest differs, and the call is refused.
func (x *execution) digest(t approvals.Ticket, config *policy.Config) string {
	current, _ := config.Upstream(t.Call.Upstream) // a removed upstream has an empty digest
	for _, u := range []policy.Upstream{current, x.call.Upstream} {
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
