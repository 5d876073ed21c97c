package notify

import (
	"context"
	"slices"

	"countersign/approvals"
	"countersign/db/slackstate"
	"countersign/internal/slack/render"
)

// isGrantEvent reports whether an event is a use or the end of a standing approval.
func isGrantEvent(e approvals.Event) bool {
	return e.Type == approvals.EventGrantUsed || e.Type == approvals.EventGrantEnded
}

// planGrantNotes plans a note about a standing approval in the thread of the last stage's card. If that stage has no card
// in a channel, the note goes below the direct messages of the grant's approvers.
func (s snapshot) planGrantNotes(e approvals.Event) (out []plannedPost) {
	if !s.ticket.OwnsGrant() {
		return nil
	}
	cards := s.postedCards(len(s.ticket.Grant.Stages) - 1)
	inChannel := slices.ContainsFunc(cards, func(c slackstate.Card) bool { return c.SlackUser == "" })
	approvers := s.slackIDs(s.ticket.Grant.Approvers())
	for _, card := range cards {
		if card.SlackUser == "" || !inChannel && slices.Contains(approvers, card.SlackUser) {
			note := s.planNote(card, e)
			note.priority = priorityReminder // many uses must not delay the cards that need a decision
			out = append(out, note)
		}
	}
	return out
}

// revocable returns the ids of the tickets whose grants can still be revoked.
func (p *Planner) revocable(outlines []approvals.Ticket) (ids []string) {
	for _, t := range outlines {
		if t.OwnsGrant() && t.Grant.Ended == nil && p.c.Now().Before(t.Grant.ExpiresAt) {
			ids = append(ids, t.ID)
		}
	}
	return ids
}

// grantNotePost renders a note about a standing approval.
func (p *Planner) grantNotePost(ctx context.Context, s snapshot, card slackstate.Card, e approvals.Event, post slackstate.Post) (Outgoing, error) {
	out := Outgoing{ThreadTS: card.TS, Version: s.ticket.Version, Priority: post.Priority}
	if e.Type == approvals.EventGrantEnded {
		out.Message = render.GrantEnded(p.view(s, card))
		return out, nil
	}
	uses, err := p.store.TicketsByID(ctx, []string{e.Data.GrantUse.TicketID})
	if err != nil {
		return Outgoing{}, err
	}
	if len(uses) == 0 {
		return Outgoing{}, ErrOver
	}
	out.Message = render.GrantUsed(p.view(s, card), uses[0], e.Data.GrantUse.Number)
	return out, nil
}
