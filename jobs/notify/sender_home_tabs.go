package notify

import (
	"context"
	"errors"
	"log/slog"
	"time"

	"countersign/db/durable"
	"countersign/db/slackstate"
	"countersign/internal/slack/webapi"
)

// priorityHome puts Home tabs after all other calls.
const priorityHome = 9

// homeBatchSize is how many Home tabs are claimed at once. Claiming starts their lease.
const homeBatchSize = 4

// startHomes publishes stale Home tabs with the call slots that are left over.
func (s *Sender) startHomes(ctx context.Context) time.Duration {
	free := min(cap(s.slots)-len(s.slots), homeBatchSize)
	if free <= 0 {
		return s.c.Poll
	}
	now := s.c.Now()
	if now.Sub(s.homesAt) < s.c.Poll {
		return s.c.Poll
	}
	taken := 0
	for ; taken < free; taken++ {
		if wait := s.limiter.take(now, methodHome, ""); wait > 0 {
			break
		}
	}
	if taken == 0 {
		return s.c.Poll
	}
	homes, err := s.store.DueHomes(durable.Unconfirmed(ctx), taken)
	if err != nil && ctx.Err() == nil {
		s.log.WarnContext(ctx, "cannot list stale Home tabs", slog.Any("error", err))
	}
	for range taken {
		s.limiter.giveBack(methodHome, "")
	}
	if len(homes) < taken {
		s.homesAt = now // none are left, so wait for the next poll
	}
	for _, h := range homes {
		s.start(ctx, task{
			key: "home/" + h.SlackUser, method: methodHome, priority: priorityHome,
			do: func(ctx context.Context) bool { return s.publishHome(ctx, h) },
		})
	}
	return s.c.Poll
}

// publishHome publishes a Home tab. After a temporary failure, the tab is retried when its lease expires.
func (s *Sender) publishHome(ctx context.Context, h slackstate.Home) (called bool) {
	view, err := s.c.Content.Home(ctx, h)
	if err == nil {
		called = true
		err = s.c.Client.PublishHome(ctx, h.SlackUser, view)
		s.recordResult(ctx, err)
	}
	var e *webapi.Error
	switch {
	case err == nil, errors.Is(err, ErrOver):
		err = s.store.PublishedHome(ctx, h.SlackUser, h.DirtyAt)
	case errors.As(err, &e) && e.Class == webapi.Permanent:
		s.log.WarnContext(ctx, "Slack permanently rejected a Home tab", slog.String("slack_user", h.SlackUser), slog.String("code", e.Code))
		err = s.store.ForgetHome(ctx, h.SlackUser)
	}
	if err != nil {
		s.log.WarnContext(ctx, "cannot publish a Home tab; it will be retried", slog.String("slack_user", h.SlackUser), slog.Any("error", err))
	}
	return called
}
