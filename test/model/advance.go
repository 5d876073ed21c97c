package model

import (
	"fmt"

	"countersign/approvals"
)

// call identifies a verb with its inputs. Verbs are pure, so each result is computed once.
type call struct {
	verb        string
	ticket, old int32
	who         string
	epoch       int8
	clock       int8
	policy      int8
	gone        bool
	revoked     bool
}

// result is the outcome of a verb: the ticket after it, whether it changed, and whether the verb was refused.
type result struct {
	ticket    int32
	changed   bool
	refused   bool
	violation string
}

// stale names a mutant's verb, which runs on an earlier read of the ticket.
const stale = "a stale approve"

type verb func(t approvals.Ticket, s inputs) (approvals.Transition, error)

// advance models db.Store.Advance: it locks the ticket, calls the verb and commits the result in one step.
func (e *explorer) advance(w world, name, who string, epoch int8, do verb) result {
	key := call{name, w.ticket, w.old, who, epoch, w.clock, w.policy, w.gone, w.revoked}
	if got, known := e.results[key]; known {
		return got
	}
	got := e.commit(w, name, who, epoch, do)
	if got.violation != "" {
		got.violation = name + ": " + got.violation
	}
	e.results[key] = got
	return got
}

func (e *explorer) commit(w world, name, who string, epoch int8, do verb) result {
	before := e.tickets[w.ticket]
	read := before
	if name == stale {
		read = e.tickets[w.old]
	}
	c := e.machine.config
	tr, err := do(read, inputs{at(w.clock), people(w.gone), today(c, w.policy)})
	if tr.Empty() {
		return result{ticket: w.ticket, refused: err != nil}
	}
	tr = e.machine.store(before, tr)
	violation := checkNumbers(before, tr)
	if violation == "" {
		violation = checkChange(w, before, tr, who, epoch)
	}
	return result{ticket: e.intern(tr.Ticket), changed: true, refused: err != nil, violation: violation}
}

// checkChange returns the violation in a change of the ticket, or "".
func checkChange(w world, before approvals.Ticket, tr approvals.Transition, who string, epoch int8) string {
	after := tr.Ticket
	resolved := before.State == approvals.OutcomeUnknown && (after.State == approvals.Succeeded || after.State == approvals.Failed)
	// The claim and the send intent check that the approvers are still eligible.
	switch missing := missingApproval(after, 0, false); {
	case before.State.Final() && after.State != before.State && !resolved:
		return fmt.Sprintf("the final state changed from %s to %s", before.State, after.State)
	case after.State == approvals.Approved && before.State.Open() && missing != "":
		return "approved, and " + missing
	}
	for _, event := range tr.Events {
		if violation := checkEvent(w, before, event, who, epoch); violation != "" {
			return violation
		}
	}
	return ""
}

func checkEvent(w world, before approvals.Ticket, e approvals.Event, who string, epoch int8) string {
	switch e.Type { //nolint:exhaustive // only a worker's events are checked
	case approvals.EventExecuting:
		if missing := missingApproval(before, w.policy, w.gone); missing != "" && !before.UsesGrant() {
			return "the send intent was committed, and " + missing
		}
		if why := uncovered(w); why != "" && before.UsesGrant() {
			return "the send intent was committed, and " + why
		}
		if now := at(w.clock); !now.Before(before.ExecuteBy) || now.Before(before.NotBefore) {
			return "the send intent was committed too late or too early"
		}
	case approvals.EventSucceeded, approvals.EventClaimReleased, approvals.EventResolved:
		if who == "sweeper" {
			return ""
		}
	default:
		return ""
	}
	if e.Actor.Name != who || e.Data.Epoch != 0 && e.Data.Epoch != int64(epoch) {
		return fmt.Sprintf("%s is recorded for %s under claim %d, and %s did it under claim %d", e.Type, e.Actor.Name, e.Data.Epoch, who, epoch)
	}
	return ""
}
