package notify

import (
	"context"
	"log/slog"
	"regexp"
	"slices"
	"strings"
	"sync"

	"github.com/google/uuid"

	"countersign/approvals"
	"countersign/approvals/absence"
	"countersign/db/slackstate"
	"countersign/internal/slack/webapi"
)

// Undeliverable is the error for a message that must never be sent to its destination.
type Undeliverable struct {
	// Reason is a short code, such as "externally_shared".
	Reason string
}

// Error names the reason.
func (u *Undeliverable) Error() string { return "undeliverable: " + u.Reason }

var personID = regexp.MustCompile(`^[UW][A-Z0-9]{1,30}$`)

// isPerson reports whether a destination is a Slack user id.
func isPerson(destination string) bool { return personID.MatchString(destination) }

var directID = regexp.MustCompile(`^[UWD][A-Z0-9]{1,30}$`)

// isDirect reports whether a destination is the id of a user or of a direct message conversation.
func isDirect(destination string) bool { return directID.MatchString(destination) }

// Dead plans the fallback for a post that Slack permanently rejected. A stage's card moves to the next fallback
// channel, then to direct messages. If no destination is left, Dead logs an error for the operator. A break-glass
// announcement moves to the fallback channel. Other posts are only logged.
func (p *Planner) Dead(ctx context.Context, post slackstate.Post, reason string) error {
	// Calls are serialised, so that when several posts fail at once, the last one sees that no card is left.
	p.failed.Lock()
	defer p.failed.Unlock()
	if strings.HasPrefix(post.Name, endpointPrefix) {
		p.log.WarnContext(ctx, "cannot post an alert about a callback endpoint", slog.String("name", post.Name), slog.String("reason", reason))
		return nil
	}
	if _, _, ofAbsence := absence.OfPost(post.Name); ofAbsence {
		p.log.WarnContext(ctx, "cannot tell a person of an absence", slog.String("name", post.Name), slog.String("reason", reason))
		return nil
	}
	if post.TicketID == "" {
		p.log.WarnContext(ctx, "cannot post an alert; check that the app is in its channel", slog.String("name", post.Name), slog.String("reason", reason))
		return nil
	}
	s, err := p.loadSnapshot(ctx, post.TicketID)
	if err != nil {
		return err
	}
	s.dead = p.failed.add(post, s.posts)
	attrs := []any{
		slog.String("ticket_id", post.TicketID), slog.String("kind", string(post.Kind)),
		slog.String("destination", post.Destination), slog.String("reason", reason),
	}
	switch post.Kind {
	case slackstate.PostCard, slackstate.PostNote:
		card, ok := s.card(post.Handle)
		if post.Kind == slackstate.PostCard && (card.Batch != "" || card.Joinable) {
			if batched, err := p.batchFallback(ctx, post, reason, attrs); batched || err != nil {
				return err
			}
		}
		if ok && post.Kind == slackstate.PostCard && !s.decidable(card) {
			return p.enqueue(ctx, s, s.planClosedFallback(card))
		}
		if !ok || !s.decidable(card) {
			return nil // the stage is over
		}
		if post.Kind == slackstate.PostNote && slices.Contains(invalidMessageCodes, reason) {
			p.log.WarnContext(ctx, "cannot post a thread note; the card is still visible", attrs...)
			return nil
		}
		return p.postFallback(ctx, s, card, attrs)
	case slackstate.PostAnnouncement:
		return p.announceInFallback(ctx, s, post, attrs)
	case slackstate.PostQuestion, slackstate.PostOutcome:
		if strings.HasPrefix(post.Name, announcedPrefix) {
			return p.announcementFallback(ctx, s, post, attrs)
		}
		p.log.WarnContext(ctx, "cannot notify a requester in Slack", attrs...)
		return p.enqueue(ctx, s, s.planScheduledAlert())
	case slackstate.PostNotice:
		p.log.WarnContext(ctx, "cannot post the outcome below a card that cannot be edited", attrs...)
	}
	return nil
}

// invalidMessageCodes are Slack errors caused by the message itself. Another destination would not help.
var invalidMessageCodes = []string{"invalid_blocks", "msg_too_long", "msg_blocks_too_long", "metadata_too_large", "no_text", "invalid_arguments"}

