package approvals

import (
	"cmp"
	"time"
)

// Doubt ends an approved call that may have been sent without a record. since is when the database was found to be
// behind its published log, after a restore or a failover to a lagging standby. A call that could have been sent before
// then becomes outcome_unknown, and Doubt returns CodeConflict. Nothing happens to calls that were approved or due
// later, or whose upstream is idempotent.
func (t Ticket) Doubt(since, now time.Time) (Transition, error) {
	if t.State != Approved || t.Plan.Idempotent || !later(t.ApprovedAt, t.NotBefore).Before(since) {
		return Transition{}, nil
	}
	worker := cmp.Or(t.Worker, "restore") // this worker may still report a response
	c := t.restoreSendIntent(Actor{Kind: ActorTimer, Name: "restore", Via: "job"}, worker, now)
	c.record(EventOutcomeUnknown, OutcomeUnknown, Data{Epoch: c.ticket.Epoch, Problem: &Problem{
		Code: "trace_lost", Detail: "the database was restored to an earlier state; the call may have been sent since, and is not sent again",
	}})
	c.updateCard()
	return c.done(), refuse(CodeConflict, "the call may have been made already")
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
