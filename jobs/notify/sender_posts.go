package notify

import (
	"cmp"
	"context"
	"errors"
	"log/slog"
	"strconv"
	"strings"
	"time"

	"github.com/google/uuid"

	"countersign/approvals"
	"countersign/db/pg"
	"countersign/db/slackstate"
	"countersign/internal/slack/render"
	"countersign/internal/slack/webapi"
	"countersign/jobs/crashpoint"
)

// postTask returns the task that sends a post, or reconciles it if its outcome is unknown. Tasks for the same card run
// one at a time.
func (s *Sender) postTask(p slackstate.Post) task {
	t := task{key: "post/" + p.ID.String(), method: methodPost, channel: p.Destination, priority: p.Priority}
	if p.Handle != "" {
		t.key = "card/" + p.Handle
	}
	t.do = func(ctx context.Context) bool { return s.post(ctx, p) }
	if p.State == slackstate.PostUnknown {
		t.method, t.channel = methodHistory, ""
		t.do = func(ctx context.Context) bool { return s.reconcile(ctx, p) }
	}
	return t
}

// post claims a post, renders it and sends it.
func (s *Sender) post(ctx context.Context, due slackstate.Post) (called bool) {
	begun := s.c.Now()
	p, mine, err := s.store.ClaimPost(ctx, due, s.c.CallLease)
	if err != nil || !mine {
		s.logPostError(ctx, "claim the post", due, err)
		return false
	}
	crashpoint.Hit("outbox.claimed")
	p.Reason = ""
	if due.State == slackstate.PostUnknown && isUpdated(p) {
		p.Reason = reasonReplaces
	}
	out, hash, err := s.render(ctx, p)
	if err != nil {
		s.handleRenderError(ctx, due, p, err)
		return false
	}
	channel, err := s.targetChannel(ctx, p, out)
	if err != nil {
		s.handleRenderError(ctx, due, p, err)
		return false
	}
	if !s.inTime(begun) {
		s.requeue(ctx, due, p, 0, "rendering took too long")
		return false
	}
	var ref webapi.Ref
	plain, err := s.withFallbacks(ctx, out, p.TicketID, func(m render.Message) (err error) {
		ref, err = s.send(ctx, p, channel, out, m, due.Reason == reasonDuplicate)
		return err
	})
	if plain {
		hash = ""
	}
	if err != nil {
		s.handlePostError(ctx, due, p, err)
		return true
	}
	crashpoint.Hit("outbox.posted")
	s.recordPost(ctx, p, out.shown(ref.Channel, ref.TS, hash))
	s.logPostError(ctx, "record the tickets of a batch", p, s.recordShared(ctx, out, ref.Channel, ref.TS))
	s.reopenChannel(ctx, ref.Channel)
	return true
}

// inTime reports whether a claim made at begun still has time for a Slack call. If this process was paused for longer,
// another process may own the message by now.
func (s *Sender) inTime(begun time.Time) bool { return s.c.Now().Sub(begun) < s.c.CallLease/2 }

// render renders a post. If approvers can decide on it, render stores the rendering first, as evidence of what they
// saw.
func (s *Sender) render(ctx context.Context, p slackstate.Post) (out Outgoing, hash string, err error) {
	if out, err = s.c.Content.Post(ctx, p); err == nil && out.Keep {
		hash, err = s.store.KeepRendering(ctx, p.TicketID, out.Message.JSON())
	}
	return out, hash, err
}

// targetChannel returns the channel to post to. A thread reply goes to the channel of its card.
func (s *Sender) targetChannel(ctx context.Context, p slackstate.Post, out Outgoing) (string, error) {
	if out.ThreadTS == "" || p.Handle == "" {
		return s.resolve(ctx, p.Destination)
	}
	card, err := s.store.CardByHandle(ctx, p.Handle)
	if err != nil {
		return "", err
	}
	return s.resolve(ctx, cmp.Or(card.PostedTo, p.Destination))
}

// resolve replaces a "#name" with the channel's id.
func (s *Sender) resolve(ctx context.Context, destination string) (string, error) {
	if s.c.Channel == nil || !strings.HasPrefix(destination, "#") {
		return destination, nil
	}
	facts, err := s.c.Channel(ctx, destination)
	failure, _ := errors.AsType[*webapi.Error](err)
	switch {
	case failure != nil && failure.Class == webapi.Permanent:
		return "", &Undeliverable{Reason: failure.Code}
	case failure != nil && failure.Class == webapi.App:
		// Post by name. That works without the read scopes, and a bad token opens the breaker.
		return destination, nil
	}
	return facts.ID, err
}

// send calls chat.postMessage. newID gives the attempt a client_msg_id of its own, for a message that Slack reported as a
// duplicate without returning its timestamp.
func (s *Sender) send(ctx context.Context, p slackstate.Post, channel string, out Outgoing, m render.Message, newID bool) (webapi.Ref, error) {
	options := webapi.Tracked(p.ID)
	options.ThreadTS, options.Broadcast = out.ThreadTS, out.Broadcast
	if newID {
		options.ClientMsgID = uuid.NewSHA1(uuid.MustParse(options.ClientMsgID), []byte(strconv.Itoa(p.Attempts))).String()
	}
	ref, err := s.c.Client.Post(ctx, channel, m, options)
	s.recordResult(ctx, err)
	if err == nil {
		s.conversations.ids.Add(p.Destination, ref.Channel)
	}
	return ref, err
}

