package slackstate

import (
	"context"
	"encoding/json"
	"fmt"
	"time"

	"github.com/jackc/pgx/v5/pgxpool"

	"countersign/db/pg"
)

// A report is a row of slack_state in which the service tells doctor and slack check what it has seen. It expires with
// the row's lease. Nothing else depends on it.
const (
	reportPrefix    = "report/"
	rejectedReport  = reportPrefix + "rejected"
	refusedReport   = reportPrefix + "unsigned"
	socketReports   = reportPrefix + "socket/"
	checkReports    = reportPrefix + "check/"
	checkerReports  = reportPrefix + "checker/"
	incidentKeptFor = time.Hour
)

// SocketReport is the state of one worker's Socket Mode connections.
type SocketReport struct {
	Open int `json:"open"`
	// Problem is why the last connection failed, or "".
	Problem string `json:"problem,omitempty"`
}

// Incident is the latest failure of its kind in the last hour. The zero value means none.
type Incident struct {
	At time.Time `json:"at"`
	// What has no secret, and nothing of a call.
	What string `json:"what"`
}

// Reports is what the running processes have seen of Slack.
type Reports struct {
	// Now is the database's time.
	Now time.Time
	// Sockets has the workers' connections, by the ID of their process.
	Sockets map[string]SocketReport
	// Rejected is a message or dialog whose blocks Slack rejected. Refused is a click that the service refused.
	Rejected, Refused Incident
	// LastClick is when the latest stored click arrived, or zero. Clicks are stored for about a day.
	LastClick time.Time
}

// putReport stores a report, and deletes those that have expired. The report's field at gets the database's time.
func putReport(ctx context.Context, pool *pgxpool.Pool, name string, value any, valid time.Duration) error {
	text, err := json.Marshal(value)
	if err != nil {
		return err
	}
	_, err = pool.Exec(ctx, `WITH expired AS (DELETE FROM slack_state WHERE name IN (
			SELECT name FROM slack_state WHERE starts_with(name, $4) AND name <> $1 AND lease_until < now() FOR UPDATE SKIP LOCKED))
		INSERT INTO slack_state (name, value, lease_until) VALUES ($1, $2::jsonb || jsonb_build_object('at', now()), now() + $3::interval)
		ON CONFLICT (name) DO UPDATE SET value = EXCLUDED.value, lease_until = EXCLUDED.lease_until`, name, text, valid, reportPrefix)
	return pg.Classify(err)
}

// ReportSockets records the connections of a worker process. The report is valid for the given time.
func (s *Store) ReportSockets(ctx context.Context, process string, report SocketReport, valid time.Duration) error {
	return putReport(ctx, s.pool, socketReports+process, report, valid)
}

// ReportRejectedBlocks records that Slack rejected the blocks of a message or a dialog.
func (s *Store) ReportRejectedBlocks(ctx context.Context, what string) error {
	return putReport(ctx, s.pool, rejectedReport, Incident{What: what}, incidentKeptFor)
}

// ReportRefusedClick records why the service refused a request that may have been a click.
func (s *Store) ReportRefusedClick(ctx context.Context, why string) error {
	return putReport(ctx, s.pool, refusedReport, Incident{What: why}, incidentKeptFor)
}

// ReadReports reads the reports that have not expired.
func ReadReports(ctx context.Context, pool *pgxpool.Pool) (r Reports, err error) {
	var lastClick *time.Time
	err = pool.QueryRow(ctx, `WITH r AS (SELECT name, value FROM slack_state WHERE lease_until > now())
		SELECT now(), coalesce((SELECT jsonb_object_agg(substr(name, length($1) + 1), value) FROM r WHERE starts_with(name, $1)), '{}'),
			coalesce((SELECT value FROM r WHERE name = $2), '{}'), coalesce((SELECT value FROM r WHERE name = $3), '{}'),
			(SELECT max(at) FROM slack_inbound WHERE kind = 'interaction')`,
		socketReports, rejectedReport, refusedReport).Scan(&r.Now, &r.Sockets, &r.Rejected, &r.Refused, &lastClick)
	if err != nil {
		return r, pg.Classify(fmt.Errorf("read what the service has seen of Slack: %w", err))
	}
	if lastClick != nil {
		r.LastClick = *lastClick
	}
	return r, nil
}
