package execute

import (
	"context"
	"errors"
	"time"

	"countersign/approvals"
	"countersign/db"
	"countersign/internal/call/repeat"
)

// Only its request may send a tied call; see repeat/tie.go. A tie can end but never begin again, so it is read without the
// ticket's lock.

// readTie reads whether the call is tied to a request. A call under on_repeat has no tie, but it counts as broken once a
// retry has overtaken it.
func (x *execution) readTie(ctx context.Context, t approvals.Ticket) (err error) {
	x.tie = repeat.Untied
	mayBeOvertaken := t.AwaitsRequest() && repeat.LacksCard(t) && x.e.store.Now().Sub(t.CreatedAt) >= repeat.QueuedAfter
	if repeat.MayBeTied(t) || mayBeOvertaken {
		x.tie, err = x.e.store.TieOf(ctx, t.ID)
	}
	x.tieUnread = err != nil
	return err
}

// awaitsRequest reports whether a ticket's call is sent only while a request waits for it.
func (x *execution) awaitsRequest(t approvals.Ticket) bool {
	return t.AwaitsRequest() || x.isTied(t)
}

func (x *execution) isTied(t approvals.Ticket) bool {
	return x.tie != repeat.Untied && repeat.MayBeTied(t)
}

// checkRequest returns nil if a ticket's call may start for this execution's client.
func (x *execution) checkRequest(t approvals.Ticket, now time.Time) error {
	// Without the gate, a call is made even if its client leaves at once. So the first try of an untied call goes on.
	firstTry := x.stage != begun && !t.AwaitsRetry()
	goesOnAlone := firstTry && x.client.direct && len(t.Decisions) == 0 && x.tie == repeat.Untied
	switch {
	case x.tieUnread && repeat.MayBeTied(t):
		return errors.New("it is not known whether a request waits for the call")
	case x.awaitsRequest(t) && !goesOnAlone && !x.client.waits(now):
		return errNoRequest
	}
	return nil
}

// withdrawIfLeft cancels an unsent call whose tie is broken.
func (x *execution) withdrawIfLeft(ctx context.Context) error {
	if x.tie != repeat.Broken {
		return nil
	}
	return x.withdraw(ctx, repeat.MayBeTied)
}

// withdraw cancels an unsent call whose request has ended, if the call still needs that request.
func (x *execution) withdraw(ctx context.Context, needsRequest func(approvals.Ticket) bool) error {
	_, err := x.e.store.Advance(ctx, db.Ref{ID: x.id}, func(t approvals.Ticket, now time.Time) (approvals.Transition, error) {
		if !needsRequest(t) || !claimable(t) {
			return approvals.Transition{}, nil
		}
		return t.Cancel(approvals.Actor{Kind: approvals.ActorWorker, Name: x.e.Worker, Via: "job"}, repeat.RequestEnded, now)
	})
	return err
}
