package approvals

import (
	"slices"
	"time"

	"countersign/approvals/outcome"
)

// People give up on a ticket that says it needs an approval, and ask again. If a lapsed approval then completed the old
// ticket, the call would be sent twice. So that ticket ends instead.

// lapseGrace is how long a ticket may lack an approval, and still be sent when it counts again. It covers a membership that
// is missing for a moment.
const lapseGrace = time.Minute

const (
	askAgain      = "; ask again if the call is still needed"
	revivalDetail = "a lapsed approval became valid again only after more than a minute, so it does not send the call; nothing was sent" + askAgain
)

// returnsLate reports whether a lapsed approval that counts again now has been missed for more than lapseGrace. Lapses can
// overlap, so it also measures how long an open ticket has gone without an approval.
func (t Ticket) returnsLate(d Decision, now time.Time) bool {
	var waitsSince time.Time
	for _, other := range t.Decisions {
		if other.Verdict != Deny {
			waitsSince = other.At
		}
	}
	if t.Plan.Reopened > 0 { // it needed no approval before that
		waitsSince = later(waitsSince, t.StageSince)
	}
	waitedLong := t.State.Open() && now.Sub(waitsSince) > lapseGrace
	return waitedLong || now.Sub(d.LapsedAt) > lapseGrace
}

// revives reports whether an approval has returned late in this change, and no person has approved in it.
func (c *change) revives() bool {
	return c.lateReturn && !slices.ContainsFunc(c.events, func(e Event) bool {
		return e.Type == EventDecided && e.Data.Decision.Verdict == Approve
	})
}

// hidesItsWait reports whether a reopened ticket that has just entered a stage could be sent within the grace of another
// lapse. The new stage has reset the time by which [Ticket.returnsLate] would refuse that.
func (t Ticket) hidesItsWait(now time.Time) bool {
	return t.Plan.Reopened > 0 && slices.ContainsFunc(t.Decisions, func(d Decision) bool {
		return d.Lapsed() && now.Sub(d.LapsedAt) <= lapseGrace
	})
}

// lacksRecordedApproval reports whether a stage is unmet by the ticket's own record, and no break glass stands in for it.
func (t Ticket) lacksRecordedApproval() bool {
	if d, ok := t.bypass(); ok {
		return d.Lapsed()
	}
	for i := range t.Plan.Stages {
		if !t.RecordedTally(i).Met() {
			return true
		}
	}
	return false
}

// endRevived cancels an open ticket. The timer is the actor, because no person has withdrawn it.
func (c *change) endRevived() {
	c.actor = timer
	c.cancelUnsent(outcome.ApprovalWithdrawn, revivalDetail)
}
