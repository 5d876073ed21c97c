package slack

import (
	"context"
	"time"

	"countersign/approvals"
	"countersign/db/slackstate"
	"countersign/internal/slack/render"
)

// waitingItems returns at most limit rows for the tickets that wait for a viewer. The tickets that share a message share a
// row. more counts the tickets without a row.
func (d *Desk) waitingItems(ctx context.Context, v viewer, waiting []approvals.Ticket, limit int, timeout time.Duration) (items []render.HomeItem, more int, _ error) {
	rows, err := d.groupBatches(ctx, v, waiting)
	if err != nil {
		return nil, 0, err
	}
	more = len(waiting)
	var firsts []approvals.Ticket
	for _, row := range rows[:min(len(rows), limit)] {
		firsts = append(firsts, row[0])
		more -= len(row)
	}
	if items, err = d.items(ctx, v, firsts, timeout); err != nil {
		return nil, 0, err
	}
	for i := range items {
		if len(rows[i]) > 1 {
			items[i].View = render.AsBatch(items[i].View, rows[i])
		}
	}
	return items, more, nil
}

// groupBatches puts the tickets of each batch into one group, at the place of its first ticket.
func (d *Desk) groupBatches(ctx context.Context, v viewer, tickets []approvals.Ticket) (groups [][]approvals.Ticket, _ error) {
	var ids []string
	for _, t := range tickets {
		if v.config.Batches(t) && waitsFor(t, v.dir, v.person.Name) { // a requester answers each question by itself
			ids = append(ids, t.ID)
		}
	}
	cards, err := d.store.CardsFor(ctx, ids, v.user)
	if err != nil {
		return nil, err
	}
	places := make(map[string]int)
	for _, t := range tickets {
		batch := batchOf(cards[t.ID], t.Stage, v.user)
		if at, listed := places[batch]; listed && batch != "" {
			groups[at] = append(groups[at], t)
			continue
		}
		places[batch] = len(groups)
		groups = append(groups, []approvals.Ticket{t})
	}
	return groups, nil
}

// batchOf returns the handle of the batch in which a user sees a stage of a ticket, or "".
func batchOf(cards []slackstate.Card, stage int, user string) string {
	for _, c := range cards {
		readable := c.SlackUser == "" || c.SlackUser == user
		if c.Stage == stage && c.Batch != "" && readable {
			return c.Batch
		}
	}
	return ""
}

// batchCards returns the cards of the batch that an interaction is about. A row of a list has a personal card of one of its
// tickets.
func (d *Desk) batchCards(ctx context.Context, in *interaction) ([]slackstate.Card, error) {
	if in.card.Kind != slackstate.CardPersonal {
		return d.store.BatchCards(ctx, in.card.Handle)
	}
	cards, err := d.store.CardsFor(ctx, []string{in.card.TicketID}, in.User.ID)
	if err != nil {
		return nil, err
	}
	return d.store.BatchCards(ctx, batchOf(cards[in.card.TicketID], in.card.Stage, in.User.ID))
}
