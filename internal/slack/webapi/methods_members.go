package webapi

import (
	"context"
	"net/url"
)

// ChannelMembers returns one page of the ids of a channel's members (conversations.members; scopes channels:read and
// groups:read). cursor is "" for the first page, and next is "" after the last.
func (c *Client) ChannelMembers(ctx context.Context, channel, cursor string) (ids []string, next string, err error) {
	args := url.Values{"channel": {channel}, "limit": {"999"}}
	if cursor != "" {
		args.Set("cursor", cursor)
	}
	var got struct {
		envelope
		Members []string `json:"members"`
	}
	if _, err = c.call(ctx, "conversations.members", args, &got); err != nil {
		return nil, "", err
	}
	return got.Members, got.Metadata.Cursor, nil
}
