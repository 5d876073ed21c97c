package execute

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"slices"
	"time"

	"countersign/approvals"
	"countersign/db/tickets"
)

const (
	// freshTimeout bounds one call of Config.Fresh.
	freshTimeout = 15 * time.Second
	// maxCachedAge is how long after its last change a cached ticket is assumed to be current.
	maxCachedAge = time.Second
	// dueSoon is how long before its time a retry is prepared, because it may be due when it is claimed.
	dueSoon = 100 * time.Millisecond
	// finalAttemptMargin is how long before the execution deadline a call is attempted in any case. The ticket then fails
	// with the real reason instead of just timing out.
	finalAttemptMargin = 15 * time.Second
)

// prepare does the slow work that may fail, before anything is locked or committed. It returns errNoRequest, a
// *postponement, an error of the store, or nil.
func (x *Execution) prepare(ctx context.Context) error {
	direct := x.client.direct
	x.freshness.notNeeded = x.e.Fresh == nil
	bounded, cancel := context.WithTimeout(ctx, freshTimeout)
	defer cancel()
	t, err := x.readTicket(bounded)
	x.freshness.cause = err
	if err != nil || !claimable(t) {
		return nil // the claim fails in the same way, or the ticket has just changed
	}
	x.needsRequest = t.NeverQueues()
	if err := x.checkRequest(t, x.e.store.Now()); err != nil {
		return err // without a connection to the upstream
	}
	if t.AwaitsRetry() && x.e.store.Now().Add(dueSoon).Before(t.DueAt()) {
		return nil // the claim says how long to wait, or ends the ticket if retry_on was removed
	}
	if !direct && t.AwaitsRequest() { // the job started in time, so the work below must not use up the permission
		x.client.requestedUntil = x.e.store.Now().Add(freshTimeout)
	}
	if err := x.takeShare(ctx, t); err != nil {
		return err
	}
	x.staleConfig = x.e.hasStaleConfig(bounded, t)
	if err := x.checkOutage(ctx, t); err != nil {
		return err
	}
	firstByJob := t.State == approvals.Approved && !direct
	if firstByJob || x.outlastsOutage(t) {
		x.connect(ctx, t)
	}
	x.checkFreshness(ctx, t)
	return nil
}

// takeShare takes a place among this process's calls to the ticket's upstream, and the memory for its response. Or it
// postpones the call.
func (x *Execution) takeShare(ctx context.Context, t approvals.Ticket) error {
	now := x.e.store.Now()
	if !due(t, now) {
		return nil
	}
	from := x.e.jobShares
	if x.client.direct {
		from = x.e.directShares
	}
	release, ok := from.take(ctx, t.Call.Upstream, x.e.Now())
	if !ok {
		cause := errors.New("this process has too many calls in flight to the upstream")
		return &postponement{reason: approvals.DelayConcurrency, cause: cause, limit: t.ExecuteBy.Sub(now)}
	}
	x.cleanups = append(x.cleanups, release)
	if !x.reserveMemory(ctx, t.Call.Upstream, min(memoryWait, t.ExecuteBy.Sub(now))) {
		cause := errors.New("this process has no memory left for a response of the upstream's max_response")
		return &postponement{reason: approvals.DelayMemory, cause: cause, limit: minPostpone}
	}
	return nil
}

// readTicket returns the ticket to prepare for. A ticket that this process has just approved needs no query, because
// the claim reads it again under its lock.
func (x *Execution) readTicket(ctx context.Context) (approvals.Ticket, error) {
	if t, ok := x.e.store.CachedTicket(x.id); ok && claimable(t) && x.e.store.Now().Sub(t.UpdatedAt) < maxCachedAge {
		return t, nil
	}
	return x.e.store.Ticket(ctx, tickets.Ref{ID: x.id})
}

// hasStaleConfig reports whether a refusal of the ticket may come only from this process's outdated configuration. Either
// the ticket comes from a newer one, or this one would take an approval away.
func (e *Executor) hasStaleConfig(ctx context.Context, t approvals.Ticket) bool {
	config := e.Policy()
	reopening, _ := t.Reassess(config.Directory(), e.store.Now())
	if t.Plan.PolicyDigest == config.Digest && reopening.Empty() {
		return false
	}
	newer, err := e.store.NewerConfigs(ctx, config.Digest)
	if err != nil {
		e.Log.WarnContext(ctx, "cannot check whether other processes have a newer configuration", slog.Any("error", err))
	}
	if !reopening.Empty() {
		return len(newer) > 0
	}
	return slices.Contains(newer, t.Plan.PolicyDigest)
}

// connect opens the connection before the claim. While the upstream is unreachable, no send intent is committed.
// Another process can then try, and the approval is not used up.
func (x *Execution) connect(ctx context.Context, t approvals.Ticket) {
	x.connectedUnder = x.e.Policy()
	if u, ok := x.connectedUnder.Upstream(t.Call.Upstream); ok {
		x.call.Conn, x.unreachable = x.e.Sender.Connect(ctx, u)
	}
}

// waitForUpstream postpones a call whose upstream is unreachable and may return in time. Otherwise it returns nil.
func (x *Execution) waitForUpstream(t approvals.Ticket, now time.Time) error {
	if x.unreachable == nil {
		return nil
	}
	left := untilFinalAttempt(t, now)
	if !x.outlastsOutage(t) {
		left = min(left, offerFor-x.e.postponed.elapsed(t.ID, x.e.Now()))
	}
	if left <= 0 {
		return nil
	}
	return &postponement{reason: approvals.DelayUnreachable, cause: x.unreachable, limit: left, offer: true}
}

func untilFinalAttempt(t approvals.Ticket, now time.Time) time.Duration {
	return t.ExecuteBy.Sub(now) - finalAttemptMargin
}

// freshness is the result of Config.Fresh for a ticket.
type freshness struct {
	notNeeded bool // there is no Config.Fresh
	done      bool
	revision  int // approvalRevision at the time of the check
	cause     error
}

// checkFreshness calls Config.Fresh. A failure means that the approvals cannot be checked now, not that they are
// invalid.
func (x *Execution) checkFreshness(ctx context.Context, t approvals.Ticket) {
	if x.freshness.notNeeded {
		return
	}
	ctx, cancel := context.WithTimeout(ctx, freshTimeout)
	defer cancel()
	err := x.e.Fresh(ctx, t)
	x.freshness = freshness{done: err == nil, revision: approvalRevision(t), cause: err}
}

// covers reports whether the check applies to the ticket's current approvals.
func (f freshness) covers(t approvals.Ticket) bool {
	return f.notNeeded || (f.done && f.revision == approvalRevision(t))
}

func (f freshness) postponement() error {
	cause := fmt.Errorf("cannot check whether the approvals are still valid: %w", cmp.Or(f.cause, errors.New("the ticket changed during the check")))
	return &postponement{reason: approvals.DelayApprovers, cause: cause, limit: maxPostpone}
}

// approvalRevision changes whenever a ticket's decisions or stages change.
func approvalRevision(t approvals.Ticket) int {
	return len(t.Decisions) + len(t.Plan.Stages) + t.Plan.Round + t.Plan.Reopened
}

func claimable(t approvals.Ticket) bool {
	return t.Worker == "" && (t.State == approvals.Approved || t.State == approvals.Executing)
}

// due reports whether a claim would lead to a call, given valid approvals. Otherwise the claim fails the ticket or
// leaves it unchanged, which needs no freshness check.
func due(t approvals.Ticket, now time.Time) bool {
	return claimable(t) && !now.Before(t.DueAt()) && now.Before(t.ExecuteBy)
}
