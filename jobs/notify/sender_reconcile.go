package notify

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"time"

	"countersign/db/slackstate"
	"countersign/internal/slack/webapi"
)

const (
	// reasonDuplicate marks a post that Slack reported as a duplicate without returning its timestamp. The value is
	// stored in the outbox, so it must not change.
	reasonDuplicate = "slack has it, and does not say where"
	// reasonReplaces marks a post that was sent again although its earlier attempt could not be searched for. It is stored
	// too.
	reasonReplaces = "it replaces a copy that may exist"
	// firstSearchDelay is the delay before the first search for an unconfirmed post. If that finds nothing, the next
	// search follows after SenderConfig.Settle.
	firstSearchDelay = 2 * time.Second
	// clockSkew is how far Slack's clock, which the search uses, may be behind the local one.
	clockSkew = time.Minute
	// maxUnconfirmedAttempts bounds how often a post is sent without knowing whether it already arrived.
	maxUnconfirmedAttempts = 20
)

// isUpdated reports whether the message of a post is edited later. Every other message says only what stays true.
func isUpdated(p slackstate.Post) bool {
	return p.Handle != "" && (p.Kind.IsCard() || p.Kind == slackstate.PostOutcome)
}

// replacesCopy reports whether an earlier attempt of a post may have left a message that cannot be updated. Such a post
// is never dropped, and its message says that it replaces the earlier one.
func replacesCopy(p slackstate.Post) bool { return p.Reason == reasonReplaces }

// markUnknown records that a post may or may not have arrived. Even a rate-limited post may have.
func (s *Sender) markUnknown(ctx context.Context, p slackstate.Post, e *webapi.Error, reason string) {
	wait := min(firstSearchDelay, s.c.Settle)
	switch {
	case strings.HasPrefix(e.Code, "duplicate_"):
		wait, reason = s.c.Settle, reasonDuplicate
	case e.Class == webapi.RateLimited:
		wait = e.RetryAfter
	}
	s.logPostError(ctx, "reschedule the post", p, s.store.ReturnPost(ctx, p, slackstate.PostUnknown, wait, reason))
}

// reconcile resolves a post whose outcome is unknown. If the app may read the conversation, it searches for the
// message. Otherwise it resends the post with the same client_msg_id.
func (s *Sender) reconcile(ctx context.Context, p slackstate.Post) (called bool) {
	ref, err := s.adoptedRef(ctx, p)
	clicked := ref.TS != ""
	if err == nil && !clicked {
		ref, called, err = s.find(ctx, p)
	}
	switch {
	case err == nil && ref.TS != "":
		p.Reason = ""
		if clicked && p.Attempts > 1 { // the click has revealed only one of the attempts
			p.Reason = reasonReplaces
		}
		// No version is recorded, so the message is updated next.
		s.recordPost(ctx, p, slackstate.Shown{Channel: ref.Channel, TS: ref.TS, Facts: factsIn(ref.Text)})
	case errors.Is(err, errCannotSearch):
		s.resend(ctx, p)
	case err != nil:
		s.logPostError(ctx, "search for an unconfirmed post", p, err)
		s.logPostError(ctx, "reschedule the post", p, s.store.ReturnPost(ctx, p, slackstate.PostUnknown, s.searchDelay(p, err), p.Reason))
	default:
		s.markAbsent(ctx, p)
	}
	return called
}

func (s *Sender) searchDelay(p slackstate.Post, err error) time.Duration {
	var e *webapi.Error
	if errors.As(err, &e) && e.Class == webapi.RateLimited {
		return e.RetryAfter
	}
	return max(firstSearchDelay, s.backoff(p.Attempts))
}

// adoptedRef returns the location of a post's card, if a click on the card has revealed it.
func (s *Sender) adoptedRef(ctx context.Context, p slackstate.Post) (webapi.Found, error) {
	card, err := s.cardOf(ctx, p)
	return webapi.Found{Ref: webapi.Ref{Channel: card.PostedTo, TS: card.TS}}, err
}

// errCannotSearch means that the app may not read the conversation.
var errCannotSearch = errors.New("the app may not read this conversation")

// find searches for a post by its metadata, among the messages since its first attempt.
func (s *Sender) find(ctx context.Context, p slackstate.Post) (ref webapi.Found, called bool, err error) {
	channel, thread := "", ""
	if !p.Kind.IsCard() && p.Handle != "" {
		card, err := s.store.CardByHandle(ctx, p.Handle)
		if err != nil {
			return webapi.Found{}, false, err
		}
		channel, thread = card.PostedTo, card.TS
	}
	if channel == "" {
		if channel, err = s.conversations.find(ctx, p.Destination); err != nil {
			return webapi.Found{}, true, s.classifySearchError(ctx, channel, err)
		}
	}
	switch can, err := s.conversations.readable(ctx, channel); {
	case err != nil:
		s.recordResult(ctx, err)
		return webapi.Found{}, true, err
	case !can:
		return webapi.Found{}, false, errCannotSearch
	}
	ref, _, err = s.c.Client.FindTracked(ctx, channel, thread, p.SentFrom.Add(-clockSkew), p.ID)
	return ref, true, s.classifySearchError(ctx, channel, err)
}

// classifySearchError returns errCannotSearch if the app lacks access to the conversation. It reports any other result
// to the circuit breaker and the rate limiter.
func (s *Sender) classifySearchError(ctx context.Context, channel string, err error) error {
	var e *webapi.Error
	if errors.As(err, &e) && (e.Class == webapi.Permanent || e.Code == "missing_scope") {
		s.conversations.markUnreadable(channel)
		return fmt.Errorf("%w: %w", errCannotSearch, err)
	}
	s.recordResult(ctx, err)
	return err
}

// markAbsent records that a search did not find the post. The post is resent once Slack has had SenderConfig.Settle to
// show it.
func (s *Sender) markAbsent(ctx context.Context, p slackstate.Post) {
	s.logPostError(ctx, "reschedule the post", p, s.store.AbsentPost(ctx, p, s.c.Settle))
}

// resend sends an unconfirmed post again when searching is not possible. Slack may recognise the client_msg_id and
// report a duplicate, without saying where the message is. That is enough for a message that is never edited. A card
// must be editable, so it is posted once more under a new id, and says that it replaces the first copy. A click on that
// copy reveals its location, and it is kept up to date from then on.
func (s *Sender) resend(ctx context.Context, p slackstate.Post) {
	switch {
	case p.Reason == reasonDuplicate && !isUpdated(p):
		s.logPostError(ctx, "mark the post as undeliverable", p, s.store.GiveUpPost(ctx, p, slackstate.PostDropped, reasonDuplicate))
		return
	case p.Attempts >= maxUnconfirmedAttempts:
		s.giveUp(ctx, p, p, "too many unconfirmed attempts: "+p.Reason)
		return
	}
	if wait := s.limiter.take(s.c.Now(), methodPost, p.Destination); wait > 0 {
		s.logPostError(ctx, "reschedule the post", p, s.store.ReturnPost(ctx, p, slackstate.PostUnknown, wait, p.Reason))
		return
	}
	if !s.post(ctx, p) {
		s.limiter.giveBack(methodPost, p.Destination)
	}
}
