package approvals

import (
	"slices"
	"time"

	"countersign/approvals/outcome"
)

// Lapsed reports whether the ticket has recorded that this approval no longer counts.
func (d Decision) Lapsed() bool { return !d.LapsedAt.IsZero() }

// ApprovalsHold reports whether the ticket's approvals, or those of the grant that it uses, meet both its own plan and
// today's. It does not check the ticket's state or its deadlines.
func (t Ticket) ApprovalsHold(dir Directory, today Plan, now time.Time) bool {
	dir = dir.At(now)
	if t.UsesGrant() {
		return t.grantFails(dir, today) == ""
	}
	_, unmet := t.firstUnmetStage(dir)
	return !unmet && t.demandsMore(today, dir) == ""
}

// recordLapses records each approval that has stopped counting, and each that counts again. The record follows
// [Ticket.Tally] and never overrules it, so a membership that was missing for a moment does not cost an approval.
//
// Nothing lapses after the send intent, because the record says which approvals the call was sent with.
func (c *change) recordLapses(dir Directory) {
	t := c.ticket
	for i, counts := range t.counting(dir) {
		d := t.Decisions[i]
		data := Data{Stage: &d.Stage, Number: i + 1}
		switch {
		case counts && d.Lapsed():
			c.lateReturn = c.lateReturn || t.returnsLate(d, c.now)
			data.Reason = cleanDetail(d.describe() + " counts again")
			c.record(EventApprovalRestored, t.State, data)
		case !counts && !d.Lapsed() && t.ExecutionStartedAt.IsZero():
			data.Reason = cleanDetail(d.describe() + " no longer counts: " + t.whyLapsed(d, dir))
			c.record(EventApprovalLapsed, t.State, data)
		default:
			continue
		}
		if !t.State.Open() { // the outcome or the reopening follows, and updates the card
			continue
		}
		c.updateCard()
		if !counts && d.Verdict == Approve && d.Stage == t.Stage {
			c.notify() // people who were not needed may be needed now
		}
	}
}

// counting reports for each of the ticket's decisions whether it counts now. A denial does not lapse.
func (t Ticket) counting(dir Directory) []bool {
	out := make([]bool, len(t.Decisions))
	tallies := make(map[int]Tally)
	for i, d := range t.Decisions {
		switch d.Verdict {
		case Approve:
			if _, known := tallies[d.Stage]; !known {
				tallies[d.Stage] = t.Tally(d.Stage, dir)
			}
			out[i] = slices.ContainsFunc(tallies[d.Stage].Sets, func(set SetTally) bool { return slices.Contains(set.By, d.Person) })
		case GlassBroken:
			out[i] = i == len(t.Decisions)-1 && t.bypassCounts(dir)
		case Deny:
			out[i] = true
		}
	}
	return out
}

// bypassCounts reports whether the last decision broke the glass, and meets the stages by itself.
func (t Ticket) bypassCounts(dir Directory) bool {
	t.Decisions = t.Decisions[len(t.Decisions)-1:]
	_, unmet := t.firstUnmetStage(dir)
	return !unmet
}

// describe names an approval in a sentence.
func (d Decision) describe() string {
	switch {
	case d.Verdict == GlassBroken:
		return "the break-glass approval of " + d.Person
	case d.For != "":
		return "the approval of " + d.Person + " for " + d.For
	}
	return "the approval of " + d.Person
}

// whyLapsed says why an approval does not count.
func (t Ticket) whyLapsed(d Decision, dir Directory) string {
	if why := dir.whyVoid(d); why != "" {
		return why
	}
	self := t.Barred(dir)
	for _, person := range []string{d.Person, d.principal()} {
		switch why := dir.Inactive[dir.CurrentName(person)]; {
		case why != "":
			return person + " is inactive (" + why + ")"
		case !dir.active(person):
			return person + " is no longer known to Countersign"
		case self[person]:
			return person + " now counts as the requester"
		}
	}
	if d.Stage < 0 || d.Stage >= len(t.Plan.Stages) { // the rows were edited; the proof before the send reports that
		return "the plan lacks its stage"
	}
	inStage := t
	inStage.Stage = d.Stage
	switch {
	case dir.revoked(d):
		return "the passkey that signed it was revoked"
	case d.Verdict == GlassBroken && !t.mayBypass(d.Person, t.Plan, dir):
		return d.Person + " may no longer break the glass for this request"
	case d.Verdict == GlassBroken:
		return "the request needs approval again"
	case d.For != "" && !dir.delegationHolds(d):
		return d.Person + " is no longer the delegate of " + d.For
	case t.secondVote(d, dir) && t.placeShared(d, dir):
		return "the place of " + d.principal() + " had already been used, under another name"
	case t.secondVote(d, dir):
		return d.Person + " had already decided with another Slack account or name"
	case slices.Equal(d.Groups, []string{RequestersManager}) && !t.restrict(dir).has(RequestersManager, d.principal()):
		return d.principal() + " is no longer the requester's manager"
	case len(inStage.setsWith(d.principal(), t.restrict(dir))) == 0:
		return d.principal() + " is no longer an approver of this stage"
	}
	return "the approver sets that include " + d.principal() + " are complete without it"
}

// applyLapse marks the decision that an event names, or removes its mark.
func (t Ticket) applyLapse(e Event) Ticket {
	at := time.Time{}
	if e.Type == EventApprovalLapsed {
		at = e.At
	}
	t.Decisions = slices.Clone(t.Decisions)
	t.Decisions[e.Data.Number-1].LapsedAt = at
	return t
}

// recheck records the approvals that have lapsed, and then applies [Ticket.recheck]. With an error, it returns the whole
// transition. Otherwise the caller goes on with c.
func (c *change) recheck(dir Directory, today Plan, now time.Time) (Transition, error) {
	before := c.ticket
	c.recordLapses(dir)
	if before.State == Approved && c.revives() && before.lacksRecordedApproval() { // it could not reopen
		failed := c.ticket.failUnsent(c.actor, outcome.ApprovalWithdrawn, revivalDetail, now)
		return c.done().Then(failed), refuse(CodeConflict, "an approval had lapsed for more than a minute")
	}
	refusal, err := c.ticket.recheck(c.actor, dir, today, now)
	if err != nil && !refusal.Empty() {
		return c.done().Then(refusal), err
	}
	return Transition{}, err
}
