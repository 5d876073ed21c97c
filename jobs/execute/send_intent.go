package execute

import (
	"context"
	"errors"
	"log/slog"
	"slices"
	"time"

	"countersign/approvals"
	"countersign/approvals/outcome"
	"countersign/db/execution"
	"countersign/db/pg"
	"countersign/db/tickets"
	"countersign/internal/concurrency/sleep"
	"countersign/jobs/crashpoint"
	"countersign/jobs/upstream"
	"countersign/policy"
)

// stage is what an execution has committed.
type stage int

const (
	unclaimed stage = iota
	claimed
	// begun means that the send intent is committed. A call is sent only in this stage.
	begun
)

// claim is what claiming a ticket fixes about its call.
type claim struct {
	call    upstream.Call
	config  *policy.Config // the configuration at the time of the claim
	epoch   int64
	lanes   []execution.Lane   // the limits that the call counts against
	earlier approvals.Attempts // the attempts before this one
}

// decision is what one transaction is to commit. It takes effect only through [Execution.adopt].
type decision struct {
	transition approvals.Transition
	claim      claim
	// intent means that the ticket has this claim's send intent once the transaction commits.
	intent bool
	// checkedAt is when the intent passed its checks, by this process's clock.
	checkedAt time.Time
}

// commit commits the claim and the send intent that decide returns.
//
// The first commit of an execution claims the ticket. If the call is ready to be sent, the same transaction has the
// intent. Otherwise the slow work follows the claim, so the audit trail shows why a credential program ran, and a second
// commit has the intent.
func (x *Execution) commit(ctx context.Context) error {
	last := x.lastDecision
	decide := func(t approvals.Ticket, verify func() error, now time.Time) (_ approvals.Transition, err error) {
		last, err = x.decide(ctx, last, t, verify, now)
		return last.transition, err
	}
	lanes := func(approvals.Ticket) []execution.Lane {
		if x.stage != unclaimed {
			return nil // the claim has entered them
		}
		return last.claim.lanes
	}
	t, err := x.e.store.Claim(ctx, x.id, lanes, decide)

	// A lost connection may hide a successful commit. Nothing has been sent yet, so it is safe to try again. That locks the
	// ticket, and so waits for a commit that is still in progress.
	retry, cancel := context.WithTimeout(ctx, x.e.BeginTimeout)
	defer cancel()
	for errors.Is(err, pg.ErrUnavailable) && (x.stage != unclaimed || last.intent) && retry.Err() == nil {
		sleep.For(retry, commitRetry)
		t, err = x.e.store.Claim(retry, x.id, lanes, decide)
		if err == nil && last.intent { // its connection and its credential have waited too
			err = errLateIntent
		}
	}
	x.lastDecision = last
	if err != nil {
		return err
	}
	x.adopt(last, t)
	return nil
}

// adopt takes over a decision whose transaction has committed t. No other function changes x.stage.
func (x *Execution) adopt(d decision, t approvals.Ticket) {
	x.ticket = t
	if x.stage == unclaimed {
		if x.connectionOutdated(d.claim) {
			x.call.Conn.Close()
		}
		x.claim = d.claim
		x.stage = claimed
	}
	if d.intent {
		x.stage = begun
		x.checkedAt = d.checkedAt
		crashpoint.Hit("execute.begun")
	}
}

// decide returns what a transaction is to commit. It runs under the ticket's lock, may run more than once, and does not
// change x. previous is what it returned last, which may or may not have been committed. A refusal from the domain comes
// with a transition that records it.
func (x *Execution) decide(ctx context.Context, previous decision, t approvals.Ticket, verify func() error, now time.Time) (decision, error) {
	// 1. An earlier try has committed the intent, but its response was lost.
	if previous.intent && x.hasOwnIntent(previous.claim, t) {
		return decision{claim: previous.claim, intent: true}, errLateIntent
	}

	// 2. A call under on_repeat needs its request. The caller and the requester must be known. The data on the approvers
	// must be fresh, and agree with the register of accounts.
	if err := x.checkRequest(t, now); err != nil {
		return decision{}, err
	}
	config, differs := x.e.Policy().Agreed(t)
	if later := awaitUndo(config, t, now); later != nil {
		return decision{}, later
	}
	if (x.stage == begun || due(t, now)) && !x.freshness.covers(t) {
		return decision{}, x.freshness.postponement()
	}
	if differs != nil && !t.Done() && now.Before(t.ExecuteBy) {
		return decision{}, &postponement{reason: approvals.DelayConfig, cause: differs, limit: minPostpone, offer: true}
	}

	// 3. Claim the ticket, unless the first commit has.
	locked, first := t, x.stage == unclaimed
	d := decision{claim: x.claim}
	if first {
		var err error
		if d, err = x.decideClaim(config, t, now); err != nil {
			return x.refuse(locked, d, err, now)
		}
		t = d.transition.Ticket
	}

	// 4. Verify the ticket's signed events, its digest, and its approvals under the current policy.
	intent, err := x.authorize(config, d.claim, t, verify(), now)
	if errors.Is(err, tickets.ErrEventKeyMissing) { // the ticket is usable again once the key is configured
		return decision{}, err
	} else if err != nil {
		d.transition = d.transition.Then(intent)
		return x.refuse(locked, d, err, now)
	}

	// 5. Commit no intent for a call that cannot be sent at once. The approval is then not used up.
	if first {
		if later := x.waitForUpstream(t, now); later != nil {
			return decision{}, later
		}
		if ctx.Err() != nil || x.connectionOutdated(d.claim) || !x.e.Sender.Ready(&d.claim.call) {
			return d, nil //nolint:nilerr // the claim is released if the second commit fails
		}
	}

	// 6. From this commit on, the call may have been sent.
	return decision{transition: d.transition.ThenSend(intent), claim: d.claim, intent: true, checkedAt: x.e.Now()}, nil
}

