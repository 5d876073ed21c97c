package slackstate

import (
	"context"
	"fmt"
	"time"

	"github.com/jackc/pgx/v5/pgxpool"

	"countersign/db/pg"
)

const (
	// socketTask names the row that says until when a Socket Mode connection counts as open.
	socketTask = "socket"
	// sharedAppTask names the row that says until when the app counts as shared. sharedAppFor outlasts a connection, whose
	// replacement reports again.
	sharedAppTask, sharedAppFor = "shared_app", 24 * time.Hour
)

// Connection is what all processes together know about the connection to Slack.
type Connection struct {
	// Sender is the status of outgoing messages. Sending is true if a process holds the sender's lease.
	Sender  SenderStatus
	Sending bool
	// SocketOpen is true if a process has reported an open Socket Mode connection, and that report is still valid.
	SocketOpen bool
	// AppShared is true if another installation was connected to the Slack app.
	AppShared bool
	// LastRequest is when the latest stored click, command or event arrived, or zero. They are stored for about a day.
	LastRequest time.Time
}

// ReportSocket records that this process has an open Socket Mode connection. The report is valid for the given time.
func (s *Store) ReportSocket(ctx context.Context, valid time.Duration) error {
	_, err := s.HoldLease(ctx, socketTask, socketTask, valid) // all processes use one holder, so each extends the lease
	return err
}

// ReportSharedApp records whether the app has Socket Mode connections of another installation.
func (s *Store) ReportSharedApp(ctx context.Context, shared bool) error {
	if !shared {
		return s.LeaveLease(ctx, sharedAppTask, sharedAppTask)
	}
	_, err := s.HoldLease(ctx, sharedAppTask, sharedAppTask, sharedAppFor)
	return err
}

// SlackConnection reads the state of the connection to Slack.
func (s *Store) SlackConnection(ctx context.Context) (Connection, error) {
	return ReadConnection(ctx, s.pool)
}

// ReadConnection is [Store.SlackConnection] without a Store.
func ReadConnection(ctx context.Context, pool *pgxpool.Pool) (c Connection, err error) {
	var last *time.Time
	err = pool.QueryRow(ctx, `SELECT coalesce((SELECT value FROM slack_state WHERE name = $1), '{}'),
			EXISTS (SELECT FROM slack_state WHERE name = $1 AND lease_until > clock_timestamp()),
			EXISTS (SELECT FROM slack_state WHERE name = $2 AND lease_until > clock_timestamp()),
			EXISTS (SELECT FROM slack_state WHERE name = $3 AND lease_until > clock_timestamp()),
			(SELECT max(at) FROM slack_inbound)`, senderTask, socketTask, sharedAppTask).Scan(&c.Sender, &c.Sending, &c.SocketOpen, &c.AppShared, &last)
	if err != nil {
		return c, pg.Classify(fmt.Errorf("read the state of the connection to Slack: %w", err))
	}
	if last != nil {
		c.LastRequest = last.UTC()
	}
	return c, nil
}
