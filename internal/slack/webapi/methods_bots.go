package webapi

import (
	"context"
	"net/url"

	"countersign/internal/slack/wire"
)

// AppID returns the id of the app that a bot belongs to (bots.info; scope users:read).
func (c *Client) AppID(ctx context.Context, botID string) (string, error) {
	const method = "bots.info"
	var got struct {
		envelope
		Bot struct {
			AppID string `json:"app_id"`
		} `json:"bot"`
	}
	if _, err := c.call(ctx, method, url.Values{"bot": {botID}}, &got); err != nil {
		return "", err
	}
	if !wire.ValidID(got.Bot.AppID) {
		return "", c.missingData(ctx, method)
	}
	return got.Bot.AppID, nil
}
