package notify

import (
	"context"
	"time"

	"countersign/internal/deadline"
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
