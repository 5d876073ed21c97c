package render

import (
	"slices"

	"countersign/approvals"
	"countersign/internal/call/briefing"
	"countersign/internal/call/display"
)

// This file decides what a message may show. A view from [NewView] is masked already, and so is all that is added to it. A
// renderer therefore needs no care. A dialog, which only one person reads, calls [View.inFull].

// masking is what [masked] has done to a view.
type masking struct {
	display.Secrets
	// These are the view's fields with their secrets.
	ticket   approvals.Ticket
	pinned   []approvals.PinnedValue
	answered []approvals.Question
	briefing *briefing.Briefing
}

// masked returns a view without its ticket's secrets and sensitive body.
func masked(v View) View {
	if v.masking != nil {
		return v
	}
	m := &masking{ticket: v.Ticket, pinned: v.Pinned, answered: v.Answered}
	v.masking, v.cached = m, nil
	v.Ticket, m.Secrets = display.ForMessage(m.ticket, v.replaced...)
	v.Pinned, v.Answered = m.Pins(v.Pinned), slices.Clone(v.Answered)
	for i, q := range v.Answered {
		v.Answered[i] = m.Question(q)
	}
	if v.briefing != nil {
		v = Briefed(v, *v.briefing)
	}
	if v.form != nil {
		v = WithForm(v, *v.form)
	}
	return v
}

// inFull returns the view with all that [masked] has left out. Record the view of a sensitive body before you show it.
func (v View) inFull() View {
	if m := v.masking; m != nil {
		v.Ticket, v.Pinned, v.Answered, v.briefing = m.ticket, m.pinned, m.answered, m.briefing
		v.masking, v.cached = nil, nil
	}
	return v
}

// WithTicket returns a masked view with another ticket.
func WithTicket(v View, t approvals.Ticket) View {
	v = v.inFull()
	v.Ticket, v.cached, v.cachedObstacle = t, nil, nil
	return masked(v)
}

// WithReplaced returns a view whose texts also lack the secrets of the ticket that its own superseded.
func WithReplaced(v View, replaced []approvals.Ticket) View {
	if len(replaced) == 0 {
		return v
	}
	v = v.inFull()
	v.replaced = replaced
	return masked(v)
}

// Briefed returns the view with the briefing of its ticket.
func Briefed(v View, b briefing.Briefing) View {
	v.briefing = &b
	if v.masking != nil {
		m := *v.masking
		m.briefing = &b
		v.masking, v.briefing = &m, new(briefing.Masked(b, m.Secrets))
	}
	return v
}

// withItems returns the view with a part of its own [View.items], which need no further masking.
func (v View) withItems(items briefing.Briefing) View {
	v.briefing = &items
	return v
}

// WithForm returns the view for the requester of a form's ticket.
func WithForm(v View, f FormView) View {
	f.Values = slices.Clone(f.Values)
	if v.lacksBody() {
		f.Values = nil
	}
	for i, value := range f.Values {
		f.Values[i].Text = v.secrets().Field(value.Label, value.Text)
	}
	v.form = &f
	return v
}

// Untitled returns the view for a channel in which the ticket's title must not appear. Its messages name the rule instead.
func Untitled(v View) View {
	v.untitled = true
	return v
}

// secrets masks a text that comes from an event, and not from the view.
func (v View) secrets() display.Secrets {
	if v.masking == nil {
		return display.Secrets{}
	}
	return v.masking.Secrets
}

// masksSecret reports whether the view lacks a value that an approver must see.
func (v View) masksSecret() bool { return v.secrets().Masks }

// lacksBody reports whether the view leaves out a sensitive body.
func (v View) lacksBody() bool { return v.secrets().Sensitive }

// NamedIn returns the ids of the tickets whose summaries a message about a batch can quote. Their secrets are found only if
// the batch has their calls.
func NamedIn(b Batch) (ids []string) {
	waiting := b.Waiting()
	listed, named := failuresFirst(b.Tickets)
	for _, t := range slices.Concat(waiting[:min(len(waiting), maxPreviewed)], listed[:named]) {
		ids = append(ids, t.ID)
	}
	return ids
}
