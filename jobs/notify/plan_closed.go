package notify

import (
	"slices"
	"time"

	"github.com/google/uuid"

	"countersign/approvals"
	"countersign/approvals/story"
	"countersign/db/slackstate"
)

// A stage can end before its card is posted, because Slack is down or because the approvers use the API. Its channel still
// gets the card, in its current state. A direct message only asks for a decision, so it is dropped.

// planClosedCards plans the cards of the stages that ended without one. It also moves their queued posts behind the cards
// that need a decision: obsolete lists the posts to drop, and out has their replacements.
func (s snapshot) planClosedCards() (out []plannedPost, obsolete []uuid.UUID) {
	for _, p := range s.posts {
		card, _ := s.card(p.Handle)
		untried := p.Kind == slackstate.PostCard && p.State == slackstate.PostQueued && p.Attempts == 0
		shared := card.Batch != "" || card.Joinable // other tickets may need the post
		switch {
		case !untried || shared || s.decidable(card):
		case card.SlackUser != "":
			obsolete = append(obsolete, p.ID)
		case p.Priority < priorityClosed:
			later := s.closedCardIn(card.Stage, card.Channel)
			later.name = "closed/" + p.ID.String()
			out, obsolete = append(out, later), append(obsolete, p.ID)
		}
	}
	for i, stage := range s.ticket.Plan.Stages {
		if stage.Channel != "" && s.ended(i) && !s.at(i).tried(stage.Channel) {
			out = append(out, s.closedCardIn(i, stage.Channel))
		}
	}
	return out, obsolete
}

// ended reports whether the ticket has asked the approvers of a stage, and no longer does.
func (s snapshot) ended(stage int) bool {
	t := s.ticket
	asks := t.State.Open() && t.Stage == stage
	refusedAtOnce := t.FinishedAt.Equal(t.CreatedAt)
	if asks || refusedAtOnce || t.UsesGrant() || !t.ShreddedAt.IsZero() {
		return false
	}
	return stage == lastStage(t) || slices.ContainsFunc(t.Decisions, func(d approvals.Decision) bool { return d.Stage == stage })
}

// continued reports whether a later stage's card, in the same conversation, shows the outcome of a decided ticket. That card
// need not be planned yet.
func (s snapshot) continued(card slackstate.Card) bool {
	if s.ticket.State.Open() {
		return false
	}
	for i := card.Stage + 1; i < len(s.ticket.Plan.Stages); i++ {
		willBePlanned := s.ticket.Plan.Stages[i].Channel == card.Channel && s.ended(i) && !s.at(i).tried(card.Channel)
		showsOutcome := func(c slackstate.Card) bool {
			sameConversation := c.Channel == card.Channel || cardDestination(c) == cardDestination(card)
			willBeDropped := c.SlackUser != "" && c.TS == ""
			return sameConversation && c.Frozen == "" && !willBeDropped
		}
		if willBePlanned || slices.ContainsFunc(s.liveCards(i), showsOutcome) {
			return true
		}
	}
	return false
}

// at returns the snapshot for planning the cards of another stage than the current one.
func (s snapshot) at(stage int) snapshot {
	s.ticket.Stage = stage
	return s
}

func (s snapshot) closedCardIn(stage int, channel string) plannedPost {
	w := s.at(stage).cardIn(channel)
	w.priority = priorityClosed
	return w
}

// planClosedFallback plans a closed card that Slack rejected for the first channel that was not tried.
func (s snapshot) planClosedFallback(card slackstate.Card) []plannedPost {
	if card.SlackUser != "" || s.hasOtherCard(card) {
		return nil
	}
	for _, channel := range s.at(card.Stage).channelChoices() {
		if channel != card.Channel && !s.at(card.Stage).tried(channel) {
			return []plannedPost{s.closedCardIn(card.Stage, channel)}
		}
	}
	return nil
}

// planResolutionNotices plans a second reply below each card that cannot be edited, if the first said that the outcome is
// unknown.
func (s snapshot) planResolutionNotices() (out []plannedPost) {
	if !s.ticket.Done() {
		return nil
	}
	end := story.EndOf(s.ticket)
	for _, p := range s.posts {
		saidUnknown := p.Kind == slackstate.PostNotice && !p.SentFrom.IsZero() && p.SentFrom.Before(end.At)
		if end.Resolved && saidUnknown {
			out = append(out, plannedPost{
				name: noticePrefix + p.Handle + "/resolved", kind: slackstate.PostNotice, handle: p.Handle, destination: p.Destination, priority: priorityFinal,
			})
		}
	}
	return out
}

// shreddedLast reports whether the last change to some tickets was a shredding. That edits their messages, but it is no news.
func shreddedLast(tickets ...approvals.Ticket) bool {
	var shredded, news time.Time
	for _, t := range tickets {
		if !t.Done() {
			return false
		}
		shredded = latest(shredded, t.ShreddedAt)
		news = latest(news, story.EndOf(t).At)
		if t.Finding != nil {
			news = latest(news, t.Finding.At)
		}
	}
	return shredded.After(news)
}

func latest(a, b time.Time) time.Time {
	if a.After(b) {
		return a
	}
	return b
}
