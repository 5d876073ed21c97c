package jobs

import (
	"context"
	"time"

	"countersign/approvals"
	"countersign/db"
	"countersign/egress"
)

// finalAttemptMargin is how long before the execution deadline a call is attempted in any case. The ticket then fails
// with the real reason instead of just timing out.
const finalAttemptMargin = 15 * time.Second

// A call that this process cannot make is offered to other processes for offerFor, every offerEvery. A call that needed
// no approval fails after that, because its caller may be waiting.
const (
	offerFor   = 3 * time.Second
	offerEvery = 300 * time.Millisecond
)

// maxPreviewAge is how long after its last change a cached ticket is assumed to be current.
const maxPreviewAge = time.Second

// unreachableError means that this process cannot connect to the upstream.
type unreachableError struct {
	egress.Outcome
	left       time.Duration // time until the final attempt
	failsEarly bool          // the call fails before its deadline
}

func (e *unreachableError) Error() string { return e.Err.Error() }

// prepare does the slow work that may fail, before anything is locked or committed.
func (x *execution) prepare(ctx context.Context) *freshness {
	if x.sink != nil && x.r.cfg.Fresh == nil {
		if t, ok := x.r.cfg.Store.CachedTicket(x.id); ok && t.Plan.Action == approvals.ActionAllow {
			return &freshness{notNeeded: true}
		}
	}
	bounded, cancel := context.WithTimeout(ctx, freshTimeout)
	defer cancel()
	t, err := x.previewTicket(bounded) // on an error, the claim reports it
	x.staleConfig = x.r.checkStaleConfig(bounded, t)
	x.connect(ctx, t)
	return x.r.checkFreshness(ctx, t, err)
}

// previewTicket returns the ticket to prepare for. A ticket that this process has just approved needs no query, because
// the claim reads it again under its lock.
func (x *execution) previewTicket(ctx context.Context) (approvals.Ticket, error) {
	if t, ok := x.r.cfg.Store.CachedTicket(x.id); ok && claimable(t) && x.r.cfg.Store.Now().Sub(t.UpdatedAt) < maxPreviewAge {
		return t, nil
	}
	return x.r.cfg.Store.Ticket(ctx, db.Ref{ID: x.id})
}

// connect opens the connection before the claim. While the upstream is unreachable, no send intent is committed.
// Another process can then try, and the approval is not used up.
func (x *execution) connect(ctx context.Context, t approvals.Ticket) {
	if x.sink != nil && t.Plan.Action == approvals.ActionAllow || t.State != approvals.Approved || t.Worker != "" {
		return
	}
	x.config = x.r.cfg.Policy()
	upstream, ok := x.config.Upstream(t.Call.Upstream)
	keys, err := x.r.tlsCache.of(upstream)
	if !ok || err != nil {
		return // the claim reports it
	}
	conn, got := x.r.cfg.Executor.Connect(ctx, upstreamOf(upstream, keys))
	switch got.ErrorClass {
	case egress.ErrorInvalid, egress.ErrorBlocked: // waiting would not help
	case "":
		x.conn = conn
	default:
		x.unreachable = &unreachableError{Outcome: got}
	}
}

// waitForUpstream reports whether to leave the ticket unclaimed, because its upstream is unreachable and may return in
// time.
func (x *execution) waitForUpstream(t approvals.Ticket, now time.Time) bool {
	if x.unreachable == nil {
		return false
	}
	x.unreachable.left, x.unreachable.failsEarly = t.ExecuteBy.Sub(now)-finalAttemptMargin, t.Plan.Action == approvals.ActionAllow
	if x.unreachable.failsEarly {
		x.unreachable.left = min(x.unreachable.left, offerFor-x.r.postponed.elapsed(t.ID, x.r.cfg.Now()))
	}
	return x.unreachable.left > 0
}
