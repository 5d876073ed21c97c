package webapi

import (
	"context"
	"time"

	"github.com/google/uuid"
)

const (
	trackedType = "countersign_post"
	trackedKey  = "outbox_id"
)

// Tracked returns the options of a post that [Client.FindTracked] can find again. All attempts of a post share one
// client_msg_id, so that Slack can detect a duplicate.
func Tracked(id uuid.UUID) PostOptions {
	return PostOptions{
		ClientMsgID: uuid.NewSHA1(uuid.NameSpaceURL, id[:]).String(),
		Metadata:    &Metadata{EventType: trackedType, Payload: map[string]string{trackedKey: id.String()}},
	}
}

// FindTracked is [Client.FindByMetadata] for a post with the options from [Tracked].
func (c *Client) FindTracked(ctx context.Context, channel, threadTS string, oldest time.Time, id uuid.UUID) (Found, bool, error) {
	return c.FindByMetadata(ctx, channel, threadTS, oldest, trackedType, trackedKey, id.String())
}
