package jobs

import (
	"context"
	"log/slog"
	"time"

	"countersign/approvals"
	"countersign/db/callbacks"
	"countersign/internal/deadline"
	"countersign/internal/lru"
)

// unreachableFor is how long this process leaves an endpoint that it cannot reach to other processes.
const unreachableFor, maxUnreachable = 30 * time.Second, 10_000

// unreachableEndpoints holds the endpoints that this process leaves to others, and until when. Because it fails
// at once, it would otherwise be the first to claim each of their callbacks, and delay them all.
type unreachableEndpoints struct{ until lru.Cache[string, time.Time] }

func (u unreachableEndpoints) is(endpointID string, now time.Time) bool {
	until, _ := u.until.Peek(endpointID)
	return now.Before(until)
}

// add reports whether the endpoint was considered reachable until now.
func (u unreachableEndpoints) add(endpointID string, now time.Time) (added bool) {
	added = !u.is(endpointID, now)
	u.until.Add(endpointID, now.Add(unreachableFor))
	return added
}

// passToOthers leaves a callback to another process, if there is one that has not also failed to reach the receiver.
// Nothing was sent, so the attempt does not count. If passToOthers returns false, it counts.
func (r *Runner) passToOthers(ctx context.Context, c callbacks.DeliveryClaim) bool {
	passed, err := r.store.PassDelivery(ctx, c.Delivery, r.cfg.Lease)
	if err != nil {
		r.log.WarnContext(ctx, "cannot pass a callback to another process", slog.String("endpoint_id", c.EndpointID), slog.Any("error", err))
	}
	if passed && r.unreachable.add(c.EndpointID, r.cfg.Now()) {
		r.log.WarnContext(ctx, "callback endpoint is unreachable from this process; leaving it to other processes", slog.String("endpoint_id", c.EndpointID), slog.String("caller", c.Caller))
	}
	return passed
}

// offer inserts a new job for a delivery, which any process may fetch. A snoozed job would keep going to the same
// process.
func (r *Runner) offer(ctx context.Context, d callbacks.Delivery) error {
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), deadline.Of(requeueTimeout))
	defer cancel()
	return r.enqueue(ctx, approvals.Deliver{TicketID: d.TicketID, Seq: d.Seq})
}
