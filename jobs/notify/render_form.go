package notify

import (
	"cmp"

	"countersign/approvals"
	"countersign/approvals/extid"
	"countersign/db/slackstate"
	"countersign/internal/form"
	"countersign/internal/slack/render"
)

// formView returns what the requester of a form's ticket is shown of the form, but for its answer. It returns false for
// any other ticket.
func (p *Planner) formView(s snapshot) (render.FormView, bool) {
	t, config := s.ticket, p.c.Policy()
	if t.Plan.Form() == "" {
		return render.FormView{}, false
	}
	f, _ := config.Form(t.Plan.Form())
	record, kept := form.RecordOf(t)
	if !kept {
		record = form.Record{Title: cmp.Or(f.Title, t.Plan.Form()), Values: form.Values(f.Fields, t.Call.FormValues)}
	}
	person := s.dir.CurrentName(t.OnBehalfOf)
	readers := config.ReachableOperators()
	if _, unlisted := extid.Account(person); !unlisted && len(config.Logins()) > 0 {
		readers = append(readers, person)
	}
	return render.FormView{
		Title: record.Title, Values: record.Values,
		Readers: approvals.Names(s.dir.Members(readers)), Secret: config.ResultIsSecret(t),
		Again: form.Repeatable(t) && config.MayUseForm(person, f),
	}, true
}

// requesterView is [Planner.view] for a direct message to a requester. Those about a form's ticket are in plain words.
func (p *Planner) requesterView(s snapshot, card slackstate.Card) render.View {
	v := p.view(s, card)
	if f, isForm := p.formView(s); isForm {
		return render.WithForm(v, f)
	}
	return v
}
