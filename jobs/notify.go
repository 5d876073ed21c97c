package jobs

import (
	"context"
	"errors"
	"slices"

	"countersign/approvals"
)

// Notifier tells people about tickets. Both calls write down what is owed and return; doing
// one again changes nothing. An error has the job tried again.
type Notifier interface {
	// Notify tells people about events.
	Notify(ctx context.Context, events ...approvals.Notify) error
	// Changed brings what is shown of tickets up to date.
	Changed(ctx context.Context, ticketIDs ...string) error
}

// notify tells people about one event.
func (r *Runner) notify(ctx context.Context, args NotifyArgs) error {
	return r.notifyAll(ctx, NotifyAllArgs{Events: []NotifyArgs{args}})
}

// notifyAll tells people about events.
func (r *Runner) notifyAll(ctx context.Context, args NotifyAllArgs) error {
	if r.c.Notifier == nil {
		return nil
	}
	events := make([]approvals.Notify, 0, len(args.Events))
	for _, e := range args.Events {
		events = append(events, approvals.Notify{TicketID: e.TicketID, Seq: e.Seq})
	}
	return r.told.do(ctx, events...)
}

// updateCard brings what is shown of a ticket up to date.
func (r *Runner) updateCard(ctx context.Context, args UpdateCardArgs) error {
	return r.updateCards(ctx, UpdateCardsArgs{TicketIDs: []string{args.TicketID}})
}

// updateCards brings what is shown of tickets up to date.
func (r *Runner) updateCards(ctx context.Context, args UpdateCardsArgs) error {
	if r.c.Notifier == nil {
		return nil
	}
	return r.shown.do(ctx, args.TicketIDs...)
}

// show is one round of updateCards.
func (r *Runner) show(ctx context.Context, ids []string) (err error) {
	for some := range slices.Chunk(ids, updatesAtOnce) {
		err = errors.Join(err, r.c.Notifier.Changed(ctx, some...))
	}
	return err
}
