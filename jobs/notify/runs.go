package notify

import (
	"context"
	"sync"
	"time"

	"countersign/approvals"
	"countersign/db/slackstate"
	"countersign/internal/slack/render"
)

// countEvery is the least time between two edits that only raise a run's count of calls. Runs share it, so that they
// leave most of Slack's rate limit to cards that need a decision.
const countEvery = 5 * time.Second

// endsRun reports whether an event is the outcome of a run that was started.
func (s snapshot) endsRun(e approvals.Event) bool {
	return s.ticket.Plan.Run != nil && s.ticket.OwnsGrant() && e.State.Final() && !isGrantEvent(e)
}

// runNotePost renders the outcome of a run, with its calls.
func (p *Planner) runNotePost(ctx context.Context, s snapshot, card slackstate.Card, post slackstate.Post) (Outgoing, error) {
	calls, err := p.store.GrantUses(ctx, s.ticket.ID)
	if err != nil {
		return Outgoing{}, err
	}
	return Outgoing{Message: render.RunEnded(p.view(s, card), calls), ThreadTS: card.TS, Version: s.ticket.Version, Priority: post.Priority}, nil
}

// onlyCounts reports whether a card already shows that its run is running, so that an edit only raises the count.
func (s snapshot) onlyCounts(card slackstate.Card, now time.Time) bool {
	t := s.ticket
	return t.Plan.Run != nil && t.Running(now) && t.Version-card.Shown <= int64(t.Grant.Used)
}

// countPacer spaces the edits that only raise a count.
type countPacer struct {
	mu   sync.Mutex
	next time.Time
}

// delay returns how long a message must wait. If it returns 0, the caller sends the message.
func (c *countPacer) delay(out Outgoing, now time.Time) time.Duration {
	if !out.onlyCounts {
		return 0
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	if now.Before(c.next) {
		return c.next.Sub(now)
	}
	c.next = now.Add(countEvery)
	return 0
}
