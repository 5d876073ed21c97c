package notify

import (
	"context"
	"errors"
	"slices"
	"sync"
	"time"

	"countersign/approvals"
	"countersign/db/slackstate"
)

// recordsAtOnce is how many tickets of a batch are recorded concurrently. They share transactions.
const recordsAtOnce = 32

// unrecorded returns the shared cards that are not yet recorded as shown in a message. b may be nil.
func (b *batchContent) unrecorded(ts string) []slackstate.Card {
	if b == nil {
		return nil
	}
	return slices.DeleteFunc(slices.Clone(b.shared), func(c slackstate.Card) bool { return c.TS == ts })
}

// recordShared records a notified event on each ticket that a batch's message shows for the first time.
func (s *Sender) recordShared(ctx context.Context, out Outgoing, channel, ts string) error {
	for cards := range slices.Chunk(out.batch.unrecorded(ts), recordsAtOnce) {
		errs := make([]error, len(cards))
		var all sync.WaitGroup
		for i, card := range cards {
			shown := approvals.Card{Stage: card.Stage, Channel: channel, TS: ts, Version: out.batch.versions[card.TicketID]}
			all.Go(func() {
				errs[i] = s.store.SharedCardShown(ctx, card, channel, ts, func(t approvals.Ticket, now time.Time) (approvals.Transition, error) {
					return t.Notified(s.c.Name, shown, now)
				})
			})
		}
		if all.Wait(); errors.Join(errs...) != nil {
			return errors.Join(errs...)
		}
	}
	return nil
}

// needsRepost reports whether a message that Slack refuses to edit must be replaced. That is so if it was deleted while
// open, or if it lacks tickets that joined its batch.
func needsRepost(p slackstate.Place, out Outgoing, code string) bool {
	if out.mustAppear {
		return !p.Copy
	}
	open := out.Keep || (out.batch != nil && out.batch.open)
	return !p.Copy && ((code == "message_not_found" && open) || len(out.batch.unrecorded(p.TS)) > 0)
}
