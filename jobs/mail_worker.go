package jobs

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"slices"

	"github.com/riverqueue/river"

	"countersign/approvals"
	"countersign/db"
	"countersign/internal/mailer"
)

const (
	kindMail = "mail"
	// mailWorkers bounds this process's connections to the mail server.
	mailWorkers = 4
	// maxMailRecipients bounds the mails for one event.
	maxMailRecipients = 500
	// maxLaterEvents bounds the search for an event that makes a notice obsolete.
	maxLaterEvents = 200
)

// mailArgs is the job that mails an event to a person. Without a person, it inserts one such job for each approver, so
// that one failing address delays no other.
type mailArgs struct {
	TicketID string `json:"ticket_id"`
	Seq      int64  `json:"seq"`
	Person   string `json:"person,omitempty"`
}

// Kind implements river.JobArgs.
func (mailArgs) Kind() string { return kindMail }

// InsertOpts sets the queue and the attempts. Jobs are unique, so a job that runs twice does not insert its mails twice.
func (mailArgs) InsertOpts() river.InsertOpts {
	out := opts(kindMail, notifyAttempts)
	out.UniqueOpts = river.UniqueOpts{ByArgs: true}
	return out
}

// mailingNotifier passes events to the Runner's Notifier, if any, and inserts their mail jobs.
type mailingNotifier struct{ r *Runner }

// Notify implements Notifier.
func (n mailingNotifier) Notify(ctx context.Context, events ...approvals.Notify) error {
	if next := n.r.cfg.Notifier; next != nil {
		if err := next.Notify(ctx, events...); err != nil {
			return err
		}
	}
	if !n.r.cfg.Policy().SMTP.Configured() {
		return nil
	}
	jobs := make([]river.InsertManyParams, 0, len(events))
	for _, e := range events {
		jobs = append(jobs, river.InsertManyParams{Args: mailArgs{TicketID: e.TicketID, Seq: e.Seq}})
	}
	return n.r.insertMail(ctx, jobs)
}

// Changed implements Notifier.
func (n mailingNotifier) Changed(ctx context.Context, ticketIDs ...string) error {
	if n.r.cfg.Notifier == nil {
		return nil
	}
	return n.r.cfg.Notifier.Changed(ctx, ticketIDs...)
}

func (r *Runner) insertMail(ctx context.Context, jobs []river.InsertManyParams) error {
	if len(jobs) == 0 {
		return nil
	}
	if _, err := r.river.InsertMany(ctx, jobs); err != nil {
		return fmt.Errorf("insert %d mail jobs: %w", len(jobs), err)
	}
	return nil
}

// mail runs a mail job. Every attempt reads the ticket again, so nothing is sent for a ticket that has closed.
func (r *Runner) mail(ctx context.Context, args mailArgs) error {
	ref := db.Ref{ID: args.TicketID}
	events, err := r.cfg.Store.Events(ctx, ref, args.Seq-1, maxLaterEvents)
	if err != nil || len(events) == 0 {
		return err
	}
	t, err := r.cfg.Store.Ticket(ctx, ref)
	if err != nil {
		return err
	}
	config, now := r.cfg.Policy(), r.cfg.Store.Now()
	route, wanted := mailer.Plan(config, t, events[0], events[1:], now)
	dir := config.Directory().At(now)
	switch {
	case !wanted:
		return nil
	case args.Person == "":
		return r.planMail(ctx, t, args.Seq, route, dir)
	case !slices.Contains(t.WaitingFor(dir), args.Person):
		return nil
	}
	err = mailer.Send(ctx, config.SMTP, mailer.Render(config, t, events[0], dir.People[args.Person], route))
	if errors.Is(err, mailer.ErrRejected) {
		r.log.ErrorContext(ctx, "a mail was rejected and is not retried; check the person's address and the mail server",
			slog.String("ticket_id", t.ID), slog.String("person", args.Person), slog.Any("error", err))
		return nil
	}
	return err
}

// planMail inserts a job for each approver who has an address. A fallback first waits for Slack.
func (r *Runner) planMail(ctx context.Context, t approvals.Ticket, seq int64, route mailer.Route, dir approvals.Directory) error {
	if route.Fallback {
		if wait := route.Due.Sub(r.cfg.Store.Now()); wait > 0 {
			return river.JobSnooze(max(wait, minSnooze))
		}
		if delivered, err := r.deliveredInSlack(ctx, t, seq); err != nil || delivered {
			return err
		}
	}
	var jobs []river.InsertManyParams
	approvers := t.WaitingFor(dir)
	for _, name := range approvers {
		if dir.People[name].Email != "" && len(jobs) < maxMailRecipients {
			jobs = append(jobs, river.InsertManyParams{Args: mailArgs{TicketID: t.ID, Seq: seq, Person: name}})
		}
	}
	if len(jobs) < len(approvers) {
		r.log.WarnContext(ctx, "some approvers get no mail: they have no address, or there are too many",
			slog.String("ticket_id", t.ID), slog.Int("written_to", len(jobs)), slog.Int("left_out", len(approvers)-len(jobs)))
	}
	return r.insertMail(ctx, jobs)
}

// deliveredInSlack reports whether the current stage has a card in Slack, and one of the event's thread notes, if it
// has any, was posted or is no longer needed.
func (r *Runner) deliveredInSlack(ctx context.Context, t approvals.Ticket, seq int64) (bool, error) {
	cards, err := r.cfg.Store.Notified(ctx, t.ID, t.Stage)
	if err != nil || cards.Sent == 0 {
		return false, err
	}
	_, posts, err := r.cfg.Store.Messages(ctx, []string{t.ID})
	notes := slices.DeleteFunc(posts[t.ID], func(p db.Post) bool { return p.Kind != db.PostNote || p.Seq != seq })
	done := func(p db.Post) bool { return p.State == db.PostSent || p.State == db.PostDropped }
	return len(notes) == 0 || slices.ContainsFunc(notes, done), err
}
