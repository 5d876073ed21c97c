package approvals

import (
	"maps"
	"strings"
)

// recordDelegates adds the current delegates of the stage's absent approvers to the plan, and has them notified. The
// directory alone decides who is a delegate. The plan's copy lets them find the ticket, and lets an auditor check
// their decisions.
func (c *change) recordDelegates(dir Directory) {
	t := c.ticket
	away := dir.absent()
	if len(away) == 0 || !t.State.Open() || !t.Plan.frozen() {
		return
	}
	self, restricted := t.Barred(dir), t.restrict(dir)
	added := make(map[string]string)
	var texts []string
	for _, absent := range away {
		to := dir.delegate(absent)
		isNew := to != "" && t.Plan.Delegates[absent] != to
		if !isNew || self[absent] || self[to] || t.spent(absent, dir) || len(t.setsWith(absent, restricted)) == 0 {
			continue
		}
		added[absent] = to
		texts = append(texts, to+" decides for "+absent)
	}
	if len(added) == 0 {
		return
	}
	c.record(EventDelegated, t.State, Data{
		Stage: &t.Stage, Delegates: added, Asked: sortedUnion(nil, maps.Values(added)), Reason: cleanDetail(strings.Join(texts, ", ")),
	})
	c.notify()
	c.updateCard()
}

// applyDelegated adds the delegates of an event to the plan.
func (t Ticket) applyDelegated(e Event) Ticket {
	all := make(map[string]string)
	maps.Copy(all, t.Plan.Delegates)
	maps.Copy(all, e.Data.Delegates)
	t.Plan.Delegates = all
	return t
}
