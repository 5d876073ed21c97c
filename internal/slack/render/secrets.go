package render

import (
	"slices"

	"countersign/approvals"
	"countersign/internal/call/secrets"
)

// masking is what [View.masked] has done to a view.
type masking struct {
	secrets.Found
	// whole is the ticket with its secrets.
	whole approvals.Ticket
}

// masked returns the view for a message, without the ticket's secrets. A dialog has them, because only one person reads it.
func (v View) masked() View {
	if v.masking != nil {
		return v
	}
	m := &masking{whole: v.Ticket}
	v.masking = m
	v.Ticket, m.Found = secrets.Mask(m.whole)
	v.Pinned = m.Pins(v.Pinned)
	if v.briefing != nil {
		items := slices.Clone(*v.briefing)
		for i := range items {
			items[i].Changes = m.Changes(items[i].Changes)
		}
		v.briefing = &items
	}
	if v.form != nil {
		form := *v.form
		form.Values = slices.Clone(form.Values)
		for i := range form.Values {
			form.Values[i].Text = m.Scrub(form.Values[i].Text)
		}
		v.form = &form
	}
	return v
}

// unmasked returns the view with the ticket as it is stored.
func (v View) unmasked() View {
	if v.masking != nil {
		v.Ticket, v.masking = v.masking.whole, nil
	}
	return v
}

// masksSecret reports whether the view lacks a value that an approver must see.
func (v View) masksSecret() bool { return v.masking != nil && v.masking.Masks }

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
