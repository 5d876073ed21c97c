package api

import (
	"context"
	"fmt"
	"strings"
	"time"

	"countersign/api/internal/exchange"
	"countersign/approvals"
	"countersign/db"
)

const (
	// overdueAfter is how long a message may be pending before it is reported as delayed.
	overdueAfter = time.Minute
	// freshFor is how long a new ticket is reported as queued without a query. Its messages are still being planned.
	freshFor = time.Second
)

// Notification statuses. openapi.yaml explains each.
const (
	notificationNone    = "none"
	notificationQueued  = "queued"
	notificationSent    = "sent"
	notificationDelayed = "delayed"
	notificationFailed  = "failed"
)

// notification reports whether the approvers of the current stage have been notified in Slack.
func (s *Server) notification(ctx context.Context, x *exchange.Exchange, t approvals.Ticket) (Notification, error) {
	if !awaitsPeople(t) || !x.Config.Slack.Configured() {
		return Notification{Status: notificationNone}, nil
	}
	if t.Version == 1 && s.now().Sub(t.CreatedAt) < freshFor {
		return Notification{Status: notificationQueued}, nil
	}
	n, err := s.store.Notified(ctx, t.ID, t.Stage)
	if err != nil {
		return Notification{}, err
	}
	return notified(n, t.StageSince), nil
}

// notified summarizes the messages of a stage. One delivered message makes the status "sent". If no message is planned
// yet, the delay counts from the start of the stage.
func notified(n db.Notified, since time.Time) Notification {
	if !n.OwedSince.IsZero() {
		since = n.OwedSince
	}
	all := n.Sent + n.Owed + n.Dead
	switch {
	case n.Sent == all && all > 0:
		return Notification{Status: notificationSent}
	case n.Sent > 0:
		return Notification{Status: notificationSent, Detail: fmt.Sprintf("%d of %d messages are in Slack", n.Sent, all)}
	case n.Owed == 0 && n.Dead > 0:
		return Notification{Status: notificationFailed, Detail: "Slack rejected the message: " + strings.ReplaceAll(n.Reason, "_", " ")}
	case n.Held:
		return Notification{Status: notificationDelayed, Detail: "Slack is not accepting messages"}
	case n.Now.Sub(since) > overdueAfter && all == 0:
		return Notification{Status: notificationDelayed, Detail: "no message is queued"}
	case n.Now.Sub(since) > overdueAfter:
		return Notification{Status: notificationDelayed, Detail: "the message has been queued for " + n.Now.Sub(since).Truncate(time.Second).String()}
	}
	return Notification{Status: notificationQueued}
}

func awaitsPeople(t approvals.Ticket) bool { return t.State.Open() && t.Stage < len(t.Plan.Stages) }
