package webapi

import (
	"context"
	"net/url"
)

// Users returns one page of a workspace's users, and the cursor of the next page or "" (users.list; scope users:read).
// Only the token of a whole organisation needs team.
func (c *Client) Users(ctx context.Context, team, cursor string) (users []UserFacts, next string, err error) {
	args := url.Values{"limit": {"500"}}
	if team != "" {
		args.Set("team_id", team)
	}
	if cursor != "" {
		args.Set("cursor", cursor)
	}
	var got struct {
		envelope
		Members []wireUser `json:"members"`
	}
	if _, err := c.call(ctx, "users.list", args, &got); err != nil {
		return nil, "", err
	}
	for _, u := range got.Members {
		users = append(users, u.facts(u.ID))
	}
	return users, got.Metadata.Cursor, nil
}
