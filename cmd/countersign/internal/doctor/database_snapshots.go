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

// The conditions for an old transaction ID and an old snapshot. Postgres hides when another login's transaction began, so
// that one is compared with the transaction $2. A snapshot that is only as old as a running transaction is that
// transaction's fault.
const (
	oldXID      = `age($2::text::xid) > 0 AND age(xid) > age($2::text::xid)`
	oldSnapshot = `age($2::text::xid) > 0 AND age(snapshot) >= age($2::text::xid)
		AND age(snapshot) > age(pg_snapshot_xmin(pg_current_snapshot())::xid)`
)

// oldHolders lists what has held a snapshot or a transaction ID for longer than $1. A snapshot in another database matters
// only on a replica, because the replica reports one horizon for all databases.
const oldHolders = `SELECT kind, pid, login, name, database FROM (
		SELECT CASE WHEN datname IS NULL THEN 'replica' WHEN pg_is_in_recovery() THEN 'on replica'
			WHEN datname = current_database() THEN 'here' ELSE 'elsewhere' END AS kind,
			pid, usename::text AS login, coalesce(application_name, '') AS name, coalesce(datname, '') AS database,
			xact_start AS began, backend_xid AS xid, backend_xmin AS snapshot
		FROM pg_stat_activity WHERE usename IS NOT NULL
		UNION ALL SELECT 'prepared', 0, owner, gid, database, prepared, transaction, NULL FROM pg_prepared_xacts
		UNION ALL SELECT 'slot', 0, '', slot_name, '', NULL, NULL, xmin FROM pg_replication_slots) h
	WHERE CASE WHEN pg_is_in_recovery() THEN kind = 'on replica' AND current_setting('hot_standby_feedback')::bool ELSE true END
		AND (xid IS NOT NULL OR snapshot IS NOT NULL AND kind <> 'elsewhere')
		AND coalesce(began < statement_timestamp() - $1::interval, ` + oldXID + ` OR kind <> 'elsewhere' AND ` + oldSnapshot + `)
	ORDER BY pid, name LIMIT 10`

// holder is a row of oldHolders. Name is that of an application, a prepared transaction or a replication slot.
type holder struct {
	Kind                  string
	PID                   int
	Login, Name, Database string
}

// checkSnapshots names what makes every ticket read dead rows, or holds back /v1/events. server is the primary or its replica.
func (d *doctor) checkSnapshots(ctx context.Context, primary, server *pgxpool.Pool) {
	var checkpoint *string
	var old []holder
	err := primary.QueryRow(ctx, earlierCheckpoint, maxSnapshotAge).Scan(&checkpoint)
	if err == nil {
		err = pgx.BeginFunc(ctx, server, func(tx pgx.Tx) error {
			if _, err := tx.Exec(ctx, `SET LOCAL ROLE NONE`); err != nil { // the login sees more of the sessions than the service's role
				return err
			}
			rows, _ := tx.Query(ctx, oldHolders, maxSnapshotAge, checkpoint) // CollectRows returns the error
			old, err = pgx.CollectRows(rows, pgx.RowToStructByPos[holder])
			return err
		})
	}
	if err != nil {
		d.warn("cannot list the database's sessions: "+oneLine(err), "")
	}
	for _, h := range old {
		d.warn(h.describe())
	}
}

func (h holder) describe() (what, advice string) {
	const deadRows = "which keeps the primary from removing dead rows"
	const lookThere = "end the long transaction on that replica; its pg_stat_activity shows the session"
	session := fmt.Sprintf("session %d (login %q, application %q)", h.PID, h.Login, h.Name)
	end := fmt.Sprintf("as the administrator: SELECT pg_terminate_backend(%d)", h.PID)
	switch h.Kind {
	case "elsewhere":
		return fmt.Sprintf("%s in the database %q has had a transaction open for over a minute, which holds back /v1/events", session, h.Database),
			"wait for it, or end it " + end
	case "prepared":
		return fmt.Sprintf("the transaction %q in the database %q has been prepared for over a minute, which holds back /v1/events", h.Name, h.Database),
			"end it there with COMMIT PREPARED or ROLLBACK PREPARED"
	case "replica":
		return fmt.Sprintf("the replica %q has held a snapshot for over a minute, %s", h.Name, deadRows), lookThere
	case "slot":
		return fmt.Sprintf("the replica of the slot %q has held a snapshot for over a minute, %s", h.Name, deadRows), lookThere + ". If the replica is gone, drop the slot"
	case "on replica":
		return fmt.Sprintf("%s on the read replica has had a transaction open for over a minute, %s", session, deadRows),
			"unless it is a backup or an export, end it on the replica " + end
	}
	return session + " has had a transaction open for over a minute, which slows every ticket down", "unless it is a backup, end it " + end
}
