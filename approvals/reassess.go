package approvals

import (
	"cmp"
	"time"

	"countersign/approvals/outcome"
)

// Reassess re-evaluates an open ticket after membership changed. If the existing votes now meet the stage, the ticket
// advances, because there may be no one left to vote. If the current approvers can no longer complete the stage, the
// next tier fires at once. If no one can, the ticket is marked stalled and the caller is notified. Approvals that
// have lapsed and new delegates are recorded. Otherwise nothing changes. If an approval that was missed for more than a
// minute would complete the ticket, the ticket is cancelled instead.
//
// An approved ticket that waits to be sent is reopened if its approvals no longer meet a stage. Otherwise Reassess returns
// CodeConflict if the ticket is not open. It expires an open ticket that is past its deadline.
func (t Ticket) Reassess(dir Directory, now time.Time) (Transition, error) {
	if tr := t.reopenIfUnmet(dir.At(now), now); !tr.Empty() {
		return tr, nil
	}
	if !t.State.Open() {
		return Transition{}, refuse(CodeConflict, "the ticket is %s", t.State)
	}
	if !now.Before(t.ExpiresAt) {
		return t.Expire(now)
	}
	c := t.change(timer, now)
	dir = dir.At(c.now)
	c.settle(dir)
	c.reassess(dir)
	return c.done(), nil
}

// reopenIfUnmet does early what the claim would do for an approved ticket that has lost an approval.
func (t Ticket) reopenIfUnmet(dir Directory, now time.Time) Transition {
	waits := t.State == Approved && t.Worker == "" && now.Before(t.ExecuteBy)
	if !waits || t.UsesGrant() {
		return Transition{}
	}
	stage, unmet := t.firstUnmetStage(dir)
	if !unmet {
		return Transition{}
	}
	c := t.change(timer, now)
	c.recordLapses(dir)
	return c.done().Then(c.ticket.reopenUnmet(timer, stage, dir, now))
}

// reassess fires the tiers of an open ticket until its approvers can complete the stage, and then updates the stall.
// It also records lapsed approvals and new delegates. An entered absence fires no tier, or a person could lower their
// own quorum. An orphan keeps its stall; see [Ticket.ReassessOrphan].
func (c *change) reassess(dir Directory) {
	for c.ticket.State.Open() && !c.ticket.Stalled.IsOrphan() {
		c.recordLapses(dir)
		c.recordDelegates(dir)
		ticket, present := c.ticket.asIfPresent(dir)
		missing := ticket.remaining(present, true).shortfall(1)
		if missing == nil || c.ticket.tiersOf(c.ticket.Stage) >= len(c.ticket.Plan.Stages[c.ticket.Stage].Escalate) {
			c.updateStall(dir)
			return
		}
		c.escalate(dir, outcome.OutOfReach, "out of reach: "+missing.String()+" by the current approvers"+c.ticket.whyNoManager(present))
		c.settle(dir)
		c.resetTimer()
	}
}

// updateStall records whether the rest of the plan can still be met. That includes an earlier stage that has lost an approval.
func (c *change) updateStall(dir Directory) {
	t := c.ticket
	rest := t.remaining(dir.returningWithin(t.ExpiresAt.Sub(c.now)), false)
	for _, d := range t.Decisions {
		if d.Lapsed() {
			rest.stage = min(rest.stage, d.Stage)
		}
	}
	missing := rest.shortfall(maxScenarios)
	switch {
	case missing != nil && t.Stalled == nil:
		reason := cleanDetail(missing.String() + " by the remaining approvers" + cmp.Or(t.whyNoManager(dir), rest.whoIsAway()) + t.whyRenamed(dir))
		c.record(EventStalled, t.State, Data{Stage: &t.Stage, Reason: reason, Cause: outcome.TooFewApprovers})
		c.notify()
		c.updateCard()
	case missing == nil && t.Stalled != nil:
		c.record(EventUnstalled, t.State, Data{Stage: &t.Stage})
		c.updateCard()
	}
}

// remaining returns the feasibility check for the rest of the plan, or for only the current stage with its current
// approvers.
func (t Ticket) remaining(dir Directory, currentOnly bool) feasibility {
	return feasibility{
		plan: t.Plan, stage: t.Stage, tiers: t.Tiers, votes: t.Decisions, self: t.Barred(dir), dir: t.restrict(dir), currentOnly: currentOnly,
	}
}
