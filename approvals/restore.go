package approvals

import (
	"cmp"
	"slices"
	"strings"
	"time"

	"countersign/approvals/outcome"
)

// dropUnsentClaims removes the parts of a detail that contradict [restoredWarning].
var dropUnsentClaims = strings.NewReplacer(
	"; nothing was sent", "", "; the call was not sent", "", "; submit the call again", "", "the run was not started", "the run was withdrawn",
	askAgain, "",
)

// Doubt ends a call that no person has decided on since a restore. since is when the restore was found, or zero. The
// database then lacks what happened after its backup: the call may have been sent, cancelled or denied.
//
// A call that could have been sent before since becomes outcome_unknown. One that could not, because it is scheduled for
// later or was submitted later under an old grant, fails. In both cases Doubt returns CodeConflict.
func (t Ticket) Doubt(since, now time.Time) (Transition, error) {
	mayBeSentAgain := t.State == Executing && t.mayAttempt() && t.Plan.Run == nil
	if (t.State != Approved && !mayBeSentAgain) || !t.approvalPredates(since) {
		return Transition{}, nil
	}
	const (
		maybeSent   = wasRestored + "; the call may have been sent since, and is not sent again"
		maybeUndone = wasRestored + ", so the approval may have been withdrawn; nothing was sent; submit the call again"
	)
	actor := Actor{Kind: ActorTimer, Name: "restore", Via: "job"}
	c := t.change(actor, now)
	if !mayBeSentAgain {
		if !later(t.CreatedAt, t.NotBefore).Before(since) {
			return t.failUnsent(actor, outcome.TraceLost, maybeUndone, now), refuse(CodeConflict, "the approval is from before a restore")
		}
		c = t.restoreSendIntent(actor, cmp.Or(t.Worker, "restore"), now) // that worker may still report a response
	}
	c.record(EventOutcomeUnknown, OutcomeUnknown, Data{Epoch: c.ticket.Epoch, Problem: NewProblem(outcome.TraceLost, maybeSent)})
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

// MayHaveBeenMade reports whether the call may have been sent without a record, because a restore lost that record.
// setBack is when the database was last restored to an earlier state, or zero. A final ticket does not need setBack,
// because its problem holds the answer.
func (t Ticket) MayHaveBeenMade(setBack time.Time) bool {
	dueBefore := later(t.CreatedAt, t.NotBefore).Before(setBack)
	switch t.State {
	case Pending, NeedsInfo:
		return t.CreatedAt.Before(setBack)
	case Approved:
		return dueBefore
	case Executing: // the restore may have lost a later attempt, or an earlier one if the call was approved again
		return dueBefore && t.Plan.Run == nil && (t.AwaitsRetry() || !t.ExecutionStartedAt.Before(setBack))
	case OutcomeUnknown:
		return t.Problem != nil && t.Problem.Code == outcome.TraceLost
	case Denied, Expired, Cancelled, Failed:
		return t.Problem.Read().Restored
	case Succeeded:
	}
	return false
}

// AfterRestore corrects the result of any verb on t, so that it does not deny the effect of a call that may have been sent
// before the restore at setBack. A call that was approved in the backup becomes outcome_unknown instead, as in
// [Ticket.Doubt]. Any other ticket ends as the verb says, with a warning in its problem. But no other ticket may
// supersede it, because that one would have no warning.
func (t Ticket) AfterRestore(tr Transition, refusal error, setBack, now time.Time) (Transition, error) {
	ended := tr.Ticket
	deniesEffect := slices.Contains([]State{Denied, Expired, Cancelled, Failed}, ended.State)
	if t.Done() || !deniesEffect || !t.MayHaveBeenMade(setBack) {
		return tr, refusal
	}
	if ended.SupersededBy != "" {
		return Transition{}, t.NotReplaceable()
	}
	if doubted, err := t.Doubt(setBack, now); doubted.Ticket.State == OutcomeUnknown {
		return doubted, err
	}
	tr.Events = slices.Clone(tr.Events)
	for i := range tr.Events {
		e := &tr.Events[i]
		if !e.Type.final() || e.Data.Problem == nil {
			continue
		}
		facts, text := e.Data.Problem.Read(), dropUnsentClaims.Replace(e.Data.Problem.text())
		if e.Data.Reason == e.Data.Problem.Detail {
			e.Data.Reason = text
		}
		facts.Restored = true
		e.Data.Problem = withFacts(facts, text).cleaned()
		tr.Ticket.Problem = e.Data.Problem
		tr.Ticket = tr.Ticket.applyEnding(*e)
	}
	return tr, refusal
}

// NotReplaceable returns the refusal to let another ticket take the place of one that [Ticket.MayHaveBeenMade].
func (t Ticket) NotReplaceable() error {
	return refuse(CodeConflict, "the call of ticket %s may already have been sent, because the database was restored to an earlier state, "+
		"so no other ticket can replace it. Check the upstream, cancel that ticket, and submit a new call if one is still needed", t.ID)
}

// restoreSendIntent records a send intent again, after a restore has lost the original.
func (t Ticket) restoreSendIntent(actor Actor, worker string, now time.Time) *change {
	c := t.change(actor, now)
	if t.Worker != "" && t.Worker != worker { // the restore also lost the release of that claim
		c.record(EventClaimReleased, t.State, Data{Epoch: t.Epoch, Worker: t.Worker, Reason: "another worker has made the call", Cause: outcome.TraceLost})
	}
	if t.Worker != worker {
		c.record(EventClaimed, t.State, Data{Epoch: t.Epoch + 1, Worker: worker})
	}
	c.record(EventExecuting, Executing, Data{
		Epoch: c.ticket.Epoch, Worker: worker, Digest: t.Digest, Reason: "the database was restored to a state before this call",
	})
	return c
}

// LacksIntent reports whether the ticket waits for an attempt, and has no record of the one that a claim has made.
func (t Ticket) LacksIntent(epoch int64) bool {
	return t.AwaitsSend() && t.Attempts.last().Epoch < epoch
}

// FinishUntraced is FinishExecution for a call that worker has sent, but that the database shows as unsent because it
// was restored since. It returns CodeConflict if the database does not show that, or if nothing was sent.
func (t Ticket) FinishUntraced(worker string, o Outcome, now time.Time) (Transition, error) {
	if worker == "" || !t.AwaitsSend() || o.clean().Kind == NotSent {
		return Transition{}, refuse(CodeConflict, "no record of a call was lost: the ticket is %s", t.State)
	}
	begun := t.restoreSendIntent(Actor{Kind: ActorWorker, Name: worker, Via: "job"}, worker, now).done()
	tr, err := begun.Ticket.FinishExecution(begun.Ticket.Epoch, worker, o, now)
	return begun.Then(tr), err
}
