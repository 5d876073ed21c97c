package doctor

import (
	"context"
	"fmt"
	"time"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgxpool"
)

// maxSnapshotAge is how long a transaction may keep Postgres from removing dead rows before doctor names it.
const maxSnapshotAge = time.Minute

// earlierCheckpoint selects the transaction ID of the last checkpoint that is older than $1.
const earlierCheckpoint = `SELECT (SELECT xmin::text FROM audit_checkpoints WHERE at < statement_timestamp() - $1::interval ORDER BY size DESC LIMIT 1)`

// oldSessions lists the sessions that have held a snapshot or a transaction ID for longer than $1. Postgres hides when another
// login's transaction began, so that one is compared with the transaction $2. A snapshot that is only as old as a running
// transaction is that transaction's fault.
const oldSessions = `SELECT pid, usename, coalesce(application_name, '') FROM pg_stat_activity
	WHERE datname = current_database() AND usename IS NOT NULL AND coalesce(backend_xid, backend_xmin) IS NOT NULL
	AND coalesce(xact_start < statement_timestamp() - $1::interval, age($2::text::xid) > 0 AND (age(backend_xid) > age($2::text::xid)
		OR age(backend_xmin) >= age($2::text::xid) AND NOT EXISTS (SELECT FROM pg_stat_activity o WHERE o.backend_xid = pg_stat_activity.backend_xmin)))
	ORDER BY pid LIMIT 10`

type session struct {
	PID                int
	Login, Application string
}

// checkSnapshots names the sessions whose old snapshot makes every ticket read dead rows.
func (d *doctor) checkSnapshots(ctx context.Context, pool *pgxpool.Pool) {
	var old []session
	err := pgx.BeginFunc(ctx, pool, func(tx pgx.Tx) error {
		var checkpoint *string
		if err := tx.QueryRow(ctx, earlierCheckpoint, maxSnapshotAge).Scan(&checkpoint); err != nil {
			return err
		}
		if _, err := tx.Exec(ctx, `SET LOCAL ROLE NONE`); err != nil { // the login sees more of the sessions than the service's role
			return err
		}
		rows, err := tx.Query(ctx, oldSessions, maxSnapshotAge, checkpoint)
		if err != nil {
			return err
		}
		old, err = pgx.CollectRows(rows, pgx.RowToStructByPos[session])
		return err
	})
	if err != nil {
		d.warn("cannot list the database's sessions: "+oneLine(err), "")
	}
	for _, s := range old {
		d.warn(fmt.Sprintf("session %d (login %q, application %q) has had a transaction open for over a minute, which slows every ticket down", s.PID, s.Login, s.Application),
			fmt.Sprintf("unless it is a backup, end it as the administrator: SELECT pg_terminate_backend(%d)", s.PID))
	}
}
