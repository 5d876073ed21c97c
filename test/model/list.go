package model

import (
	"fmt"

	"countersign/approvals"
)

// decideFromList approves the stage that a batch's list showed.
func decideFromList(t approvals.Ticket, stage int, s inputs) (approvals.Transition, error) {
	return t.Decide(approvals.Actor{Kind: approvals.ActorPerson, Name: "fay"}, approvals.Decision{
		Person: "fay", Verdict: approvals.Approve, Stage: stage, Digest: t.Digest,
	}, s.dir, s.now)
}

// list adds the steps in which fay opens a batch's list with the ticket, and submits it. The submission may come at any
// later time, and any number of times, because it is retried after a crash. The other tickets of the list have their own
// transitions and cannot affect this one.
func (e *explorer) list(w world) {
	before := e.tickets[w.ticket]
	if !e.machine.config.Listed {
		return
	}
	if w.listed == 0 {
		if before.State.Open() {
			w.listed = int8(before.Stage + 1) //nolint:gosec // small
			e.step(edge{label: "fay opens a list", to: w})
		}
		return
	}
	shown := int(w.listed - 1)
	got := e.advance(w, "list", "fay", w.listed, func(t approvals.Ticket, s inputs) (approvals.Transition, error) {
		return e.machine.fromList(t, shown, s)
	})
	if !got.changed || got.refused {
		return
	}
	if before.Stage != shown {
		got.violation = fmt.Sprintf("a list that showed stage %d approved stage %d", shown+1, before.Stage+1)
	}
	e.after("fay approves the list", w, got, false)
}

// listMutant is a bug in the handling of lists.
func listMutant() Mutant {
	return Mutant{Name: "a list approves whichever stage is current", needs: Config{Listed: true, Reloads: 1}, apply: func(m *machine) {
		m.fromList = func(t approvals.Ticket, _ int, s inputs) (approvals.Transition, error) {
			return decideFromList(t, t.Stage, s)
		}
	}}
}
