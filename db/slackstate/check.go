package slackstate

import (
	"context"
	"encoding/json"
	"errors"
	"time"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgxpool"

	"countersign/db/pg"
)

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
	// Refusal says why a click of User on a real card would not count, or is "".
	Refusal string `json:"refusal,omitempty"`

	// Full is set for slack check --full. Only that has the fields below.
	Full bool `json:"full,omitempty"`
	// LargeView is the external ID of the view in the large acknowledgement.
	LargeView string `json:"large_view,omitempty"`
	// Inputs has the state of each input of the submitted form.
	Inputs []string `json:"inputs,omitempty"`
	// Responded is set once the click's response_url has taken a reply. Otherwise ResponseError may say why it has not.
	Responded     bool   `json:"responded,omitempty"`
	ResponseError string `json:"response_error,omitempty"`
	// HomeOpened is set once User has opened the Home tab, and HomePublished once Slack has accepted its view.
	HomeOpened    bool `json:"home_opened,omitempty"`
	HomePublished bool `json:"home_published,omitempty"`
	// Command is the slash command that User has typed.
	Command string `json:"command,omitempty"`
}

// BeginCheck makes the service accept the button of a check for the given time. Zero ends that.
func BeginCheck(ctx context.Context, pool *pgxpool.Pool, handle string, valid time.Duration) error {
	return putReport(ctx, pool, checkReports+handle, Check{}, valid)
}

// BeginFullCheck is [BeginCheck] for slack check --full.
func BeginFullCheck(ctx context.Context, pool *pgxpool.Pool, handle string, valid time.Duration) error {
	return putReport(ctx, pool, checkReports+handle, Check{Full: true}, valid)
}

// AdvanceCheck sets the fields of a check that are not zero in progress. If progress has a Click, it clears the others,
// except Full. It returns false if no such check is running.
func (s *Store) AdvanceCheck(ctx context.Context, handle string, progress Check) (running bool, err error) {
	text, err := json.Marshal(progress)
	if err != nil {
		return false, err
	}
	tag, err := s.pool.Exec(ctx, `UPDATE slack_state
		SET value = CASE WHEN $2::jsonb ? 'click' THEN jsonb_build_object('full', value -> 'full') ELSE value END || $2
		WHERE name = $1 AND lease_until > now()`, checkReports+handle, text)
	return tag.RowsAffected() == 1, pg.Classify(err)
}

// AdvanceFullChecks is [Store.AdvanceCheck] for each running full check whose button a user has pressed.
func (s *Store) AdvanceFullChecks(ctx context.Context, user string, progress Check) error {
	_, err := s.pool.Exec(ctx, `UPDATE slack_state SET value = value || $3
		WHERE starts_with(name, $1) AND lease_until > now() AND value @> jsonb_build_object('full', true, 'user', $2::text)`,
		checkReports, user, pg.MustJSON(progress))
	return pg.Classify(err)
}

// ReadCheck reads the progress of a check.
func ReadCheck(ctx context.Context, pool *pgxpool.Pool, handle string) (c Check, err error) {
	err = pool.QueryRow(ctx, `SELECT value || jsonb_build_object('home_published', value ? 'home_opened' AND
			EXISTS (SELECT FROM slack_homes WHERE slack_user = value ->> 'user' AND published_at >= opened_at))
		FROM slack_state WHERE name = $1`, checkReports+handle).Scan(&c)
	if errors.Is(err, pgx.ErrNoRows) {
		return c, nil
	}
	return c, pg.Classify(err)
}

// SlackCheck is [ReadCheck] for a store.
func (s *Store) SlackCheck(ctx context.Context, handle string) (Check, error) {
	return ReadCheck(ctx, s.pool, handle)
}

// ReportChecker records that a process has Slack, and so can take part in a full check. The report is valid for the given time.
func (s *Store) ReportChecker(ctx context.Context, process string, valid time.Duration) error {
	return putReport(ctx, s.pool, checkerReports+process, struct{}{}, valid)
}

// Checkers lists the processes that [Store.ReportChecker] has recorded.
func Checkers(ctx context.Context, pool *pgxpool.Pool) (ids []string, err error) {
	err = pool.QueryRow(ctx, `SELECT ARRAY(SELECT substr(name, length($1) + 1) FROM slack_state WHERE starts_with(name, $1))`, checkerReports).Scan(&ids)
	return ids, pg.Classify(err)
}
