package notify

import (
	"context"
	"crypto/sha256"
	"fmt"
	"slices"

	"countersign/approvals"
	"countersign/db/slackstate"
	"countersign/internal/slack/render"
)

// cardAnnouncement is the kind of card that tells a channel of the calls under a rule with announce.
const cardAnnouncement slackstate.CardKind = "announcement"

// announcedPrefix begins the name of such a card's post.
const announcedPrefix = "announced/"

// announce tells of the tickets whose rules have announce. The store decides which of them get a message of their own.
func (p *Planner) announce(ctx context.Context, snapshots map[string]snapshot) error {
	bySeries := make(map[string][]slackstate.BatchCard)
	for _, s := range snapshots {
		t := s.ticket
		if t.Plan.Announce == "" {
			continue
		}
		series := fmt.Sprintf("%x", sha256.Sum256(fmt.Appendf(nil, "%q %q %q", t.Plan.Rule, t.Caller, t.Plan.Announce)))
		call := slackstate.BatchCard{Key: series, Card: slackstate.NewCard{TicketID: t.ID, Kind: cardAnnouncement, Channel: string(cardAnnouncement), Digest: t.Digest}}
		if !shreddedLast(t) { // otherwise only its title is removed
			call.Post = slackstate.Post{Name: announcedPrefix + t.ID, TicketID: t.ID, Kind: slackstate.PostOutcome, Destination: t.Plan.Announce, Priority: priorityProgress}
		}
		bySeries[series] = append(bySeries[series], call)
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
func (p *Planner) announcement(ctx context.Context, s snapshot, card slackstate.Card) (Outgoing, error) {
	calls, err := p.store.AnnouncedCalls(ctx, card.Handle)
	if err != nil {
		return Outgoing{}, err
	}
	channel := s.announcementChannel()
	various, err := p.readSome(ctx, calls.Various)
	if err != nil {
		return Outgoing{}, err
	}
	message := render.Announcement(p.viewIn(channel, s, card), calls, p.titledIn(channel, various))
	return Outgoing{Message: message, Version: card.Desired, Priority: priorityProgress, onlyCounts: true, mustAppear: calls.Recent}, nil
}

// maxAnnouncedBytes bounds the calls that an announcement reads for their titles.
const maxAnnouncedBytes = 8 << 20

// readSome reads the first of some tickets with their calls, in the order of ids.
func (p *Planner) readSome(ctx context.Context, ids []string) ([]approvals.Ticket, error) {
	if len(ids) == 0 {
		return nil, nil
	}
	within, err := p.store.FirstWithin(ctx, ids, maxAnnouncedBytes)
	if err != nil {
		return nil, err
	}
	tickets, err := p.store.TicketsByID(ctx, within)
	slices.SortFunc(tickets, func(a, b approvals.Ticket) int { return slices.Index(ids, a.ID) - slices.Index(ids, b.ID) })
	return tickets, err
}

// announcementChannel returns where the announcement of the snapshot's ticket is posted.
func (s snapshot) announcementChannel() string {
	if at := slices.IndexFunc(s.posts, func(post slackstate.Post) bool { return post.Name == fallbackName(s.ticket.ID) }); at >= 0 {
		return s.posts[at].Destination
	}
	return s.ticket.Plan.Announce
}

func fallbackName(ticket string) string { return announcedPrefix + ticket + "/fallback" }

// announcementFallback posts an announcement that its channel has refused to the fallback channel. The refusal is also an incident.
func (p *Planner) announcementFallback(ctx context.Context, s snapshot, post slackstate.Post, attrs []any) error {
	p.log.WarnContext(ctx, "cannot announce a call in its rule's channel", attrs...)
	to := s.slack.FallbackChannel
	if to == "" || to == post.Destination {
		return nil
	}
	return p.enqueue(ctx, s, []plannedPost{{
		name: fallbackName(s.ticket.ID), kind: slackstate.PostOutcome, handle: post.Handle, destination: to, priority: priorityProgress,
	}})
}
