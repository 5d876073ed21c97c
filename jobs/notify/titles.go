package notify

import (
	"slices"

	"countersign/approvals"
	"countersign/db/slackstate"
	"countersign/internal/slack/render"
)

// viewIn is [Planner.view] for a message in a channel that need not have the ticket's card.
func (p *Planner) viewIn(channel string, s snapshot, card slackstate.Card) render.View {
	v := p.view(s, card)
	if p.c.Policy().ShowsTitleIn(s.ticket, channel) {
		return v
	}
	return render.Untitled(v)
}

// titledIn keeps the tickets whose titles may appear in a channel.
func (p *Planner) titledIn(channel string, tickets []approvals.Ticket) []approvals.Ticket {
	config := p.c.Policy()
	return slices.DeleteFunc(tickets, func(t approvals.Ticket) bool { return !config.ShowsTitleIn(t, channel) })
}
