package gate

import (
	"context"
	"log/slog"
	"time"

	"countersign/approvals"
	"countersign/db"
	"countersign/internal/call/repeat"
	"countersign/internal/concurrency/sleep"
)

// This file keeps a client's retry of a write without a card from becoming a second call. repeat/tie.go has the rule.

// WaitStore records whether a call is tied to its request, or delayed. Package tickets documents the methods.
type WaitStore interface {
	WithTie(r db.SubmitRequest, tooLate func() bool) db.SubmitRequest
	Ties(r db.SubmitRequest, t approvals.Ticket) bool
	RenewTie(ctx context.Context, id string) error
	BreakTie(ctx context.Context, id string) error
	MarkDelayed(ctx context.Context, id string) error
	LeaveToRepeat(ctx context.Context, id string) error
}

// needsTie reports whether a retry of the request could miss its ticket. The retry of a request that is not held finds it by
// its key.
func (r *Request) needsTie() bool {
	if r.gate.Waits == nil {
		return false
	}
	if r.held {
		return r.submit.Join != nil && r.effect() != repeat.Reads
	}
	return retryIsNewWrite(r.submit)
}

// tooLateToSend reports whether the client has given up on a slow submit, and has no key by which its retry finds the ticket.
// A client that leaves a quick submit may never have wanted the response.
func (r *Request) tooLateToSend(ctx context.Context) bool {
	keyed := r.submit.Join != nil && r.submit.Join.Keyed
	slow := r.gate.Now().Sub(r.arrived) > repeat.QueuedAfter
	return ctx.Err() != nil && slow && !keyed && r.needsTie()
}

// mustSend reports whether the call waits, and no worker sends it without this request.
func (r *Request) mustSend() bool {
	return r.Ticket.AwaitsRequest() || (r.isTied() && r.Ticket.AwaitsSend())
}

// isTied is false once people are asked after all.
func (r *Request) isTied() bool { return r.tied && repeat.MayBeTied(r.Ticket) }

// watchAge records whether the client is still there when a retry would notice its call.
func (r *Request) watchAge(ctx context.Context) (stop func()) {
	if !r.mayBeMarked() {
		return func() {}
	}
	timer := time.AfterFunc(repeat.QueuedAfter, func() { r.noticeable.Store(ctx.Err() == nil) })
	return func() { timer.Stop() }
}

// keepTie renews the tie's lease until stop is called.
func (r *Request) keepTie(ctx context.Context) (stop func()) {
	if !r.tied {
		return func() {}
	}
	ctx, cancel := context.WithCancel(ctx)
	id := r.Ticket.ID
	go func() {
		for range sleep.Ticks(ctx, repeat.Lease/4) {
			r.gate.recordWait(ctx, id, r.gate.Waits.RenewTie)
		}
	}()
	return cancel
}

// noteWait runs when a try has not sent the call. An outage, a halt or a retry makes the call delayed at once.
func (r *Request) noteWait(ctx context.Context) {
	r.postponed = true
	if !r.held || !r.mayBeMarked() {
		return
	}
	bounded, cancel := context.WithTimeout(ctx, r.gate.Timeout/3)
	defer cancel()
	reason, _ := r.gate.Store.Delay(bounded, r.Ticket) // after an error, the next try asks again
	if r.Ticket.AwaitsRetry() || repeat.DelaysAtOnce(reason) {
		r.markDelayed(ctx)
	}
}

// mayBeMarked reports whether the store must be told if the call becomes delayed.
func (r *Request) mayBeMarked() bool {
	return !r.marked && r.needsTie() && repeat.LacksCard(r.Ticket)
}

// markDelayed lets a repeat join the ticket, and any worker send its call.
func (r *Request) markDelayed(ctx context.Context) { r.untie(ctx, WaitStore.MarkDelayed) }

func (r *Request) untie(ctx context.Context, change func(WaitStore, context.Context, string) error) {
	record := func(ctx context.Context, id string) error { return change(r.gate.Waits, ctx, id) }
	if r.mayBeMarked() && r.gate.recordWait(ctx, r.Ticket.ID, record) {
		r.marked, r.postponed = true, true
		r.tied = false
	}
}

// Accepted records that the client of a request that is not held has got the 202 with its ticket.
func (r *Request) Accepted(ctx context.Context) { r.markDelayed(ctx) }

// leave runs when the request ends. If its call has waited, a held request leaves it to a repeat. Any other tied call is
// withdrawn, unless it has left.
func (r *Request) leave(ctx context.Context) {
	if r.responded || !r.mayBeMarked() {
		return
	}
	leftEarly := r.leftBeforeNotice(ctx)
	mayBeJoined := r.held && !leftEarly
	if mayBeJoined && (r.postponed || r.hasWaited(ctx)) {
		r.untie(ctx, WaitStore.LeaveToRepeat)
	}
	repeatWouldSendTwice := leftEarly && r.Ticket.AwaitsRequest()
	if r.tied || repeatWouldSendTwice {
		r.gate.recordWait(ctx, r.Ticket.ID, r.gate.Waits.BreakTie)
	}
	if repeatWouldSendTwice && r.tooLateToSend(ctx) {
		r.gate.recordWait(ctx, r.Ticket.ID, r.withdraw)
	}
}

// withdraw cancels an unsent call under on_repeat that no repeat may join. It would otherwise keep its unique values, and its
// part of a budget, until its deadline.
func (r *Request) withdraw(ctx context.Context, id string) error {
	_, err := r.gate.Store.Advance(ctx, db.Ref{ID: id}, func(t approvals.Ticket, now time.Time) (approvals.Transition, error) {
		if t.State != approvals.Approved {
			return approvals.Transition{}, nil
		}
		return t.Cancel(r.client.Actor(), repeat.RequestEnded, now)
	})
	return err
}

// leftBeforeNotice reports whether the client left while its call was too young for a retry to notice. That retry may have its
// own ticket, without any record that it overtook this one.
func (r *Request) leftBeforeNotice(ctx context.Context) bool {
	return !r.Joined && ctx.Err() != nil && !r.noticeable.Load()
}

// hasWaited reads the ticket again, because the client may have left during a try, which can have several attempts.
func (r *Request) hasWaited(ctx context.Context) bool {
	bounded, cancel := context.WithTimeout(context.WithoutCancel(ctx), r.gate.Timeout/3)
	defer cancel()
	t, err := r.gate.Store.Ticket(bounded, db.Ref{ID: r.Ticket.ID})
	return err == nil && (t.AwaitsSend() || len(t.Attempts) > 1)
}

// recordWait changes a ticket's wait, even if the client has left. If that fails, the lease ends, and the call is withdrawn.
func (g *Gate) recordWait(ctx context.Context, id string, change func(context.Context, string) error) (recorded bool) {
	bounded, cancel := context.WithTimeout(context.WithoutCancel(ctx), g.Timeout/3)
	defer cancel()
	err := change(bounded, id)
	if err != nil {
		g.Log.WarnContext(ctx, "cannot record the wait of a request", slog.String("ticket_id", id), slog.Any("error", err))
	}
	return err == nil
}
