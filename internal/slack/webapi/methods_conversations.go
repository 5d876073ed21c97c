package webapi

import (
	"context"
	"net/url"

	slackgo "github.com/slack-go/slack"
)

// ConversationFacts describes a channel or a direct message conversation.
type ConversationFacts struct {
	ID string `json:"id"`
	// Name is without the #; "" for a direct message.
	Name string `json:"name,omitempty"`
	// The bot cannot post to a channel that is Archived or of which it is not a Member.
	Archived bool `json:"archived,omitempty"`
	Member   bool `json:"member,omitempty"`
	// ExternallyShared is true if the channel is shared with another organisation, or an invitation is pending.
	// OrgShared is true if it is shared with other workspaces of the same organisation.
	ExternallyShared bool `json:"externally_shared,omitempty"`
	OrgShared        bool `json:"org_shared,omitempty"`
	Private          bool `json:"private,omitempty"`
	Direct           bool `json:"direct,omitempty"`
}

type wireConversation struct {
	ID              string   `json:"id"`
	Name            string   `json:"name"`
	Archived        bool     `json:"is_archived"`
	Member          bool     `json:"is_member"`
	ExtShared       bool     `json:"is_ext_shared"`
	PendingExt      bool     `json:"is_pending_ext_shared"`
	OrgShared       bool     `json:"is_org_shared"`
	Private         bool     `json:"is_private"`
	IM              bool     `json:"is_im"`
	PendingInvitees []string `json:"pending_connected_team_ids"`
}

func (w wireConversation) facts() ConversationFacts {
	return ConversationFacts{
		ID: w.ID, Name: w.Name, Archived: w.Archived, Member: w.Member || w.IM, OrgShared: w.OrgShared,
		ExternallyShared: w.ExtShared || w.PendingExt || len(w.PendingInvitees) > 0, Private: w.Private, Direct: w.IM,
	}
}

// Conversation looks up a channel by its id (conversations.info; scopes channels:read and groups:read). A private
// channel that the bot is not in is a [Permanent] error with the code channel_not_found.
func (c *Client) Conversation(ctx context.Context, id string) (ConversationFacts, error) {
	const method = "conversations.info"
	if err := c.checkID(ctx, method, id); err != nil {
		return ConversationFacts{}, err
	}
	var got struct {
		Channel wireConversation `json:"channel"`
	}
	if _, err := c.call(ctx, method, url.Values{"channel": {id}}, &got); err != nil {
		return ConversationFacts{}, err
	}
	if got.Channel.ID == "" {
		return ConversationFacts{}, c.missingData(ctx, method)
	}
	return got.Channel.facts(), nil
}

// JoinedChannels returns one page of the channels that the bot is in, including archived ones
// (users.conversations; scopes channels:read and groups:read). An org-wide token must pass team.
// cursor is "" for the first page, and next is "" after the last. A workspace that the app was
// not added to has no channels.
func (c *Client) JoinedChannels(ctx context.Context, team, cursor string) (channels []ConversationFacts, next string, err error) {
	args := url.Values{"types": {"public_channel,private_channel"}, "exclude_archived": {"false"}, "limit": {"999"}}
	if team != "" {
		args.Set("team_id", team)
	}
	if cursor != "" {
		args.Set("cursor", cursor)
	}
	var got struct {
		envelope
		Channels []wireConversation `json:"channels"`
	}
	_, err = c.call(ctx, "users.conversations", args, &got)
	if team != "" && LacksWorkspace(err) {
		return nil, "", nil
	}
	if err != nil {
		return nil, "", err
	}
	for _, w := range got.Channels {
		w.Member = true // this method omits is_member
		channels = append(channels, w.facts())
	}
	return channels, got.Metadata.Cursor, nil
}

// CheckWorkspace makes one small call about a workspace. See [LacksWorkspace].
func CheckWorkspace(ctx context.Context, c *Client, team string) error {
	_, err := c.call(ctx, "users.conversations", url.Values{"team_id": {team}, "limit": {"1"}}, &envelope{})
	return err
}

// maxChannelPages bounds a list of channels. A page has at most 999, and Slack may return fewer.
const maxChannelPages = 50

// Conversations lists the public channels of the workspace and the private ones that the
// bot is in, archived ones too (conversations.list; scopes channels:read and groups:read).
// More than 50 pages are an error with the code too_many_pages.
func (c *Client) Conversations(ctx context.Context) ([]ConversationFacts, error) {
	var out []ConversationFacts
	err := c.conversations(ctx, func(f ConversationFacts) bool {
		out = append(out, f)
		return false
	})
	return out, err
}

// ConversationNamed finds a channel by its name, without the #, among those that
// [Client.Conversations] lists, preferring one that is not archived. It returns false if there
// is none. In a large workspace it hits Slack's rate limit: prefer [Client.JoinedChannels].
func (c *Client) ConversationNamed(ctx context.Context, name string) (ConversationFacts, bool, error) {
	var found ConversationFacts
	err := c.conversations(ctx, func(f ConversationFacts) bool {
		if f.Name == name && (found.ID == "" || !f.Archived) {
			found = f
		}
		return found.ID != "" && !found.Archived
	})
	return found, err == nil && found.ID != "", err
}

func (c *Client) conversations(ctx context.Context, each func(ConversationFacts) (enough bool)) error {
	return c.pages(ctx, "conversations.list", maxChannelPages, func(ctx context.Context, cursor string) (string, error) {
		channels, next, err := c.api.GetConversationsContext(ctx, &slackgo.GetConversationsParameters{
			Types: []string{"public_channel", "private_channel"}, Cursor: cursor, Limit: 999,
		})
		for _, ch := range channels {
			w := wireConversation{
				ID: ch.ID, Name: ch.Name, Archived: ch.IsArchived, Member: ch.IsMember, Private: ch.IsPrivate, IM: ch.IsIM,
				OrgShared: ch.IsOrgShared, ExtShared: ch.IsExtShared, // trim also sets it for a pending invitation
			}
			if each(w.facts()) {
				return "", nil
			}
		}
		return next, err
	})
}

// OpenDirect opens the direct message conversation with a user and returns its id, which updates need
// (conversations.open; scope im:write).
func (c *Client) OpenDirect(ctx context.Context, user string) (channel string, err error) {
	const method = "conversations.open"
	if err := c.checkID(ctx, method, user); err != nil {
		return "", err
	}
	var opened *slackgo.Channel
	err = c.do(ctx, method, func(ctx context.Context) (err error) {
		opened, _, _, err = c.api.OpenConversationContext(ctx, &slackgo.OpenConversationParameters{Users: []string{user}})
		return err
	})
	if err != nil {
		return "", err
	}
	if opened == nil || opened.ID == "" {
		return "", c.missingData(ctx, method)
	}
	return opened.ID, nil
}

// Permalink returns a message's URL (chat.getPermalink; no scope).
func (c *Client) Permalink(ctx context.Context, ref Ref) (string, error) {
	const method = "chat.getPermalink"
	if err := c.checkID(ctx, method, ref.Channel); err != nil {
		return "", err
	}
	var link string
	err := c.do(ctx, method, func(ctx context.Context) (err error) {
		link, err = c.api.GetPermalinkContext(ctx, &slackgo.PermalinkParameters{Channel: ref.Channel, Ts: ref.TS})
		return err
	})
	if err != nil {
		return "", err
	}
	if u, err := url.Parse(link); err != nil || u.Host == "" || (u.Scheme != "https" && u.Scheme != c.base.Scheme) {
		return "", c.missingData(ctx, method)
	}
	return link, nil
}