// failedPosts holds the posts that are being given up but are not yet marked as dead in the outbox.
type failedPosts struct {
	sync.Mutex
	posts map[uuid.UUID]bool
}

// maxFailedPosts bounds failedPosts.
const maxFailedPosts = 10_000

// add records a post, removes those that known shows as dead, and returns the resulting set.
func (d *failedPosts) add(post slackstate.Post, known []slackstate.Post) map[uuid.UUID]bool {
	if d.posts == nil || len(d.posts) >= maxFailedPosts {
		d.posts = map[uuid.UUID]bool{}
	}
	for _, p := range known {
		if p.State == slackstate.PostDead {
			delete(d.posts, p.ID)
		}
	}
	d.posts[post.ID] = true
	return d.posts
}

// postFallback queues the card's stage for another destination.
func (p *Planner) postFallback(ctx context.Context, s snapshot, card slackstate.Card, attrs []any) error {
	var planned []plannedPost
	if card.SlackUser == "" || !s.hasOtherCard(card) {
		// One failed direct message does not justify showing the request in a channel while other approvers still have
		// a card.
		planned = s.planFallback(card)
	}
	switch {
	case len(planned) > 0:
		for _, w := range planned {
			p.log.WarnContext(ctx, "posting a card to a fallback destination", append(slices.Clone(attrs), slog.String("instead", w.destination))...)
		}
	case s.hasOtherCard(card):
		p.log.WarnContext(ctx, "cannot post a card; its stage has other cards", attrs...)
	default:
		p.log.ErrorContext(ctx, "no approver can be reached in Slack; check the stage's channel and the approvers' Slack ids", attrs...)
	}
	return p.enqueue(ctx, s, planned)
}

// planFallback plans a replacement for a failed card: a card in the first untried channel, or else a direct message to
// each approver.
func (s snapshot) planFallback(card slackstate.Card) []plannedPost {
	for _, channel := range s.channelChoices() {
		if channel != card.Channel && !s.tried(channel) {
			return []plannedPost{s.cardIn(channel)}
		}
	}
	if card.SlackUser != "" {
		return nil // the other approvers already have direct messages
	}
	var out []plannedPost
	ids, _ := s.reachable()
	for _, id := range ids {
		if !s.tried(id) {
			out = append(out, s.cardFor(id))
		}
	}
	return out
}

// channelChoices lists the channels for the current stage, in order of preference.
func (s snapshot) channelChoices() []string {
	stage := s.ticket.Plan.Stages[s.ticket.Stage]
	var out []string
	for _, channel := range []string{stage.Channel, stage.Fallback, s.slack.FallbackChannel} {
		if channel != "" && !slices.Contains(out, channel) {
			out = append(out, channel)
		}
	}
	return out
}

// fallbackChannel returns the channel for approvers who cannot get a direct message, or "".
func (s snapshot) fallbackChannel() string {
	for _, channel := range s.channelChoices() {
		if channel != s.ticket.Plan.Stages[s.ticket.Stage].Channel {
			return channel
		}
	}
	return ""
}

// tried reports whether a card of the current stage is queued, posted or rejected at a destination.
func (s snapshot) tried(destination string) bool {
	return slices.ContainsFunc(s.cards, func(c slackstate.Card) bool {
		return c.Stage == s.ticket.Stage && c.Kind == slackstate.CardStage && c.Channel == destination && s.planned(c)
	})
}

// planned reports whether a card is queued, posted or rejected. A post that was dropped as obsolete does not count.
func (s snapshot) planned(c slackstate.Card) bool {
	if c.Shared() {
		return c.Frozen != slackstate.Pointless
	}
	return c.TS != "" || slices.ContainsFunc(s.posts, func(p slackstate.Post) bool {
		return p.Handle == c.Handle && p.Kind == slackstate.PostCard && p.State != slackstate.PostDropped
	})
}

// hasOtherCard reports whether another card of the same stage is posted or pending.
func (s snapshot) hasOtherCard(card slackstate.Card) bool {
	return slices.ContainsFunc(s.liveCards(card.Stage), func(c slackstate.Card) bool { return c.Handle != card.Handle })
}

