package notify

import (
	"context"
	"crypto/sha256"
	"fmt"

	"countersign/db"
	"countersign/internal/slack/render"
)

// cardAnnouncement is the kind of card that tells a channel of the calls under a rule with announce.
const cardAnnouncement db.CardKind = "announcement"

// announcedPrefix begins the name of such a card's post.
const announcedPrefix = "announced/"

// announce tells of the tickets whose rules have announce. The store decides which of them get a message of their own.
func (p *Planner) announce(ctx context.Context, snapshots map[string]snapshot) error {
	bySeries := make(map[string][]db.BatchCard)
	for _, s := range snapshots {
		t := s.ticket
		if t.Plan.Announce == "" || shreddedLast(t) {
			continue
		}
		series := fmt.Sprintf("%x", sha256.Sum256(fmt.Appendf(nil, "%q %q %q", t.Plan.Rule, t.Caller, t.Plan.Announce)))
		bySeries[series] = append(bySeries[series], db.BatchCard{
			Key:  series,
			Card: db.NewCard{TicketID: t.ID, Kind: cardAnnouncement, Channel: string(cardAnnouncement), Digest: t.Digest},
			Post: db.Post{Name: announcedPrefix + t.ID, TicketID: t.ID, Kind: db.PostOutcome, Destination: t.Plan.Announce, Priority: priorityProgress},
		})
	}
	for _, calls := range bySeries {
		if err := p.store.Announce(ctx, calls); err != nil {
			return err
		}
	}
	return nil
}

// announcement renders the message of an announcement. The card must have been read before this call, so that no later
// call is missed. Its edits wait for each other, because a flood of calls must not delay the cards that need a decision.
func (p *Planner) announcement(ctx context.Context, s snapshot, card db.Card) (Outgoing, error) {
	others, unsuccessful, err := p.store.AnnouncedCalls(ctx, card.Handle)
	if err != nil {
		return Outgoing{}, err
	}
	message := render.Announcement(p.view(s, card), others, unsuccessful)
	return Outgoing{Message: message, Version: card.Desired, Priority: priorityProgress, onlyCounts: true}, nil
}

// announcementFallback posts an announcement that its channel has refused to the fallback channel.
func (p *Planner) announcementFallback(ctx context.Context, s snapshot, post db.Post, attrs []any) error {
	p.log.WarnContext(ctx, "cannot announce a call in its rule's channel", attrs...)
	to := s.slack.FallbackChannel
	if to == "" || to == post.Destination {
		return nil
	}
	return p.enqueue(ctx, s, []plannedPost{{
		name: announcedPrefix + s.ticket.ID + "/fallback", kind: db.PostOutcome, handle: post.Handle, destination: to, priority: priorityProgress,
	}})
}
