package actions

import (
	"context"
	"fmt"
	"strings"
	"time"

	"countersign/approvals"
	"countersign/db/slackstate"
	"countersign/policy"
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

// Notification says whether the approvers of a ticket's current stage have been notified in Slack.
type Notification struct{ Status, Detail string }

// Trouble says that the messages are late or have failed, or returns "".
func (n Notification) Trouble() string {
	if n.Status != notificationDelayed && n.Status != notificationFailed {
		return ""
	}
	return "the approvers have not been notified in Slack: " + n.Detail
}

// NotificationStore counts the messages of a stage.
type NotificationStore interface {
	Notified(ctx context.Context, ticketID string, stage int) (slackstate.Notified, error)
}

// NotificationOf reads the notification of a ticket.
func NotificationOf(ctx context.Context, store NotificationStore, config *policy.Config, t approvals.Ticket, now time.Time) (Notification, error) {
	if !awaitsPeople(t) || !config.Slack.Configured() {
		return Notification{Status: notificationNone}, nil
	}
	if t.Version == 1 && now.Sub(t.CreatedAt) < freshFor {
		return Notification{Status: notificationQueued}, nil
	}
	n, err := store.Notified(ctx, t.ID, t.Stage)
	if err != nil {
		return Notification{}, err
	}
	return notified(n, t.StageSince), nil
}

// notified summarizes the messages of a stage. One delivered message makes the status "sent". If no message is planned
// yet, the delay counts from the start of the stage.
func notified(n slackstate.Notified, since time.Time) Notification {
	if !n.PendingSince.IsZero() {
		since = n.PendingSince
	}
	all := n.Sent + n.Pending + n.Dead
	switch {
	case n.Sent == all && all > 0:
		return Notification{Status: notificationSent}
	case n.Sent > 0:
		return Notification{Status: notificationSent, Detail: fmt.Sprintf("%d of %d messages are in Slack", n.Sent, all)}
	case n.Pending == 0 && n.Dead > 0:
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
