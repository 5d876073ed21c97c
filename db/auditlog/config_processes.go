package auditlog

import (
	"context"
	"fmt"
	"time"

	"github.com/jackc/pgx/v5"

	"countersign/approvals"
	"countersign/audit"
	"countersign/db/pg"
)

// DatabaseState is what a process records about the database, so that the history can find the time that a restore lost.
type DatabaseState struct {
	// Copy changes with every restore or recovery, and also when Postgres restarts or fails over.
	Copy string `json:"copy"`
	// RestoreStop is when the last restore stop began, or zero.
	RestoreStop time.Time `json:"restore_stop,omitzero"`
	// LastActive is the last time at which the database shows a running process, or zero.
	LastActive time.Time `json:"last_active,omitzero"`
}

// databaseSQL selects Copy and RestoreStop.
const databaseSQL = `SELECT server_timeline() || '/' || (SELECT oid FROM pg_database WHERE datname = current_database()),
	(SELECT held_since FROM audit_status WHERE part = 'signer')`

// lastActiveSQL selects LastActive. A process that is not starting may have written events since a recovery, so only
// those from before the start of Postgres count for it. The signer's last check stands in for the heartbeats that the
// restore command deletes, unless the restore stop itself created that row.
const lastActiveSQL = `SELECT greatest((SELECT max(seen_at) FROM processes),
		(SELECT passed_at FROM audit_status WHERE part = 'signer' AND held AND passed_at < held_since - interval '1 millisecond'),
		(SELECT max(at) FROM audit_events WHERE at < cutoff),
		(SELECT max(at) FROM service_events WHERE at < cutoff AND actor_kind = 'worker'))
	FROM (SELECT CASE WHEN $1 THEN now() ELSE pg_postmaster_start_time() END) c (cutoff)`

// ReadDatabaseState reads the state for a process that is starting, or for one that already runs.
func ReadDatabaseState(ctx context.Context, tx pgx.Tx, starting bool) (state DatabaseState, err error) {
	var stop, active *time.Time
	err = tx.QueryRow(ctx, databaseSQL+`, (`+lastActiveSQL+`)`, starting).Scan(&state.Copy, &stop, &active)
	state.RestoreStop, state.LastActive = utcOrZero(stop), utcOrZero(active)
	return state, err
}

func utcOrZero(t *time.Time) time.Time {
	if t == nil {
		return time.Time{}
	}
	return t.UTC()
}

// CheckHistory returns the state of the database if the process must record its version again, and otherwise nil. It must
// if the state differs from the one that it last recorded, or if it no longer counts as running. recorded is zero at a start.
//
// CheckHistory also records the end of each other process that has been silent for the given time, and deletes its
// heartbeat. Call it before the process writes its own heartbeat, which would hide when the database was last active.
func (s *Store) CheckHistory(ctx context.Context, process string, recorded DatabaseState, silence time.Duration) (changed *DatabaseState, err error) {
	var current DatabaseState
	var stop *time.Time
	var listed, anySilent bool
	err = s.pool.QueryRow(ctx, databaseSQL+`, EXISTS (SELECT FROM processes WHERE id = $1),
		EXISTS (SELECT FROM processes WHERE id <> $1 AND seen_at < now() - $2::interval)`, process, silence).Scan(&current.Copy, &stop, &listed, &anySilent)
	same := listed && current.Copy == recorded.Copy && utcOrZero(stop).Equal(recorded.RestoreStop)
	if err == nil && (!same || anySilent) {
		err = pgx.BeginFunc(ctx, s.pool, func(tx pgx.Tx) (err error) {
			if current, err = ReadDatabaseState(ctx, tx, recorded.Copy == ""); err != nil {
				return err
			}
			return endSilentProcesses(ctx, s, tx, process, silence)
		})
	}
	if err != nil {
		return nil, pg.Classify(fmt.Errorf("check the history of the configuration: %w", err))
	}
	if !same {
		changed = &current
	}
	return changed, nil
}

func endSilentProcesses(ctx context.Context, s *Store, tx pgx.Tx, except string, silence time.Duration) error {
	rows, _ := tx.Query(ctx, `DELETE FROM processes WHERE id <> $1 AND seen_at < now() - $2::interval RETURNING id, host, seen_at`, except, silence) // CollectRows returns the error
	silent, err := pgx.CollectRows(rows, pgx.RowToStructByPos[struct {
		ID, Host string
		SeenAt   time.Time
	}])
	if err != nil {
		return err
	}
	for _, p := range silent {
		by := approvals.Actor{Kind: approvals.ActorWorker, Name: p.Host, Via: "job"}
		data := map[string]any{"process": p.ID, "last_seen": p.SeenAt.UTC()}
		if err := AppendEvent(ctx, s, tx, audit.ConfigStream, audit.TypeConfigUnloaded, by, data); err != nil {
			return err
		}
	}
	return nil
}
