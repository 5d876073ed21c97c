package webapi

import "context"

// CheckSocketMode checks that the client's token, an app-level one, may connect in Socket Mode (apps.connections.open).
// It does not connect, because a connection would receive some of the running service's requests.
func (c *Client) CheckSocketMode(ctx context.Context) error {
	var got struct{ envelope }
	_, err := c.call(ctx, "apps.connections.open", nil, &got)
	return err
}
