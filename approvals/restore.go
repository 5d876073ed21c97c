package approvals

import (
	"cmp"
	"slices"
	"time"
)

// Doubt ends a call that no person has decided on since a restore. since is when the restore was found, or zero. The
// database then lacks what happened after its backup: the call may have been sent, cancelled or denied.
//
// A call that could have been sent before since becomes outcome_unknown. One that could not, because it is scheduled for
// later or was submitted later under an old grant, fails. In both cases Doubt returns CodeConflict.
func (t Ticket) Doubt(since, now time.Time) (Transition, error) {
	mayBeSentAgain := t.State == Executing && t.Plan.Idempotent && t.Plan.Run == nil
	if (t.State != Approved && !mayBeSentAgain) || !t.approvalPredates(since) {
		return Transition{}, nil
	}
	const (
		code        = "trace_lost"
		restored    = "the database was restored to an earlier state"
		maybeSent   = restored + "; the call may have been sent since, and is not sent again"
		maybeUndone = restored + ", so the approval may have been withdrawn; nothing was sent; submit the call again"
	)
	actor := Actor{Kind: ActorTimer, Name: "restore", Via: "job"}
	if mayBeSentAgain {
		return t.giveUp(actor, code, maybeSent, now), refuse(CodeConflict, "the call may have been made already")
	}
	if !later(t.CreatedAt, t.NotBefore).Before(since) {
		return t.failUnsent(actor, code, maybeUndone, now), refuse(CodeConflict, "the approval is from before a restore")
	}
	c := t.restoreSendIntent(actor, cmp.Or(t.Worker, "restore"), now) // that worker may still report a response
	c.record(EventOutcomeUnknown, OutcomeUnknown, Data{Epoch: c.ticket.Epoch, Problem: &Problem{Code: code, Detail: maybeSent}})
	c.updateCard()
	return c.done(), refuse(CodeConflict, "the call may have been made already")
}

// approvalPredates reports whether nothing that allows the call happened at or after since. The time of the approval
// cannot tell, because an escalation or a change of members can complete a quorum without a new decision.
func (t Ticket) approvalPredates(since time.Time) bool {
	decisions := t.Decisions
	if t.UsesGrant() {
		decisions = t.Grant.Approvals
	} else if !t.CreatedAt.Before(since) {
		return false
	}
	return !since.IsZero() && !slices.ContainsFunc(decisions, func(d Decision) bool { return d.Verdict != Deny && !d.At.Before(since) })
}

// MayHaveBeenMade reports whether an open ticket may already have been approved and sent, with the record lost.
// Approvers must be warned of this. setBack is when the database was last restored to an earlier state, or zero.
func (t Ticket) MayHaveBeenMade(setBack time.Time) bool {
	return t.State.Open() && t.CreatedAt.Before(setBack)
}

// restoreSendIntent records a send intent again, after a restore has lost the original.
func (t Ticket) restoreSendIntent(actor Actor, worker string, now time.Time) *change {
	c := t.change(actor, now)
	if t.Worker != "" && t.Worker != worker { // the restore also lost the release of that claim
		c.record(EventClaimReleased, Approved, Data{Epoch: t.Epoch, Worker: t.Worker, Reason: "another worker has made the call"})
	}
	if t.Worker != worker {
		c.record(EventClaimed, Approved, Data{Epoch: t.Epoch + 1, Worker: worker})
	}
	c.record(EventExecuting, Executing, Data{
		Epoch: c.ticket.Epoch, Worker: worker, Digest: t.Digest, Reason: "the database was restored to a state before this call",
	})
	return c
}

// FinishUntraced is FinishExecution for a call that worker has sent, but that the database shows as unsent because it
// was restored since. It returns CodeConflict if the database does not show that, or if nothing was sent.
func (t Ticket) FinishUntraced(worker string, o Outcome, now time.Time) (Transition, error) {
	if worker == "" || t.State != Approved || o.clean().Kind == NotSent {
		return Transition{}, refuse(CodeConflict, "no record of a call was lost: the ticket is %s", t.State)
	}
	begun := t.restoreSendIntent(Actor{Kind: ActorWorker, Name: worker, Via: "job"}, worker, now).done()
	tr, err := begun.Ticket.FinishExecution(begun.Ticket.Epoch, worker, o, now)
	return begun.Then(tr), err
}
