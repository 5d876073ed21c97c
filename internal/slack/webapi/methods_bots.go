package webapi

import (
	"context"

	slackgo "github.com/slack-go/slack"

	"countersign/internal/slack/wire"
)

// AppID returns the id of the app that a bot belongs to (bots.info; scope users:read).
func (c *Client) AppID(ctx context.Context, botID string) (string, error) {
	const method = "bots.info"
	var bot *slackgo.Bot
	err := c.do(ctx, method, func(ctx context.Context) (err error) {
		bot, err = c.api.GetBotInfoContext(ctx, slackgo.GetBotInfoParameters{Bot: botID})
		return err
	})
	if err != nil {
		return "", err
	}
	if !wire.ValidID(bot.AppID) {
		return "", c.missingData(ctx, method)
	}
	return bot.AppID, nil
}
