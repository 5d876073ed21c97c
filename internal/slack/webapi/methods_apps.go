package webapi

import (
	"context"
	"slices"
	"strings"
)

// CheckSocketMode checks that the client's token, an app-level one, may connect in Socket Mode. It does not connect,
// because a connection would receive some of the running service's requests.
func (c *Client) CheckSocketMode(ctx context.Context) error {
	_, err := c.socketURL(ctx)
	return err
}

const methodConnect = "apps.connections.open"

// socketURL returns the URL for one connection. If Socket Mode is off, Slack returns one all the same, with a warning.
// socketURL then returns [ErrSocketOff]. slack-go would drop that warning.
func (c *Client) socketURL(ctx context.Context) (string, error) {
	var got struct {
		envelope
		URL string `json:"url"`
	}
	if _, err := c.call(ctx, methodConnect, nil, &got); err != nil {
		return "", err
	}
	if slices.ContainsFunc(got.Metadata.Messages, func(m string) bool { return strings.Contains(strings.ToLower(m), "socket mode is not turned on") }) {
		return "", ErrSocketOff
	}
	return got.URL, nil
}
