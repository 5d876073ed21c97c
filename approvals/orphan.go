package approvals

import (
	"time"

	"countersign/approvals/outcome"
)

// A ticket is an orphan while the configuration lacks its caller or its requester. The edit may be a mistake, so nothing
// happens to the ticket that undoing the edit could not undo.

// ReassessOrphan is [Ticket.Reassess] for a ticket that may be an orphan. missing names what the configuration lacks, such
// as "caller payroll", or is "". An open orphan stalls until nothing is missing. It still expires.
func (t Ticket) ReassessOrphan(missing string, dir Directory, now time.Time) (Transition, error) {
	waits := t.State.Open() && now.Before(t.ExpiresAt)
	reason := cleanDetail(outcome.ConfigLacks + missing)
	c := t.change(timer, now)
	switch {
	case missing == "" && waits && t.Stalled.IsOrphan():
		c.record(EventUnstalled, t.State, Data{Stage: &t.Stage, Reason: "its caller and its requester are in the configuration again"})
		c.updateCard()
		dir = dir.At(c.now)
		c.settle(dir)
		c.reassess(dir)
	case missing == "", t.State.Open() && !waits:
		return t.Reassess(dir, now)
	case waits && !t.Stalled.IsOrphan():
		c.record(EventStalled, t.State, Data{Stage: &t.Stage, Reason: reason, Cause: outcome.Orphan})
		c.notify()
		c.updateCard()
	}
	return c.done(), nil
}
