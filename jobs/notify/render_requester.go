package notify

import (
	"context"
	"slices"

	"countersign/db/slackstate"
	"countersign/internal/slack/render"
)

// requesterCardMessage renders the message of a [snapshot.requesterCard]. Only a requester's newest message has the whole
// outcome, because two such messages would look like two calls.
func (p *Planner) requesterCardMessage(ctx context.Context, s snapshot, card slackstate.Card) Outgoing {
	if !s.ticket.State.Final() || s.followed() || s.newestForRequester(card) {
		return p.requesterMessage(ctx, s, card.SlackUser)
	}
	v := p.requesterView(s, slackstate.Card{TicketID: s.ticket.ID, Stage: lastStage(s.ticket)})
	return Outgoing{Message: render.RequestLine(v), Version: s.ticket.Version, Priority: updatePriority(s.ticket)}
}

// newestForRequester reports whether no message follows that of a requester's card. A later one need not be queued yet.
func (s snapshot) newestForRequester(card slackstate.Card) bool {
	for _, post := range slices.Backward(slices.Concat(s.planOutcome(), s.planFinding())) {
		if post.destination == card.SlackUser {
			return post.card != nil && post.card.Channel == card.Channel
		}
	}
	for _, c := range slices.Backward(s.cards) {
		if c.Kind == slackstate.CardPersonal && c.SlackUser == card.SlackUser && c.TS != "" {
			return c.Handle == card.Handle
		}
	}
	return true
}
