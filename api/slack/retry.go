package slack

import (
	"cmp"
	"context"
	"errors"
	"log/slog"
	"time"

	"countersign/api/actions"
	"countersign/approvals"
	"countersign/db/slackstate"
	"countersign/internal/concurrency/sleep"
	"countersign/internal/deadline"
	"countersign/internal/slack/inbound"
	"countersign/internal/slack/render"
)

const (
	// workEvery is the polling interval for unfinished requests. workAfter is their minimum age: by then the receiving
	// process has acknowledged Slack or crashed.
	workEvery = time.Second
	workAfter = 3 * time.Second
	// finishWithin bounds one attempt. It is shorter than the request's lease.
	finishWithin = 12 * time.Second
	// maxAttempts bounds the attempts at one request, which take about five minutes in total.
	maxAttempts = 20
)

// Work finishes stored requests that were not completed in time, until ctx ends. Any number of processes may run it.
func (d *Desk) Work(ctx context.Context) {
	for range sleep.NowAndTicks(ctx, workEvery) {
		if work, err := d.c.Store.PendingWork(ctx, workEvery); err != nil || work.SlackRequests {
			d.processDue(ctx)
		}
	}
}

// processDue finishes the due requests one at a time, which keeps each user's actions in order.
func (d *Desk) processDue(ctx context.Context) {
	for ctx.Err() == nil {
		due, err := d.store.DueInbound(ctx, deadline.Of(workAfter), 1)
		if err != nil && ctx.Err() == nil {
			d.c.Logger.WarnContext(ctx, "cannot list unfinished Slack requests", slog.Any("error", err))
		}
		if len(due) == 0 {
			return
		}
		in := due[0]
		if err := d.Finish(ctx, in); err != nil && ctx.Err() == nil {
			d.c.Logger.WarnContext(ctx, "cannot finish a Slack request", slog.String("kind", in.Kind),
				slog.Int("attempt", in.Attempts), slog.Any("error", err))
		}
	}
}

// maxClickAge is the age after which a click no longer counts. Slack may have told the user that it failed, and they
// may have changed their mind.
const maxClickAge = 10 * time.Minute

const tooLate = "Countersign could not process your click within 10 minutes, so it was not counted. Please click again if you still want to."

// Finish processes a stored request and tells the user the result. It does nothing if the request is already done. An
// error means that the request should be retried. On the last attempt it gives up and returns nil.
func (d *Desk) Finish(ctx context.Context, in slackstate.Inbound) error {
	ctx, cancel := context.WithTimeout(ctx, finishWithin)
	defer cancel()
	r, err := parseEnvelope(Envelope{Kind: Kind(in.Kind), Transport: Transport(in.Transport), Key: in.Key, Body: in.Body})
	r.key = in.Key
	if err != nil {
		d.markDone(ctx, r, "unreadable") // another version stored it
		return nil
	}
	switch r.Kind {
	case KindCommand:
		err = d.finishCommand(ctx, r)
	case KindEvent:
		var outcome string
		if outcome, err = d.event(ctx, r); err == nil {
			d.markDone(ctx, r, outcome)
		}
	case KindInteraction:
		if d.c.Now().Sub(in.At) > maxClickAge {
			d.reportGivenUp(ctx, &interaction{Interaction: r.interaction, key: r.key, late: true}, tooLate)
			d.markDone(ctx, r, "too late")
			return nil
		}
		return d.finishInteraction(ctx, r, in.Attempts >= maxAttempts)
	}
	if err != nil && in.Attempts >= maxAttempts {
		d.c.Logger.ErrorContext(ctx, "gave up on a Slack request", slog.String("kind", in.Kind), slog.Any("error", err))
		d.markDone(ctx, r, "given up")
		return nil
	}
	return err
}

func (d *Desk) finishCommand(ctx context.Context, r request) error {
	message, outcome, err := d.command(ctx, r)
	if err != nil {
		return err
	}
	if outcome != outcomeOpened {
		err = d.c.Client.RespondMessage(ctx, r.command.ResponseURL, message, true)
	}
	if err != nil {
		d.c.Logger.WarnContext(ctx, "cannot reply to the user in Slack", slog.Any("error", err))
	}
	d.markDone(ctx, r, outcome)
	return nil
}

func (d *Desk) finishInteraction(ctx context.Context, r request, last bool) error {
	in := &interaction{Interaction: r.interaction, key: r.key, transport: r.Transport, late: true, lastAttempt: last}
	err := d.handleInteraction(ctx, in)
	if errors.Is(err, slackstate.ErrTaken) {
		return nil
	}
	if !isFinal(err) && !last {
		return err
	}
	// A slow lookup must not use up the time for the reply.
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), finishWithin)
	defer cancel()
	if !isFinal(err) {
		d.c.Logger.ErrorContext(ctx, "gave up on a Slack request", slog.String("kind", string(r.Kind)), slog.Any("error", err))
		d.markDone(ctx, r, "given up")
		d.reportGivenUp(ctx, in, render.Refusal("", ""))
		return nil
	}
	d.completeInteraction(ctx, r, in, err)
	switch {
	case err != nil:
		d.reportFailure(ctx, in, d.lateErrorText(ctx, in, err)+in.ticketReference())
	case in.filled != nil:
		d.replyToForm(ctx, in)
	case in.OfAbsence() && !in.showsResult():
		d.reply(ctx, in, in.userText)
	case !in.showsResult():
		d.reply(ctx, in, cmp.Or(in.userText, render.Done(d.view(in, in.ticket), in.action())))
	}
	return nil
}

// ticketReference names the ticket in a late refusal, because the user may have clicked on several cards since. It is ""
// for a user who may not act at all, and for a batch.
func (in *interaction) ticketReference() string {
	if in.ticket.ID == "" || in.refusal != nil || batchVerdicts[in.action()] != "" {
		return ""
	}
	return " Ticket: " + in.ticket.ID
}

// showsResult reports whether the user can see the result of a successful interaction without a reply.
func (in *interaction) showsResult() bool {
	return in.outcome == outcomeOpened || in.updatesModal() || in.Type == inbound.ViewClosed
}

// reportGivenUp is [Desk.reportFailure] for a request that is no longer retried. Each row of a list commits by itself.
func (d *Desk) reportGivenUp(ctx context.Context, in *interaction, text string) {
	if in.Type == inbound.ViewSubmission && batchVerdicts[in.action()] != "" {
		text = "Countersign could not finish your list. Some of its rows may have counted. Open the list again to see the calls that still wait."
	}
	d.reportFailure(ctx, in, text)
}

// reportFailure tells a user who has waited why nothing was done. The text replaces their placeholder, if they have one.
func (d *Desk) reportFailure(ctx context.Context, in *interaction, text string) {
	if in.Type != inbound.BlockActions || d.replacePlaceholder(ctx, in, render.Notice(text)) != nil {
		d.reply(ctx, in, text)
	}
}

// lateErrorText is errorText for a user whose modal is gone, so that they cannot correct their input in it.
func (d *Desk) lateErrorText(ctx context.Context, in *interaction, err error) string {
	if refusal, ok := errors.AsType[*approvals.Error](err); ok && actions.Correctable(err) && !in.OfAbsence() {
		return render.Refusal(refusal.Code, refusal.Message)
	}
	return d.errorText(ctx, in, err)
}
