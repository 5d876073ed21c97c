package execute

import (
	"context"
	"errors"
	"fmt"
	"time"

	"countersign/approvals"
)

// requestedFor is how long after RequestSend a worker may still start the call.
const requestedFor = 3 * time.Second

// errNoRequest means that the call is sent only while a request waits for it, and none does.
var errNoRequest = errors.New("no request is waiting for the call")

// RequestSend lets a worker send a call that awaits a request; see [approvals.Ticket.AwaitsRequest]. It is for a request
// that cannot use [Executor.Direct]. The permission lasts a few seconds, so the request must renew it while it waits. It
// works without Start.
func (e *Executor) RequestSend(ctx context.Context, ticketID string) error {
	job := Job{TicketID: ticketID, RequestedUntil: e.store.Now().Add(requestedFor)}
	if err := e.Enqueue(ctx, job); err != nil {
		return fmt.Errorf("ask a worker to send ticket %s: %w", ticketID, err)
	}
	return nil
}

// waits reports whether a request is waiting for the call.
func (c client) waits(now time.Time) bool {
	select {
	case <-c.gone:
		return false
	default:
		return c.direct || now.Before(c.requestedUntil)
	}
}

// checkRequest returns nil if a ticket's call may start for this execution's client.
func (x *Execution) checkRequest(t approvals.Ticket, now time.Time) error {
	// Without the gate, a call is made even if its client leaves at once. So the first try of a read, or of a write with a
	// key, goes on.
	firstTry := x.stage != begun && !t.AwaitsRetry()
	goesOnAlone := firstTry && x.client.direct && len(t.Decisions) == 0 && !t.NeverQueues()
	if t.AwaitsRequest() && !goesOnAlone && !x.client.waits(now) {
		return errNoRequest
	}
	return nil
}
