package approvals

import (
	"maps"
	"time"
)

// WithReport adds values for [Plan.ResponseReport] to the result of a finding on t, or of [Ticket.Resolve]. They replace
// earlier values. A resolution carries them itself. Otherwise new values get the event ticket.reported, even if the
// finding was a repeat.
func (tr Transition) WithReport(t Ticket, values map[string]any, actor Actor, reason string, now time.Time) Transition {
	values = maps.Clone(values)
	maps.DeleteFunc(values, func(name string, value any) bool { return t.Reported[name] == value })
	if len(values) == 0 {
		return tr
	}
	if len(tr.Events) == 1 && tr.Events[0].Type == EventResolved { // its callback must have the values
		resolved := tr.Events[0]
		resolved.Data.Report = values
		tr.Ticket, tr.Events = t.apply(resolved), []Event{resolved}
		return tr
	}
	if !tr.Empty() {
		t = tr.Ticket
	}
	c := t.change(actor, now)
	c.record(EventReported, t.State, Data{Report: values, Reason: reason})
	out := tr.Then(c.done())
	out.Finding = tr.Finding
	return out
}

// merged returns the values of both maps. Those of newer win.
func merged(older, newer map[string]any) map[string]any {
	all := make(map[string]any)
	maps.Copy(all, older)
	maps.Copy(all, newer)
	return all
}
