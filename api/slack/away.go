package slack

import (
	"context"
	"fmt"
	"log/slog"
	"strings"
	"time"

	"countersign/api/actions/refusal"
	"countersign/approvals"
	"countersign/approvals/absence"
	"countersign/approvals/extid"
	"countersign/internal/slack/inbound"
	"countersign/internal/slack/render"
	"countersign/internal/slack/webapi"
	"countersign/internal/text/plural"
	"countersign/policy"
)

// readAway reads a person's entered absence. account is the stored name under which it is kept.
func (d *Desk) readAway(ctx context.Context, config *policy.Config, person string) (a render.Away, account string, _ error) {
	stored, err := d.store.Absences(ctx)
	if err != nil {
		return a, "", err
	}
	dir := config.Directory()
	account = absence.AccountOf(dir, person, stored)
	a = render.Away{Person: person, Directory: dir, Now: d.c.Now()}
	if stored[account].Ahead(a.Now) {
		a.Dates = stored[account]
	}
	if dir.Delegates[person] == "" {
		key := strings.TrimPrefix(person, extid.Person(""))
		a.NoDelegate = "To enter an absence, you need a delegate. Ask " + refusal.Operator(config) + " to add “" + key +
			": NAME” under delegates in the configuration. NAME stands in for you, and must be listed under people."
	} else {
		a.Short = config.ShortWhileAway(person, a.Remaining(a.Now))
	}
	return a, account, nil
}

// offerAway handles /approvals away.
func (d *Desk) offerAway(ctx context.Context, v viewer, c inbound.Command) (render.Message, string, error) {
	a, _, err := d.readAway(ctx, v.config, v.person.Name)
	if err != nil {
		return render.Message{}, "", err
	}
	if a.NoDelegate != "" && !a.Ahead(a.Now) {
		return render.Saying(a.Status()), outcomeRefused, nil
	}
	if err := d.c.Client.OpenView(ctx, c.TriggerID, render.AwayModal(a)); err != nil { // the trigger lasts only 3 s
		d.c.Logger.WarnContext(ctx, "cannot open a form for a command", slog.Any("error", err))
		return render.AwayOffer(a), outcomeListed, nil
	}
	return render.Message{}, outcomeOpened, nil
}

// handleAway opens or submits the form for an absence, or ends the absence. A user can change only their own.
func (d *Desk) handleAway(ctx context.Context, in *interaction) error {
	if err := d.resolveUser(ctx, in, FreshNeed{}); err != nil {
		return err
	}
	if why := in.dir.Inactive[in.actor.Name]; in.refusal == nil && why != "" {
		in.refuse(why, "")
	}
	if in.refusal != nil {
		in.userText = "Your absence was not changed, because " + in.refusal.Message + "."
		return in.refusal
	}
	a, account, err := d.readAway(ctx, in.config, in.actor.Name)
	switch {
	case err != nil:
		return err
	case in.ActionID == render.ActionAway:
		return d.openModal(ctx, in, render.AwayModal(a), nil)
	case in.ActionID == render.ActionBack:
		return d.endAbsence(ctx, in, a, account)
	}
	return d.enterAbsence(ctx, in, a, account)
}

// enterAbsence applies a submitted form.
func (d *Desk) enterAbsence(ctx context.Context, in *interaction, a render.Away, account string) error {
	if a.NoDelegate != "" {
		in.refuse("the person has no delegate", "Your absence was not changed. "+a.NoDelegate)
		return in.refusal
	}
	zone, err := webapi.TimeZone(ctx, d.c.Client, in.User.ID)
	if err != nil {
		return fmt.Errorf("look up the user's time zone: %w", err)
	}
	days, lost := in.Entered()
	for _, name := range lost { // Slack can omit a day that the person left as it was
		days[name] = map[string]string{render.FirstDay: a.First, render.LastDay: a.Last}[name]
	}
	err = d.updateAbsence(ctx, in, account, func(current absence.Dates, now time.Time) (absence.Dates, error) {
		next, mistake := absence.Enter(current, days[render.FirstDay], days[render.LastDay], zone, now)
		if mistake != nil {
			in.userText = "Not saved: " + mistake.Error() + "."
			return next, &approvals.Error{Code: approvals.CodeInvalid, Message: mistake.Error()}
		}
		a.Dates = next
		return next, nil
	})
	if err != nil {
		return err
	}
	a.Short = in.config.ShortWhileAway(a.Person, a.Remaining(a.Now))
	in.userText = "Saved, for the time zone " + zone.String() + ". " + a.Status() + d.stalledBy(ctx, a)
	if delegate := in.dir.Delegates[a.Person]; in.dir.SlackID(delegate) == "" {
		in.userText += "\nCountersign knows no Slack account of " + delegate + ", so tell them yourself."
	}
	in.next = new(render.Notice(in.userText))
	return nil
}

// stalledBy tells of the waiting requests that an absence stalls, or returns "".
func (d *Desk) stalledBy(ctx context.Context, a render.Away) string {
	in := d.inbox(viewer{dir: a.Directory.At(a.Now), person: a.Directory.People[a.Person]})
	list, err := in.StalledBy(ctx, a.Remaining(a.Now))
	if err != nil { // the absence is saved, and each card shows its stall
		d.c.Logger.WarnContext(ctx, "cannot count the tickets that an absence stalls", slog.Any("error", err))
	}
	if len(list.Tickets) == 0 {
		return ""
	}
	count := plural.Count(len(list.Tickets), "waiting request", "waiting requests")
	if list.Cut {
		count = "At least " + count
	}
	return "\n" + count + " cannot be approved without you. Decide before your absence begins, or end it with /approvals away."
}

// endAbsence handles I'm back, and shows the result in place of the form.
func (d *Desk) endAbsence(ctx context.Context, in *interaction, a render.Away, account string) error {
	none := func(absence.Dates, time.Time) (absence.Dates, error) { return absence.Dates{}, nil }
	if err := d.updateAbsence(ctx, in, account, none); err != nil {
		return err
	}
	a.Dates, a.Short = absence.Dates{}, nil
	in.userText = a.WithCaveats("The absence that you entered has ended.", a.Person)
	if in.late { // finishInteraction replies
		return nil
	}
	return d.outlastAck(ctx, in, func(ctx context.Context, in *interaction) error {
		d.reply(ctx, in, in.userText)
		return nil
	})
}

// updateAbsence stores a change. This process applies it at once, and the others with their next tick or vote.
func (d *Desk) updateAbsence(ctx context.Context, in *interaction, account string, decide func(absence.Dates, time.Time) (absence.Dates, error)) (err error) {
	own, _ := extid.Account(account)
	update := absence.Update{Account: account, Inbound: in.key, By: in.actor, Delegate: in.dir.Delegates[in.actor.Name], Told: []string{own}, Decide: decide}
	if id := in.dir.SlackID(update.Delegate); id != "" {
		update.Told = append(update.Told, id)
	}
	if in.markedDone, err = d.store.UpdateAbsence(ctx, update); err != nil {
		in.markedDone = false
		return err
	}
	if _, err := d.c.Fresh(ctx, FreshNeed{}); err != nil {
		d.c.Logger.WarnContext(ctx, "cannot load a changed absence; the next refresh loads it", slog.Any("error", err))
	}
	return nil
}