// recordPost marks a post as sent. If the database is unavailable until the claim expires, the post becomes unknown and
// is reconciled later.
func (s *Sender) recordPost(ctx context.Context, p slackstate.Post, at slackstate.Shown) {
	card, err := s.cardOf(ctx, p)
	version := at.Version
	if card.Batch != "" {
		version = 0 // schedules an update, which records the batch's other tickets if this process stops before it can
	}
	if err == nil {
		err = s.persist(ctx, func() error {
			return s.store.SentPost(ctx, p, at, func(t approvals.Ticket, now time.Time) (approvals.Transition, error) {
				return t.Notified(s.c.Name, approvals.Card{Stage: card.Stage, Channel: at.Channel, TS: at.TS, Version: version}, now)
			})
		})
	}
	s.logPostError(ctx, "record the post", p, err)
	crashpoint.Hit("outbox.recorded")
}

// cardOf returns the card that a post delivers, or the zero card.
func (s *Sender) cardOf(ctx context.Context, p slackstate.Post) (card slackstate.Card, err error) {
	if p.Kind.IsCard() && p.Handle != "" {
		err = s.persist(ctx, func() error {
			card, err = s.store.CardByHandle(ctx, p.Handle)
			return err
		})
	}
	return card, err
}

// persist retries write while the database is unavailable, until ctx ends.
func (s *Sender) persist(ctx context.Context, write func() error) error {
	for wait := 50 * time.Millisecond; ; wait = min(2*wait, time.Second) {
		err := write()
		if err == nil || !errors.Is(err, pg.ErrUnavailable) || ctx.Err() != nil {
			return err
		}
		t := time.NewTimer(wait)
		select {
		case <-ctx.Done():
		case <-t.C:
		}
		t.Stop()
	}
}

// handleRenderError drops, gives up or requeues a post that was claimed but could not be prepared.
func (s *Sender) handleRenderError(ctx context.Context, due, p slackstate.Post, err error) {
	var undeliverable *Undeliverable
	switch {
	case errors.Is(err, ErrOver):
		s.logPostError(ctx, "drop the post", p, s.store.GiveUpPost(ctx, p, slackstate.PostDropped, slackstate.Pointless))
	case errors.As(err, &undeliverable):
		s.giveUp(ctx, due, p, undeliverable.Reason)
	default:
		s.logPostError(ctx, "render the post", p, err)
		wait := s.backoff(p.Attempts)
		if failure, ok := errors.AsType[*webapi.Error](err); ok {
			wait = max(wait, failure.RetryAfter)
		}
		s.requeue(ctx, due, p, wait, "it could not be rendered")
	}
}

// handlePostError handles a post that Slack did not confirm, according to the class of the error.
func (s *Sender) handlePostError(ctx context.Context, due, p slackstate.Post, err error) {
	var e *webapi.Error
	if !errors.As(err, &e) {
		e = &webapi.Error{Class: webapi.Ambiguous, Method: methodPost, Code: "unexpected"}
	}
	reason := string(e.Class) + ": " + e.Code
	switch e.Class {
	case webapi.App:
		s.requeue(ctx, due, p, 0, reason)
	case webapi.Retryable:
		s.requeue(ctx, due, p, s.backoff(p.Attempts), reason)
	case webapi.Permanent:
		s.giveUp(ctx, due, p, e.Code)
	case webapi.Ambiguous, webapi.RateLimited:
		s.markUnknown(ctx, p, e, reason)
	}
}

// requeue releases a post that this attempt certainly did not send. The post returns to its previous state, so one that
// was unknown stays unknown.
func (s *Sender) requeue(ctx context.Context, due, p slackstate.Post, wait time.Duration, reason string) {
	if due.Reason == reasonDuplicate {
		reason = reasonDuplicate
	}
	s.logPostError(ctx, "reschedule the post", p, s.store.ReturnPost(ctx, p, due.State, wait, reason))
}

// giveUp plans the fallback for a post and then marks the post as dead. If the process crashes in between, the next
// attempt fails again and plans the same fallback.
func (s *Sender) giveUp(ctx context.Context, due, p slackstate.Post, reason string) {
	s.log.WarnContext(ctx, "Slack permanently rejected a post", slog.String("name", p.Name), slog.String("ticket_id", p.TicketID),
		slog.String("destination", p.Destination), slog.String("reason", reason))
	if err := s.c.Content.Dead(ctx, p, reason); err != nil {
		s.logPostError(ctx, "plan a fallback", p, err)
		s.requeue(ctx, due, p, s.backoff(p.Attempts), reason)
		return
	}
	s.logPostError(ctx, "mark the post as undeliverable", p, s.store.GiveUpPost(ctx, p, slackstate.PostDead, reason))
}

// backoff returns the delay before the next attempt at one message: 1 s, doubling up to SenderConfig.LongestPause.
func (s *Sender) backoff(attempts int) time.Duration {
	return min(time.Second<<min(max(attempts-1, 0), 10), s.c.LongestPause)
}

// logPostError logs err unless it is nil. what names the step that failed.
func (s *Sender) logPostError(ctx context.Context, what string, p slackstate.Post, err error) {
	if err != nil {
		s.log.LogAttrs(ctx, slog.LevelWarn, "a Slack post failed", slog.String("what", what), slog.String("name", p.Name), slog.String("ticket_id", p.TicketID), slog.Any("error", err))
	}
}
