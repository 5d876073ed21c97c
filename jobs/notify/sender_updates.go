package notify

import (
	"context"
	"errors"
	"log/slog"
	"slices"

	"countersign/db/slackstate"
	"countersign/internal/slack/render"
	"countersign/internal/slack/webapi"
	"countersign/jobs/crashpoint"
)

// placeTask returns the task that updates one stale copy of a card. A frozen copy cannot be edited, so its task makes
// no Slack call.
func (s *Sender) placeTask(p slackstate.Place) task {
	t := task{key: "place/" + p.Channel + "/" + p.TS, method: methodUpdate, priority: priorityProgress}
	if p.Final {
		t.priority = priorityFinal
	}
	if p.Frozen != "" {
		t.method = ""
	}
	if !p.Copy {
		t.key = "card/" + p.Card.Handle // thread notes wait until the update has shown that the card still exists
	}
	t.do = func(ctx context.Context) bool { return s.update(ctx, p) }
	return t
}

// update edits one stale message. It renders the ticket's current state, so one call covers any number of changes.
func (s *Sender) update(ctx context.Context, due slackstate.Place) (called bool) {
	begun := s.c.Now()
	p, mine, err := s.store.ClaimPlace(ctx, due, s.c.CallLease)
	if err != nil || !mine {
		s.logCardError(ctx, "claim the card", due, err)
		return false
	}
	if p.Frozen != "" {
		s.finishFrozen(ctx, p)
		return false
	}
	out, hash, err := s.renderCard(ctx, p)
	switch {
	case errors.Is(err, ErrOver):
		s.logCardError(ctx, "record the update", p, s.store.PlaceShown(ctx, p, p.Card.Desired, p.Card.Rendered))
		return false
	case err != nil || !s.inTime(begun):
		s.logCardError(ctx, "render the card", p, err)
		s.logCardError(ctx, "reschedule the update", p, s.store.PlaceLater(ctx, p, s.backoff(p.Attempts)))
		return false
	}
	if wait := s.counts.delay(out, s.c.Now()); wait > 0 && !s.c.Limits.Off {
		s.logCardError(ctx, "reschedule the update", p, s.store.PlaceLater(ctx, p, wait))
		return false
	}
	plain, err := s.withFallbacks(ctx, out, p.Card.TicketID, func(m render.Message) error { return s.edit(ctx, p, m) })
	if plain {
		hash = ""
	}
	s.recordUpdate(ctx, p, out, hash, err)
	return true
}

func (s *Sender) renderCard(ctx context.Context, p slackstate.Place) (out Outgoing, hash string, err error) {
	if out, err = s.c.Content.Card(ctx, p.Card); err == nil && out.Keep {
		hash, err = s.store.KeepRendering(ctx, p.Card.TicketID, out.Message.JSON())
	}
	return out, hash, err
}

func (s *Sender) edit(ctx context.Context, p slackstate.Place, m render.Message) error {
	err := s.c.Client.Update(ctx, webapi.Ref{Channel: p.Channel, TS: p.TS}, m)
	s.recordResult(ctx, err)
	return err
}

// recordUpdate stores the result of an edit. It reposts an open card that was deleted, and freezes a message that Slack
// permanently refuses to edit.
func (s *Sender) recordUpdate(ctx context.Context, p slackstate.Place, out Outgoing, hash string, err error) {
	var e *webapi.Error
	switch {
	case err == nil:
		crashpoint.Hit("card.updated")
		if !p.Copy {
			if err = s.recordShared(ctx, out, p.Channel, p.TS); err != nil {
				err = errors.Join(err, s.store.PlaceLater(ctx, p, s.backoff(p.Attempts)))
				break
			}
		}
		err = s.persist(ctx, func() error { return s.store.PlaceUpdated(ctx, p, out.shown(p.Channel, p.TS, hash)) })
	case errors.As(err, &e) && e.Class == webapi.Permanent && needsRepost(p, out, e.Code):
		err = s.repost(ctx, p)
	case errors.As(err, &e) && e.Class == webapi.Permanent:
		s.log.WarnContext(ctx, "Slack refuses to update a card; it will not be retried", slog.String("ticket_id", p.Card.TicketID),
			slog.String("channel", p.Channel), slog.String("ts", p.TS), slog.String("code", e.Code))
		err = s.persist(ctx, func() error { return s.store.FreezePlace(ctx, p, e.Code) })
		if slices.Contains(closedCodes, e.Code) {
			s.conversations.markClosed(p.Channel)
		}
		s.Wake()
	case errors.As(err, &e) && e.Class == webapi.RateLimited:
		err = s.store.PlaceLater(ctx, p, e.RetryAfter)
	case errors.As(err, &e) && e.Class == webapi.App:
		err = s.store.PlaceLater(ctx, p, 0)
	default:
		err = s.store.PlaceLater(ctx, p, s.backoff(p.Attempts))
	}
	s.logCardError(ctx, "record the update", p, err)
}

