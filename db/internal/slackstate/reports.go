package slackstate

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"time"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgxpool"

	"countersign/db/internal/pg"
)

// A report is a row of slack_state in which the service tells doctor and slack check what it has seen. It expires with
// the row's lease. Nothing else depends on it.
const (
	reportPrefix    = "report/"
	rejectedReport  = reportPrefix + "rejected"
	refusedReport   = reportPrefix + "unsigned"
	socketReports   = reportPrefix + "socket/"
	checkReports    = reportPrefix + "check/"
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

// Check is how far the service has got with a run of slack check. A click starts it again.
type Check struct {
	// User has pressed the button or submitted the dialog, and the click arrived by Transport.
	User      string `json:"user,omitempty"`
	Transport string `json:"transport,omitempty"`
	// Opened is set once the dialog is open. Otherwise DialogError may say why it is not.
	Opened      bool   `json:"opened,omitempty"`
	DialogError string `json:"dialog_error,omitempty"`
	// Toggled is set once a checkbox was changed. Rows has the state of each one in the submitted dialog.
	Toggled bool     `json:"toggled,omitempty"`
	Rows    []string `json:"rows,omitempty"`
	// Click identifies the click.
	Click string `json:"click,omitempty"`
}

// BeginCheck makes the service accept the button of a check for the given time. Zero ends that.
func BeginCheck(ctx context.Context, pool *pgxpool.Pool, handle string, valid time.Duration) error {
	return putReport(ctx, pool, checkReports+handle, Check{}, valid)
}

// AdvanceCheck sets the fields of a check that are not zero in progress. If progress has a Click, it clears the others. It
// returns false if no such check is running.
func (s *Store) AdvanceCheck(ctx context.Context, handle string, progress Check) (running bool, err error) {
	text, err := json.Marshal(progress)
	if err != nil {
		return false, err
	}
	tag, err := s.pool.Exec(ctx, `UPDATE slack_state SET value = CASE WHEN $2::jsonb ? 'click' THEN $2 ELSE value || $2 END
		WHERE name = $1 AND lease_until > now()`, checkReports+handle, text)
	return tag.RowsAffected() == 1, pg.Classify(err)
}

// ReadCheck reads the progress of a check.
func ReadCheck(ctx context.Context, pool *pgxpool.Pool, handle string) (c Check, err error) {
	err = pool.QueryRow(ctx, `SELECT value FROM slack_state WHERE name = $1`, checkReports+handle).Scan(&c)
	if errors.Is(err, pgx.ErrNoRows) {
		return c, nil
	}
	return c, pg.Classify(err)
}
