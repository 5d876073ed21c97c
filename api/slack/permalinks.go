package slack

import (
	"context"
	"log/slog"
	"time"

	"golang.org/x/sync/errgroup"

	"countersign/internal/slack/webapi"
)

const (
	// maxPermalinks bounds the permalink cache. Permalinks never change, so entries do not expire.
	maxPermalinks = 10_000
	// permalinkConcurrency bounds the concurrent Slack calls for one list.
	permalinkConcurrency = 5
)

// permalinks returns the link to each message. A link is "" if the message is not posted, or if Slack did not return
// the link within timeout.
func (d *Desk) permalinks(ctx context.Context, refs []webapi.Ref, timeout time.Duration) []string {
	ctx, cancel := context.WithTimeout(ctx, timeout)
	defer cancel()
	out := make([]string, len(refs))
	var calls errgroup.Group
	calls.SetLimit(permalinkConcurrency)
	for i, ref := range refs {
		if out[i], _ = d.links.Get(ref); out[i] != "" || ref.TS == "" {
			continue
		}
		calls.Go(func() error {
			if err := ctx.Err(); err != nil {
				return err
			}
			link, err := d.c.Client.Permalink(ctx, ref)
			if err == nil {
				out[i] = link
				d.links.Add(ref, link)
			}
			return err
		})
	}
	if err := calls.Wait(); err != nil {
		d.c.Logger.DebugContext(ctx, "cannot get the permalink of a card", slog.Any("error", err))
	}
	return out
}