// reopenChannel unfreezes the cards of a channel that has accepted a post. The unarchive event may never have arrived.
func (s *Sender) reopenChannel(ctx context.Context, channel string) {
	if isDirect(channel) || !s.conversations.markOpen(channel) {
		return
	}
	n, err := s.store.ReopenConversation(ctx, channel, closedCodes)
	if err != nil {
		s.conversations.markClosed(channel) // so that the next post tries again
	}
	if err != nil || n > 0 {
		s.log.InfoContext(ctx, "a channel accepts messages again", slog.String("channel", channel), slog.Int64("stale_cards", n), slog.Any("error", err))
	}
}

// repostPrefix begins the name of a post that replaces a deleted message.
const repostPrefix = "again/"

// repost queues a new message for an open card that was deleted in Slack, or for an announcement that cannot be edited.
func (s *Sender) repost(ctx context.Context, p slackstate.Place) error {
	s.log.WarnContext(ctx, "a card was deleted in slack and is posted again", slog.String("ticket_id", p.Card.TicketID),
		slog.String("channel", p.Channel), slog.String("ts", p.TS))
	defer s.Wake()
	post := slackstate.Post{
		Name: repostPrefix + p.Card.Handle + "/" + p.TS, TicketID: p.Card.TicketID, Kind: slackstate.PostCard,
		Handle: p.Card.Handle, Destination: p.Channel, Priority: priorityNew,
	}
	if p.Card.Kind == cardAnnouncement {
		post.Name, post.Kind, post.Priority = announcedPrefix+post.Name, slackstate.PostOutcome, priorityProgress
	}
	return s.persist(ctx, func() error { return s.store.RepostCard(ctx, p, post) })
}

// noticePrefix begins the name of the reply below a card that cannot be edited.
const noticePrefix = "notice/"

// finishFrozen marks a message that cannot be edited as up to date. If its ticket is final, it first queues one thread
// reply with the outcome. The old buttons have no effect by then.
func (s *Sender) finishFrozen(ctx context.Context, p slackstate.Place) {
	var err error
	if p.Final && !p.Copy && p.Card.Kind != cardAnnouncement {
		err = s.store.QueuePosts(ctx, []slackstate.Post{{
			Name: noticePrefix + p.Card.Handle, TicketID: p.Card.TicketID, Kind: slackstate.PostNotice,
			Handle: p.Card.Handle, Destination: p.Channel, Priority: priorityFinal,
		}})
	}
	if err == nil {
		err = s.store.PlaceShown(ctx, p, p.Card.Desired, p.Card.Rendered)
	} else {
		_ = s.store.PlaceLater(ctx, p, s.backoff(p.Attempts))
	}
	s.logCardError(ctx, "finish a card that cannot be edited", p, err)
	s.Wake()
}

// logCardError logs err unless it is nil. what names the step that failed.
func (s *Sender) logCardError(ctx context.Context, what string, p slackstate.Place, err error) {
	if err != nil {
		s.log.LogAttrs(ctx, slog.LevelWarn, "a card update failed", slog.String("what", what), slog.String("ticket_id", p.Card.TicketID),
			slog.String("channel", p.Channel), slog.String("ts", p.TS), slog.Any("error", err))
	}
}
