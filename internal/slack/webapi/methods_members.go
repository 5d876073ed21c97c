package webapi

import (
	"context"

	slackgo "github.com/slack-go/slack"
)

// ChannelMembers returns one page of the ids of a channel's members (conversations.members; scopes channels:read and
// groups:read). cursor is "" for the first page, and next is "" after the last.
func (c *Client) ChannelMembers(ctx context.Context, channel, cursor string) (ids []string, next string, err error) {
	err = c.do(ctx, "conversations.members", func(ctx context.Context) (err error) {
		ids, next, err = c.api.GetUsersInConversationContext(ctx, &slackgo.GetUsersInConversationParameters{ChannelID: channel, Cursor: cursor, Limit: 999})
		return err
	})
	return ids, next, err
}
