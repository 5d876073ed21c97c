package reports

import (
	"context"
	"time"

	"github.com/jackc/pgx/v5"

	"countersign/audit"
	"countersign/db/auditlog"
	"countersign/db/execution"
)

// ConfigEvent says that a process began or ceased to use a version of the configuration.
type ConfigEvent struct {
	At         time.Time
	Type, Host string
	Data       ConfigEventData
}

// ConfigEventData has the fields of a [ConfigEvent] that the history needs.
type ConfigEventData struct {
	// Process is "" in the events of release 0.6.0.
	Process string `json:"process"`
	Version string `json:"version"`
	Policy  string `json:"policy"`
	// LastSeen is the last heartbeat of a process that went silent.
	LastSeen time.Time `json:"last_seen"`
	// Database is set if the process has started, or has found the database changed.
	Database *auditlog.DatabaseState `json:"database"`
}

// Events lists the events of the history, oldest first. It adds those that the next process would record, because the
// service may not be running: the silent processes, and a start without a version. [AuditorRole] cannot read these.
func (h ConfigHistory) Events(ctx context.Context) (events []ConfigEvent, err error) {
	options := pgx.TxOptions{IsoLevel: pgx.RepeatableRead, AccessMode: pgx.ReadOnly}
	err = pgx.BeginTxFunc(ctx, h.pool, options, func(tx pgx.Tx) error {
		var auditor bool
		var now time.Time
		if err := tx.QueryRow(ctx, `SELECT current_user = $1, clock_timestamp()`, AuditorRole).Scan(&auditor, &now); err != nil {
			return err
		}
		if auditor {
			events, err = queryConfigEvents(ctx, tx, recordedConfigEvents("audit_export"))
			return err
		}
		if events, err = queryConfigEvents(ctx, tx, recordedConfigEvents("public")); err != nil {
			return err
		}
		silent, err := queryConfigEvents(ctx, tx, `SELECT now(), $1::text, host, jsonb_build_object('process', id, 'last_seen', seen_at)
			FROM processes WHERE seen_at < now() - $2::interval`, audit.TypeConfigUnloaded, execution.ProcessSeen)
		if err != nil {
			return err
		}
		state, err := auditlog.ReadDatabaseState(ctx, tx, true)
		events = append(events, silent...)
		events = append(events, ConfigEvent{At: now, Type: audit.TypeConfigLoaded, Data: ConfigEventData{Database: &state}})
		return err
	})
	return events, historyError("read the history of the configuration", err)
}

func recordedConfigEvents(schema string) string {
	return `SELECT at, type, actor_name, data - 'changes' - 'files' FROM ` + schema + `.service_events
		WHERE stream = 'config' AND seq IS NOT NULL AND data ?| '{version,process}' ORDER BY seq`
}

func queryConfigEvents(ctx context.Context, tx pgx.Tx, sql string, args ...any) ([]ConfigEvent, error) {
	rows, _ := tx.Query(ctx, sql, args...) // CollectRows returns the error
	return pgx.CollectRows(rows, pgx.RowToStructByPos[ConfigEvent])
}