// awaitUndo postpones the call of an orphan until its deadline, because the edit may be undone. Otherwise it returns nil.
func awaitUndo(config *policy.Config, t approvals.Ticket, now time.Time) error {
	left := t.ExecuteBy.Sub(now)
	approved := t.State == approvals.Approved || t.State == approvals.Executing
	if !approved || left <= 0 || !t.CancelRequestedAt.IsZero() {
		return nil
	}
	missing := config.Missing(t)
	if missing == "" {
		return nil
	}
	return &postponement{reason: approvals.DelayConfig, cause: errors.New(outcome.ConfigLacks + missing), limit: max(left/2, minPostpone), offer: true}
}

// decideClaim returns the claim, with the call as the current configuration has it.
func (x *Execution) decideClaim(config *policy.Config, t approvals.Ticket, now time.Time) (decision, error) {
	tr, err := t.Claim(x.e.Worker, config.Directory(), config.AtSend(t, now), now)
	call := x.callOf(config, t)
	call.Conn = x.call.Conn
	return decision{transition: tr, claim: claim{
		call: call, config: config, epoch: tr.Ticket.Epoch, lanes: x.e.Sender.TicketLanes(config, t), earlier: t.Attempts,
	}}, err
}

// callOf returns a ticket's call to its upstream in a configuration. The checks refuse it if that upstream is missing.
func (x *Execution) callOf(config *policy.Config, t approvals.Ticket) upstream.Call {
	u, _ := config.Upstream(t.Call.Upstream)
	return upstream.Call{
		Upstream: u, Request: withIfMatch(t), Caller: t.Caller, Success: t.Plan.Success,
		CachedTools: t.Plan.Action == approvals.ActionAllow, Approved: x.e.Sender.OutlastsOutage(config, t),
		IdempotencyKey: t.DefaultKey(), KeyHeader: t.Plan.KeyHeader,
	}
}

// connectionOutdated reports whether prepare connected under another configuration, in which the upstream may have had
// another address.
func (x *Execution) connectionOutdated(c claim) bool {
	return c.call.Conn != nil && c.config != x.connectedUnder
}

// authorize returns the transition to executing. unproven is set if the ticket does not match its signed events.
func (x *Execution) authorize(config *policy.Config, c claim, t approvals.Ticket, unproven error, now time.Time) (approvals.Transition, error) {
	digest := "" // an empty digest matches no ticket
	switch {
	case errors.Is(unproven, tickets.ErrEventKeyMissing):
		return approvals.Transition{}, unproven
	case unproven != nil:
		x.e.Log.Error("a ticket was modified outside Countersign, so its call is refused; run countersign audit verify", slog.String("ticket_id", x.id), slog.Any("error", unproven))
	default:
		digest = x.digest(c, t, config) // the policy may have changed since the claim
	}
	return t.BeginExecution(c.epoch, x.e.Worker, digest, config.Directory(), config.AtSend(t, now), now)
}

// refuse records a refusal. But a stale configuration is no reason to fail the call or to ask for approval again.
func (x *Execution) refuse(t approvals.Ticket, d decision, refusal error, now time.Time) (decision, error) {
	if left := untilFinalAttempt(t, now); x.staleConfig && due(t, now) && left > 0 {
		return decision{}, &postponement{
			reason: approvals.DelayConfig, cause: errors.New("other processes have a newer configuration"), limit: left, offer: true,
		}
	}
	return d, refusal
}

// digest recomputes the request digest from what is about to be sent. Both the upstream that was claimed and the one
// configured now must be compatible with the ticket's. Otherwise the digest differs, and the call is refused.
func (x *Execution) digest(c claim, t approvals.Ticket, config *policy.Config) string {
	current, _ := config.Upstream(t.Call.Upstream) // a removed upstream has an empty digest
	for _, u := range []policy.Upstream{current, c.call.Upstream} {
		if !x.e.store.CompatibleUpstream(t.Plan.UpstreamDigest, u.Digest) {
			return t.Binding(u.Digest).Digest()
		}
	}
	return t.Binding(t.Plan.UpstreamDigest).Digest()
}

// hasOwnIntent reports whether the ticket has a send intent from the claim c.
func (x *Execution) hasOwnIntent(c claim, t approvals.Ticket) bool {
	return t.State == approvals.Executing && t.Epoch == c.epoch && t.Worker == x.e.Worker && !t.AwaitsRetry()
}

// withIfMatch returns a ticket's call with the If-Match that its preview adds, if any.
func withIfMatch(t approvals.Ticket) approvals.Call {
	call := t.Call
	if etag := t.AddedIfMatch(); etag != "" {
		call.Headers = append(slices.Clone(call.Headers), approvals.Header{Name: "If-Match", Value: etag})
	}
	return call
}
