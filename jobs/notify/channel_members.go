package notify

import (
	"context"
	"slices"
	"time"

	"countersign/db/slackstate"
	"countersign/db/tickets"
	"countersign/internal/deadline"
	"countersign/internal/slack/render"
)

const (
	// membersTTL is how long the members of a channel are cached, and membersTimeout bounds the wait for them.
	membersTTL     = time.Minute
	membersTimeout = 2 * time.Second
)

// memberList has the Slack ids of a channel's members, or none if they could not be read.
type memberList struct {
	ids []string
	at  time.Time
}

// mentioned returns the Slack ids of those whom a new message in the channel of the current stage tells of a ticket, if
// [snapshot.planInPerson] needs them. A ticket that joins a batch only edits its message, so that message must already have
// asked them.
func (p *Planner) mentioned(ctx context.Context, s snapshot) []string {
	members := p.inChannel(ctx, s)
	if len(members) == 0 {
		return nil
	}
	posted := s
	for _, card := range s.liveCards(s.ticket.Stage) {
		if card.SlackUser != "" || !card.Shared() {
			continue
		}
		first, err := p.store.CardByHandle(ctx, card.Batch)
		if err == nil {
			posted.ticket, err = p.store.Ticket(ctx, tickets.Ref{ID: first.TicketID})
		}
		if err != nil || posted.ticket.Stage != card.Stage {
			return nil
		}
	}
	ids := render.Mentioned(p.view(posted, slackstate.Card{TicketID: posted.ticket.ID, Stage: posted.ticket.Stage}))
	return slices.DeleteFunc(ids, func(id string) bool { return !slices.Contains(members, id) })
}

// askJoinersInPerson plans the direct messages of tickets that have turned out to join a batch. A snapshot does not know that
// until the ticket has its card.
func (p *Planner) askJoinersInPerson(ctx context.Context, planned []outboxUpdate) error {
	var ids []string
	for _, o := range planned {
		if o.snapshot.batched && len(o.snapshot.mentioned) > 0 && len(o.posts) > 0 {
			ids = append(ids, o.snapshot.ticket.ID)
		}
	}
	if len(ids) == 0 {
		return nil
	}
	snapshots, err := p.loadSnapshots(ctx, ids)
	if err != nil {
		return err
	}
	var updates []outboxUpdate
	for _, s := range snapshots {
		updates = append(updates, outboxUpdate{snapshot: s, posts: s.planInPerson()})
	}
	return p.enqueueAll(ctx, updates)
}

// inChannel returns the members of the channel that has the card of the current stage, if [snapshot.planInPerson] needs
// them. It returns none if Slack does not say, because a second message is better than none.
func (p *Planner) inChannel(ctx context.Context, s snapshot) []string {
	if p.c.Members == nil || len(s.ticket.AskedInPerson(s.dir)) == 0 || s.usesDMs() {
		return nil
	}
	channel := s.ticket.Plan.Stages[s.ticket.Stage].Channel
	if s.tried(channel) { // the card may have moved, or have been rejected
		channel = ""
	}
	for _, card := range s.liveCards(s.ticket.Stage) {
		if card.SlackUser == "" {
			channel = card.Channel
		}
	}
	cached, known := p.members.Get(channel)
	if channel == "" || known && p.c.Now().Sub(cached.at) < membersTTL {
		return cached.ids
	}
	ctx, cancel := context.WithTimeout(ctx, deadline.Of(membersTimeout))
	defer cancel()
	ids, _ := p.c.Members(ctx, channel)
	p.members.Add(channel, memberList{ids: ids, at: p.c.Now()})
	return ids
}
