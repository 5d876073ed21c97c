package webapi

import (
	"context"
	"fmt"
	"time"

	slackgo "github.com/slack-go/slack"
)

const (
	// maxHistoryPages and historyPage bound a search among messages: 2,000 of them.
	maxHistoryPages = 10
	historyPage     = 200
)

// HistoryScopes are what a search by [Client.FindByMetadata] may need, by the kind of the
// conversation: public channels, private ones, direct messages.
func HistoryScopes() []string { return []string{"channels:history", "groups:history", "im:history"} }

// wireMessage holds the fields of a message that [trim] keeps.
type wireMessage struct {
	TS       string                `json:"ts"`
	User     string                `json:"user"`
	BotID    string                `json:"bot_id"`
	Text     string                `json:"text"`
	Metadata slackgo.SlackMetadata `json:"metadata"`
}

// postedBy reports whether the bot posted the message. Metadata is public, so another user could copy it.
func postedBy(m slackgo.Message, bot Identity) bool {
	return (m.BotID != "" && m.BotID == bot.BotID) || (m.User != "" && m.User == bot.UserID)
}

// Found is a message that a search has found. Text is the text of its notification.
type Found struct {
	Ref
	Text string
}

// FindByMetadata searches for a message by the bot whose metadata has the event type and key = value. It reads a
// conversation from oldest on, or the replies to threadTS (conversations.history, conversations.replies; see
// [HistoryScopes]). It returns false only after reading every message. With more than 2,000, it returns an error with
// the code too_many_pages.
func (c *Client) FindByMetadata(ctx context.Context, channel, threadTS string, oldest time.Time, eventType, key, value string) (Found, bool, error) {
	method := "conversations.history"
	if threadTS != "" {
		method = "conversations.replies"
	}
	if err := c.checkID(ctx, method, channel); err != nil {
		return Found{}, false, err
	}
	bot, err := c.Self(ctx)
	if err != nil {
		return Found{}, false, err
	}
	var found Found
	from := fmt.Sprintf("%d.%06d", oldest.Unix(), oldest.Nanosecond()/1000)
	err = c.pages(ctx, method, maxHistoryPages, func(ctx context.Context, cursor string) (string, error) {
		messages, next, err := c.messages(ctx, channel, threadTS, from, cursor)
		for _, m := range messages {
			if said, _ := m.Metadata.EventPayload[key].(string); said == value && m.Metadata.EventType == eventType && postedBy(m, bot) {
				found, next = Found{Ref: Ref{Channel: channel, TS: m.Timestamp}, Text: m.Text}, ""
			}
		}
		return next, err
	})
	if err != nil || found.TS == "" {
		return Found{}, false, err
	}
	return found, true, nil
}

// messages reads one page of a conversation, or of the replies to threadTS.
func (c *Client) messages(ctx context.Context, channel, threadTS, oldest, cursor string) (messages []slackgo.Message, next string, err error) {
	if threadTS != "" {
		messages, _, next, err = c.api.GetConversationRepliesContext(ctx, &slackgo.GetConversationRepliesParameters{
			ChannelID: channel, Timestamp: threadTS, Oldest: oldest, Cursor: cursor, Limit: historyPage, Inclusive: true, IncludeAllMetadata: true,
		})
		return messages, next, err
	}
	page, err := c.api.GetConversationHistoryContext(ctx, &slackgo.GetConversationHistoryParameters{
		ChannelID: channel, Oldest: oldest, Cursor: cursor, Limit: historyPage, Inclusive: true, IncludeAllMetadata: true,
	})
	if err != nil {
		return nil, "", err
	}
	return page.Messages, page.ResponseMetaData.NextCursor, nil
}

// Self is [Client.Auth] with a cached result. Changing to another bot's token requires a restart.
func (c *Client) Self(ctx context.Context) (Identity, error) {
	if known := c.identity.Load(); known != nil {
		return *known, nil
	}
	return c.Auth(ctx)
}
