package notify

import (
	"context"
	"errors"
	"log/slog"

	"countersign/internal/slack/render"
	"countersign/internal/slack/webapi"
)

// withFallbacks sends a message. If Slack rejects its blocks, it sends the plain version, and at last only text. plain is
// true if it has tried one of those, which the stored rendering does not match.
func (s *Sender) withFallbacks(ctx context.Context, out Outgoing, ticket string, send func(render.Message) error) (plain bool, err error) {
	err = send(out.Message)
	failure, ok := errors.AsType[*webapi.Error](err)
	if !ok || !webapi.BlocksRejected(err) {
		return false, err
	}
	// Every message is linted before it is sent, so Slack should never reject one.
	s.log.ErrorContext(ctx, "Slack rejected a message as invalid; sending a plain version instead",
		slog.String("ticket_id", ticket), slog.String("code", failure.Code), slog.Any("details", failure.Details))
	_ = s.store.ReportRejectedBlocks(ctx, "a message ("+failure.Code+")") // the log has it
	last := out.Message
	if out.Plain != nil {
		last = out.Plain()
		if err = send(last); !webapi.BlocksRejected(err) {
			return true, err
		}
	}
	return true, send(render.TextOnly(last, s.c.PublicURL, ticket))
}
