package slack

import (
	"context"
	"errors"
	"log/slog"
	"slices"

	"countersign/api/actions/ask"
	"countersign/approvals"
	"countersign/approvals/extid"
	"countersign/internal/call/describe"
	"countersign/internal/form"
	"countersign/internal/slack/inbound"
	"countersign/internal/slack/render"
	"countersign/internal/slack/webapi"
	"countersign/policy"
)

const noForms = "There is no form for you. An operator can tell you which groups have one."

func formLinks(config *policy.Config, person string) (links []render.FormLink) {
	for _, f := range config.FormsFor(person) {
		links = append(links, render.FormLink{Name: f.Name, Title: f.Title})
	}
	return links
}

// formGroups lists the Slack user groups that decide who may use a form.
func formGroups(config *policy.Config, name string) (ids []string) {
	f, _ := config.Form(name)
	for _, group := range f.For {
		id := config.Directory().Live[group]
		if _, schedule := extid.Schedule(id); id != "" && !schedule && !slices.Contains(ids, id) {
			ids = append(ids, id)
		}
	}
	return ids
}

// newRequest handles /approvals new. It opens the named form, or else replies with buttons. key identifies the command.
func (d *Desk) newRequest(ctx context.Context, v viewer, c inbound.Command, key, name string) (render.Message, string, error) {
	links := formLinks(v.config, v.person.Name)
	sheet, err := ask.Open(v.config, v.person.Name, name, key)
	switch {
	case len(links) == 0:
		return render.Saying(noForms), outcomeRefused, nil
	case name == "":
		return render.FormList("Choose a form.", links), outcomeListed, nil
	case err != nil:
		return render.FormList("You have no form of that name. Choose one of these.", links), outcomeListed, nil //nolint:nilerr // the list is the reply
	}
	if err := d.c.Client.OpenView(ctx, c.TriggerID, render.FormModal(sheet)); err != nil { // the trigger lasts only 3 s
		d.c.Logger.WarnContext(ctx, "cannot open a form for a command", slog.Any("error", err))
		return render.FormList("Click to open the form.", []render.FormLink{{Name: sheet.Form, Title: sheet.Title}}), outcomeListed, nil
	}
	return render.Message{}, outcomeOpened, nil
}

// handleForm opens or submits a form. Neither has a card.
func (d *Desk) handleForm(ctx context.Context, in *interaction) error {
	if err := d.resolveUser(ctx, in, FreshNeed{Groups: formGroups(in.config, in.Form.Form)}); err != nil {
		return err
	}
	switch {
	case in.refusal != nil && in.userText != "":
		return in.refusal
	case in.refusal != nil:
		return in.formRefusal(ask.ErrNoForm)
	case in.Type == inbound.ViewSubmission:
		return d.submitForm(ctx, in)
	case in.Form.Form == render.AllForms:
		return d.openModal(ctx, in, render.FormsModal(formLinks(in.config, in.actor.Name)), nil)
	}
	sheet, err := ask.Open(in.config, in.actor.Name, in.Form.Form, in.key)
	if err != nil {
		return in.formRefusal(err)
	}
	return d.openModal(ctx, in, render.FormModal(sheet), nil)
}

// handleReopen opens the form of a ticket with its values, to change the request or to ask again.
func (d *Desk) handleReopen(ctx context.Context, in *interaction) error {
	reopen := d.asking.Change
	if in.ActionID == render.ActionAgain {
		reopen = ask.Again
	}
	sheet, err := reopen(in.config, in.actor.Name, in.ticket, in.key)
	if err != nil {
		return in.formRefusal(err)
	}
	if form.Hidden(in.ticket.Plan) {
		return d.openModal(ctx, in, render.FormInConsole(d.view(in, in.ticket), in.ActionID), nil)
	}
	if err := d.recordView(ctx, in, in.ticket); err != nil {
		return err
	}
	return d.openModal(ctx, in, render.FormModal(sheet), nil)
}

// formRefusal returns err, and words it for the user if it is a refusal.
func (in *interaction) formRefusal(err error) error {
	if refusal, ok := errors.AsType[*approvals.Error](err); ok {
		in.userText = "Nothing was submitted. " + describe.Capital(refusal.Message) + "."
	}
	return err
}

// errLongAck leaves a submit to [Desk.Work], which shows its result through the Web API.
var errLongAck = errors.New("the form is too long for an acknowledgement in Socket Mode")

// submitForm submits a form, and keeps the result for the reply. A retry is safe, because an opened form has one ticket.
func (d *Desk) submitForm(ctx context.Context, in *interaction) error {
	entered, lost := in.Entered()
	result, err := d.asking.Submit(ctx, in.config, in.actor, in.Form, entered, lost)
	if err != nil {
		return in.formRefusal(err)
	}
	if !in.late && in.transport == TransportSocket && !webapi.FitsAck(ackForm(result)) {
		return errLongAck
	}
	in.filled, in.card.TicketID, in.outcome = &result, result.Ticket.ID, "submitted"
	if result.Ticket.ID == "" {
		in.outcome = "not submitted"
	}
	return nil
}

// ackForm returns the response to a submitted form.
func ackForm(r ask.Result) []byte {
	if r.Ticket.ID == "" {
		return render.AckMistakes(r.Sheet)
	}
	return render.AckNotice(render.Submitted(r.Sheet, r.Ticket, r.Other))
}

// replyToForm is ackForm after Slack was acknowledged. The form has become a notice, so it is drawn again for a correction.
func (d *Desk) replyToForm(ctx context.Context, in *interaction) {
	r := in.filled
	if r.Ticket.ID != "" {
		d.reply(ctx, in, render.Submitted(r.Sheet, r.Ticket, r.Other))
		return
	}
	if d.c.Client.UpdateView(ctx, in.View.ID, "", render.FormRedrawn(r.Sheet)) != nil {
		d.reply(ctx, in, "Your form “"+r.Sheet.Title+"” was not submitted. "+r.Sheet.MistakeList())
	}
}