// announceInFallback moves a failed break-glass announcement to the fallback channel. It always logs an error, because
// the operator must know that the intended channel missed it.
func (p *Planner) announceInFallback(ctx context.Context, s snapshot, post slackstate.Post, attrs []any) error {
	p.log.ErrorContext(ctx, "cannot announce a break-glass approval in its channel", attrs...)
	channel := s.slack.FallbackChannel
	e, err := p.event(ctx, post.TicketID, post.Seq)
	if err != nil || channel == "" || channel == post.Destination {
		return err
	}
	return p.enqueue(ctx, s, []plannedPost{s.planAnnouncement(channel, e)})
}

// logUnreachable logs when some approvers get no direct message, because they have no Slack id or exceed maxDirect.
func (p *Planner) logUnreachable(ctx context.Context, s snapshot, e approvals.Event) {
	if e.Type != approvals.EventCreated && e.Type != approvals.EventStageCompleted {
		return
	}
	if !s.ticket.State.Open() || s.ticket.Stage >= len(s.ticket.Plan.Stages) || !s.usesDMs() {
		return
	}
	ids, rest := s.reachable()
	attrs := []any{slog.String("ticket_id", s.ticket.ID), slog.Int("written_to", len(ids)), slog.Int("left_out", rest)}
	switch {
	case rest == 0:
	case len(ids) == 0 && len(s.channelChoices()) == 0:
		p.log.ErrorContext(ctx, "no approver can be reached in Slack; check the stage's channel and the approvers' Slack ids", attrs...)
	default:
		p.log.WarnContext(ctx, "some approvers get no direct message: they have no Slack id, or there are too many", attrs...)
	}
}

// maxMovedCards bounds how many open cards are moved when their channel becomes unusable.
const maxMovedCards = 1000

// ChannelGone moves the open cards of a channel to their fallback destinations. id is the channel's id, and reason is a
// code such as "is_archived". Later tickets fall back when their own post fails.
func (p *Planner) ChannelGone(ctx context.Context, id, reason string) error {
	cards, err := p.store.OpenCardsIn(ctx, id, maxMovedCards)
	if err != nil {
		return err
	}
	p.log.WarnContext(ctx, "a channel is no longer usable; moving its open cards", slog.String("channel", id), slog.String("reason", reason),
		slog.Int("open_cards", len(cards)))
	for _, card := range cards {
		s, err := p.loadSnapshot(ctx, card.TicketID)
		if err != nil {
			return err
		}
		if !s.decidable(card) {
			continue
		}
		attrs := []any{slog.String("ticket_id", card.TicketID), slog.String("destination", id), slog.String("reason", reason)}
		if err := p.postFallback(ctx, s, card, attrs); err != nil {
			return err
		}
	}
	return nil
}

// closedCodes are the Slack errors for a conversation that cannot be edited now but may reopen.
var closedCodes = []string{"is_archived", "is_inactive", "not_in_channel", "channel_not_found", webapi.CodeNoWorkspace}

// ChannelOpen schedules updates for the cards that could not be edited while their channel was archived. Otherwise the
// cards of finished tickets would keep asking for a decision.
func (p *Planner) ChannelOpen(ctx context.Context, id string) error {
	n, err := p.store.ReopenConversation(ctx, id, closedCodes)
	if err != nil {
		return err
	}
	if n > 0 {
		p.log.InfoContext(ctx, "a channel accepts messages again", slog.String("channel", id), slog.Int64("stale_cards", n))
		p.c.Wake()
	}
	return nil
}

// ChannelRenamed records that a channel's id changed. If the configuration uses the old id, the operator must update
// it.
func (p *Planner) ChannelRenamed(ctx context.Context, before, after string) error {
	p.log.WarnContext(ctx, "a channel's id changed; update the configuration if it uses the old id",
		slog.String("before", before), slog.String("after", after))
	if err := p.store.MoveConversation(ctx, before, after); err != nil {
		return err
	}
	p.c.Wake()
	return nil
}
