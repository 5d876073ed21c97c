package dbtest

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"time"

	"github.com/jackc/pgx/v5"

	"countersign/db/pg"
)

const resetTimeout = 30 * time.Second

// reset returns the database and its connections to their initial state. It fails if the schema was changed, and the
// database must then be dropped.
func (l *reusable) reset(fingerprint string) error {
	ctx, cancel := context.WithTimeout(context.Background(), resetTimeout)
	defer cancel()
	if l.pool.Stat().AcquireCount() != l.acquired {
		return errors.New("a test that has ended still uses it")
	}
	conns := l.pool.AcquireAllIdle(ctx)
	defer func() {
		for _, conn := range conns {
			conn.Release()
		}
	}()
	if len(conns) == 0 {
		return errors.New("it has no connection left")
	}
	pids, begin := make([]uint32, 0, len(conns)), l.pool.Config().AfterConnect
	for _, conn := range conns {
		pids = append(pids, conn.Conn().PgConn().PID())
		_, err := conn.Conn().PgConn().Exec(ctx, resetSession).ReadAll()
		if err == nil {
			err = begin(ctx, conn.Conn()) // restores the timeouts, which RESET ALL cleared
		}
		if err != nil {
			return fmt.Errorf("reset a connection: %w", err)
		}
	}
	found, err := l.clean(ctx, pids)
	if err != nil {
		return err
	}
	if found != fingerprint {
		return errors.New("its schema was changed")
	}
	if int(l.pool.Stat().TotalConns()) != len(conns) { // clean may have ended the others, and the pool would not know
		return errors.New("a test that has ended still has a connection")
	}
	return nil
}

// resetSession clears what a test may have left in a session.
const resetSession = `RESET SESSION AUTHORIZATION; SET ROLE ` + pg.AppRole + `; RESET ALL; UNLISTEN *; SELECT pg_advisory_unlock_all()`

// clean ends all sessions but those of the pool, deletes the rows, and returns the schema's fingerprint. It has a connection
// of its own, because disabling the triggers makes a connection forget its plans.
func (l *reusable) clean(ctx context.Context, pids []uint32) (fingerprint string, err error) {
	if l.cleaner == nil {
		config, err := pgx.ParseConfig(l.url)
		if err != nil {
			return "", err
		}
		config.RuntimeParams["session_replication_role"] = "replica"
		if l.cleaner, err = pgx.ConnectConfig(ctx, config); err != nil {
			return "", err
		}
	}
	var batch pgx.Batch
	batch.Queue(`SELECT count(pg_terminate_backend(pid, 10000)) FROM pg_stat_activity
		WHERE datname = current_database() AND pid <> ALL ($1) AND pid <> pg_backend_pid()`, pids)
	batch.Queue(deleteRows)
	batch.Queue(fingerprintQuery).QueryRow(func(row pgx.Row) error { return row.Scan(&fingerprint) })
	err = l.cleaner.SendBatch(ctx, &batch).Close()
	return fingerprint, err
}

// deleteRows deletes every row that the migrations did not create. TRUNCATE would cost more than a new database.
const deleteRows = `DO $$
	DECLARE
		t regclass;
		bytes bigint := 0;
	BEGIN
		FOR t IN SELECT oid FROM pg_class WHERE relkind = 'r' AND relnamespace = 'public'::regnamespace
			AND relname NOT IN ('schema_migrations', 'river_migration') AND pg_relation_size(oid) > 0 LOOP
			bytes := bytes + pg_relation_size(t);
			EXECUTE format('DELETE FROM %s', t);
		END LOOP;
		IF bytes > 4 << 20 THEN -- dead rows would slow later tests
			RAISE 'it has become too large';
		END IF;
		PERFORM setval(seqrelid, seqstart, false) FROM pg_sequence;
	END $$`

// fingerprintQuery detects a changed schema by each catalog's row count and newest transaction. It has no final semicolon.
var fingerprintQuery = func() string {
	var parts []string
	for _, table := range []string{
		"pg_class", "pg_attribute", "pg_attrdef", "pg_constraint", "pg_index", "pg_trigger", "pg_proc", "pg_type", "pg_namespace", "pg_rewrite",
		"pg_policy", "pg_default_acl", "pg_extension", "pg_event_trigger", "pg_statistic", "pg_sequence", "schema_migrations", "river_migration",
	} {
		parts = append(parts, `(SELECT count(*) || '@' || txid_current() - min(age(xmin)) FROM `+table+`)`)
	}
	return `SELECT concat_ws(' ', ` + strings.Join(parts, ", ") + `, (SELECT (datdba, datconnlimit, datallowconn, datacl) FROM pg_database
		WHERE datname = current_database()), (SELECT count(*) FROM pg_db_role_setting WHERE setdatabase <> 0 AND setdatabase =
		(SELECT oid FROM pg_database WHERE datname = current_database())))`
}()
