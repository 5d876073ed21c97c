package execute

import (
	"context"
	"errors"

	"countersign/db/execution"
	"countersign/internal/concurrency/sleep"
	"countersign/internal/egress"
)

// The upstream can go away between the connection and the first byte. The send intent is then committed, and released
// verifiers take a second one for a call that was sent twice. So this execution keeps its intent, and waits.

// lostUpstream reports whether the first attempt has not left, and its call may still wait for the upstream.
func (x *Execution) lostUpstream() bool {
	if x.stage != begun || x.err != nil || x.got.Kind != egress.NotSent || len(x.earlier) > 0 || x.ticket.NeverQueues() {
		return false
	}
	refused := x.got.ErrorClass == egress.ErrorRefused || x.got.ErrorClass == egress.ErrorBlocked
	unreachable := !refused && unsendable(x.got) == nil
	mayRecover := unreachable || outageOf(x.ticket, x.got) != ""
	return mayRecover && x.call.Approved && untilFinalAttempt(x.ticket, x.e.store.Now()) > 0
}

// awaitUpstream sends the call when its upstream is back. It repeats the checks meanwhile, so a cancel still stops the call.
func (x *Execution) awaitUpstream(ctx context.Context) {
	ctx = context.WithoutCancel(ctx) // the wait can be longer than a job or a direct call
	for x.lostUpstream() && !x.e.Stopping() {
		sleep.For(ctx, recheckPause)
		x.checkFreshness(ctx, x.ticket)
		x.err = x.recheck(ctx)
		if errors.Is(x.err, execution.ErrHalted) && !x.cancelled {
			x.err = nil
			continue
		}
		if x.err == nil && x.reachable(ctx) {
			x.send(x.renew(ctx))
		}
		x.sendLate(ctx)
	}
}

func (x *Execution) reachable(ctx context.Context) bool {
	conn, err := x.e.Sender.Connect(ctx, x.call.Upstream)
	conn.Close()
	return err == nil
}
