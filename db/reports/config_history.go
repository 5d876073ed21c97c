package reports

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"time"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgxpool"

	"countersign/approvals/absence"
	"countersign/audit"
	"countersign/db/pg"
)

// ConfigHistory reads the history of the configuration and of Slack user groups. It also works for [AuditorRole].
type ConfigHistory struct{ pool *pgxpool.Pool }

// NewConfigHistory returns a ConfigHistory.
func NewConfigHistory(pool *pgxpool.Pool) ConfigHistory { return ConfigHistory{pool} }

// ConfigHistory returns the store's history of the configuration.
func (s *Store) ConfigHistory() ConfigHistory { return ConfigHistory{s.pool} }

// ConfigLoad is a time at which another version of the configuration came into force.
type ConfigLoad struct {
	// Sequence is the number of its event.
	Sequence int64
	Since    time.Time
	Version  string
	// Cause is "start" or "reload". Host is the host of the process.
	Cause, Host string
}

// Loads lists the rows of audit.config_history, oldest first. They ignore stopped processes and restores; see [ConfigHistory.Events].
func (h ConfigHistory) Loads(ctx context.Context) ([]ConfigLoad, error) {
	rows, _ := h.pool.Query(ctx, `SELECT sequence, since, version, cause, coalesce(host, '') FROM audit.config_history ORDER BY sequence`) // CollectRows returns the error
	loads, err := pgx.CollectRows(rows, pgx.RowToStructByPos[ConfigLoad])
	return loads, historyError("read the history of the configuration", err)
}

// Settings returns the JSON of a version, or nil if it is not stored. It fails if the settings do not match their digest.
func (h ConfigHistory) Settings(ctx context.Context, version string) ([]byte, error) {
	var stored json.RawMessage
	err := h.pool.QueryRow(ctx, `SELECT settings FROM audit.config_versions WHERE version = $1`, version).Scan(&stored)
	if errors.Is(err, pgx.ErrNoRows) {
		return nil, nil
	}
	if err != nil {
		return nil, historyError("read a version of the configuration", err)
	}
	settings, err := audit.CanonicalJSON(stored)
	if err != nil || audit.VersionDigest(settings) != version {
		return nil, fmt.Errorf("version %.12s of the configuration was changed in the database: run countersign audit verify", version)
	}
	return settings, nil
}

// GroupMembers returns the last recorded members of each group at a time, by the group's name. SeenAt is always set. The
// zero time means now.
func (h ConfigHistory) GroupMembers(ctx context.Context, at time.Time) (map[string]audit.GroupMembers, error) {
	rows, _ := h.pool.Query(ctx, `SELECT DISTINCT ON (group_name) group_name, coalesce(slack_usergroup, ''), accounts, people, since
		FROM audit.group_history WHERE $1 OR since <= $2 ORDER BY group_name, sequence DESC`, at.IsZero(), at) // ForEachRow returns the error
	var name string
	var members audit.GroupMembers
	out := make(map[string]audit.GroupMembers)
	_, err := pgx.ForEachRow(rows, []any{&name, &members.UserGroup, &members.Accounts, &members.People, &members.SeenAt}, func() error {
		out[name], members = members, audit.GroupMembers{}
		return nil
	})
	return out, historyError("read the history of groups", err)
}

// EnteredAbsence is an absence that a person has entered in Slack.
type EnteredAbsence struct {
	// Account is the stored name of their Slack account. Person is the name that they had when they entered it.
	Account, Person string
	From, Until     time.Time
}

// Absences returns the absences that people had entered and not ended at a time. The zero time means now.
func (h ConfigHistory) Absences(ctx context.Context, at time.Time) ([]EnteredAbsence, error) {
	var auditor bool
	if err := h.pool.QueryRow(ctx, `SELECT current_user = $1`, AuditorRole).Scan(&auditor); err != nil {
		return nil, historyError("read the history of absences", err)
	}
	schema := "public"
	if auditor {
		schema = "audit_export"
	}
	rows, _ := h.pool.Query(ctx, `SELECT substr(stream, length($1) + 1), actor_name, (data->>'from')::timestamptz, (data->>'until')::timestamptz
		FROM (SELECT DISTINCT ON (stream) stream, type, actor_name, data FROM `+schema+`.service_events
			WHERE starts_with(stream, $1) AND seq IS NOT NULL AND ($2 OR at <= $3) ORDER BY stream, seq DESC) latest
		WHERE type = $4`, absence.StreamPrefix, at.IsZero(), at, absence.TypeEntered) // CollectRows returns the error
	out, err := pgx.CollectRows(rows, pgx.RowToStructByPos[EnteredAbsence])
	return out, historyError("read the history of absences", err)
}

// SlackNames returns the latest names of the people who are stored as slack:U0123ABCD, by their Slack accounts.
func (h ConfigHistory) SlackNames(ctx context.Context) (map[string]string, error) {
	var names map[string]string
	err := h.pool.QueryRow(ctx, `SELECT coalesce(jsonb_object_agg(substr(person, length('slack:') + 1), name), '{}') FROM audit.people`).Scan(&names)
	return names, historyError("read the names of people", err)
}

// VersionOfTicket returns the version of the configuration under which a ticket was submitted, or "" if none is recorded.
// That is the last one with the ticket's policy digest before the submit. A process records a version just after it begins
// to use it, so it can also be the first one within a minute after the submit.
func (s *Store) VersionOfTicket(ctx context.Context, id string) (version string, err error) {
	err = s.pool.QueryRow(ctx, `SELECT coalesce((
		SELECT e.data->>'version' FROM tickets t JOIN calls c ON c.ticket_id = t.id, service_events e
		WHERE t.id = $1 AND e.stream = 'config' AND e.data ? 'version' AND e.data->>'policy' = c.plan->>'policy_digest'
			AND e.at < t.created_at + interval '1 minute'
		ORDER BY e.at > t.created_at, abs(extract(epoch FROM e.at - t.created_at)) LIMIT 1), '')`, id).Scan(&version)
	return version, historyError("find the configuration of a ticket", err)
}

// VersionOutdated reports whether the history has another version in force than this one, although the process that loaded
// it has not been running for the given time. That also happens if a restore has removed the last load.
func (s *Store) VersionOutdated(ctx context.Context, version string, gone time.Duration) (outdated bool, err error) {
	err = s.pool.QueryRow(ctx, `SELECT coalesce((
		SELECT e.data->>'version' <> $1 AND e.at < now() - $2::interval AND NOT EXISTS (
			SELECT FROM processes p WHERE p.host = e.actor_name AND p.config = e.data->>'policy' AND p.seen_at > now() - $2::interval)
		FROM service_events e WHERE e.stream = 'config' AND e.data ? 'version' ORDER BY e.seq DESC LIMIT 1), true)`, version, gone).Scan(&outdated)
	return outdated, historyError("compare the history with this process's configuration", err)
}

func historyError(doing string, err error) error {
	switch {
	case err == nil:
		return nil
	case pg.NotMigrated(err):
		return errors.New("the database has no Countersign schema, or an outdated one: run countersign migrate")
	}
	return pg.Classify(fmt.Errorf("%s: %w", doing, err))
}
