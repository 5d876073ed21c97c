package directory

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"log/slog"
	"strings"
	"time"

	"countersign/db/slackstate"
	"countersign/internal/slack/webapi"
)

const (
	// channelTTL is how long a channel is cached, and notFoundTTL how long "not found" is. notFoundTTL is short, so
	// that cards arrive soon after the app is invited. channelMemoryTTL is how often the database is checked for a
	// change that another process received.
	channelTTL       = 10 * time.Minute
	notFoundTTL      = 10 * time.Second
	channelMemoryTTL = 30 * time.Second
	// maxChannels bounds the channel cache.
	maxChannels = 10_000
)

// ErrNoChannel means that no channel with that id or name exists, or that the bot cannot see it.
var ErrNoChannel = errors.New("the channel does not exist, or the bot cannot see it")

// cachedChannel is the cached result of a channel lookup.
type cachedChannel struct {
	facts    webapi.ConversationFacts
	notFound bool
	at       time.Time // when it was fetched from Slack or loaded from the database
}

// Channel looks up a channel by id or #name. The result is cached for at most ten minutes. A name is resolved among the
// channels that the bot is in. [ErrNoChannel] also wraps a Permanent [webapi.Error]. Any other error means that the
// lookup failed.
func (s *Source) Channel(ctx context.Context, name string) (webapi.ConversationFacts, error) {
	if got, ok := s.channels.Get(name); ok && got.fresh(s.c.Now()) {
		return got.result()
	}
	before := s.c.Now()
	rows, err := s.store.SlackFacts(ctx, slackstate.SlackChannels, []string{name})
	if err != nil {
		return webapi.ConversationFacts{}, err
	}
	for _, r := range rows {
		var facts webapi.ConversationFacts
		if r.Age < channelTTL && json.Unmarshal(r.Facts, &facts) == nil && facts.ID != "" {
			s.channels.Add(name, cachedChannel{facts: facts, at: before})
			return facts, nil
		}
	}
	if s.c.Client == nil {
		return webapi.ConversationFacts{}, errNoSlack
	}
	if err := s.shared(ctx, "channel "+name, func(ctx context.Context) error { return s.fetchChannel(ctx, name) }); err != nil {
		return webapi.ConversationFacts{}, fmt.Errorf("look up channel %s: %w", name, err)
	}
	got, _ := s.channels.Get(name)
	return got.result()
}

func (x cachedChannel) result() (webapi.ConversationFacts, error) {
	if x.notFound || x.facts.ID == "" {
		return webapi.ConversationFacts{}, fmt.Errorf("%w: %w", ErrNoChannel, errChannelNotFound)
	}
	return x.facts, nil
}

// errChannelNotFound is the error that Slack returns for a post to an unknown channel.
var errChannelNotFound = &webapi.Error{Class: webapi.Permanent, Method: "conversations.info", Code: "channel_not_found"}

func (s *Source) fetchChannel(ctx context.Context, name string) error {
	fetchedAt := s.c.Now()
	facts, err := s.queryChannel(ctx, name)
	if errors.Is(err, ErrNoChannel) {
		s.channels.Add(name, cachedChannel{notFound: true, at: fetchedAt})
		return nil
	}
	if err != nil {
		return err
	}
	s.channels.Add(name, cachedChannel{facts: facts, at: fetchedAt})
	if err := s.store.PutSlackFacts(ctx, slackstate.SlackChannels, s.c.Now, []slackstate.SlackFact{row(name, facts, fetchedAt)}); err != nil {
		s.c.Logger.WarnContext(ctx, "cannot store Slack channel data", slog.Any("error", err))
	}
	return nil
}

func (s *Source) queryChannel(ctx context.Context, name string) (webapi.ConversationFacts, error) {
	id := name
	if plain, named := strings.CutPrefix(name, "#"); named {
		var err error
		if id, err = s.channelID(ctx, plain); err != nil {
			return webapi.ConversationFacts{}, err
		}
	}
	facts, err := s.c.Client.Conversation(ctx, id)
	var failure *webapi.Error
	if errors.As(err, &failure) && failure.Code == "channel_not_found" {
		return webapi.ConversationFacts{}, ErrNoChannel
	}
	return facts, err
}

// ChannelChanged invalidates the cached data of a channel, given by id. Call it when the channel is archived, renamed
// or shared.
func (s *Source) ChannelChanged(ctx context.Context, id string) error {
	s.lookups.Forget("channel " + id)
	for _, name := range s.channels.Keys() {
		if cached, _ := s.channels.Peek(name); cached.facts.ID == id || name == id {
			s.channels.Remove(name)
			s.lookups.Forget("channel " + name)
		}
	}
	return s.store.OutdateSlackFact(ctx, slackstate.SlackChannels, id)
}

func (x cachedChannel) fresh(now time.Time) bool {
	if x.notFound {
		return now.Sub(x.at) < notFoundTTL
	}
	return now.Sub(x.at) < channelMemoryTTL
}
