package db_test

import (
	"testing"

	"github.com/jackc/pgx/v5"
	"github.com/stretchr/testify/require"

	"countersign/db/dbtest"
	"countersign/db/pg"
	"countersign/migrations"
)

// awaitLockWait returns when a session waits for a lock on a table, or when the migration has ended.
func awaitLockWait(t *testing.T, conn *pgx.Conn, table string, done chan error) {
	t.Helper()
	dbtest.Eventually(t, "a session waits for "+table, func() bool {
		var waiting bool
		err := conn.QueryRow(t.Context(), `SELECT EXISTS (SELECT FROM pg_locks JOIN pg_database d ON d.oid = database
			WHERE datname = current_database() AND relation = $1::text::regclass AND NOT granted)`, table).Scan(&waiting)
		return len(done) > 0 || err == nil && waiting
	})
}

// slowIndex stretches the first index of migration 064, as a large table does. The build lasts until another session
// waits for one of the migration's locks.
const slowIndex = `CREATE SEQUENCE builds;
	CREATE FUNCTION slow_index() RETURNS event_trigger LANGUAGE plpgsql AS $$ BEGIN
		IF EXISTS (SELECT FROM pg_event_trigger_ddl_commands() WHERE object_identity = 'public.tickets_failed_approved') THEN
			PERFORM nextval('builds');
			FOR i IN 1..3000 LOOP
				EXIT WHEN EXISTS (SELECT FROM pg_locks WHERE NOT granted AND pg_backend_pid() = ANY(pg_blocking_pids(pid)));
				PERFORM pg_sleep(0.01);
			END LOOP;
		END IF;
	END $$;
	CREATE EVENT TRIGGER slow_index ON ddl_command_end EXECUTE FUNCTION slow_index()`

// A busy service records a callback during every attempt, so the same attempt again would deadlock again.
func TestE2EMigrateOutlastsADeadlockWithCallbacks(t *testing.T) {
	t.Parallel()
	url := dbtest.Empty(t)
	migrateTo(t, url, 63, 0, 63)
	service := superuser(t, url)
	exec(t, service, slowIndex)
	exec(t, service, `SET deadlock_timeout = '10min'`) // Postgres must cancel the migration
	exec(t, service, `DO $$ BEGIN EXECUTE format('ALTER DATABASE %I SET deadlock_timeout = 10', current_database()); END $$`)
	done := make(chan error, 1)
	go func() {
		_, _, err := pg.Migrate(t.Context(), url)
		done <- err
	}()
	attempts := 0
	dbtest.Eventually(t, "the migration ends", func() bool {
		var builds int
		require.NoError(t, service.QueryRow(t.Context(), `SELECT CASE WHEN is_called THEN last_value ELSE 0 END FROM builds`).Scan(&builds))
		if builds > attempts {
			attempts = builds
			exec(t, service, `BEGIN; INSERT INTO delivery_attempts SELECT * FROM delivery_attempts; UPDATE tickets SET state = state; COMMIT`)
		}
		return len(done) > 0
	})
	require.NoError(t, <-done)
	require.Equal(t, 2, attempts)
	migrateTo(t, url, migrations.Latest, migrations.Latest, migrations.Latest) // it refuses a dirty schema
}

// A backup that starts during a step locks the table with the dirty mark.
func TestE2EMigrateClearsItsMarkAfterABackup(t *testing.T) {
	t.Parallel()
	url := dbtest.Empty(t)
	migrateTo(t, url, 63, 0, 63)
	conn := superuser(t, url)
	backup := superuser(t, url)
	exec(t, backup, `BEGIN; LOCK TABLE processes IN ACCESS SHARE MODE`)
	done := make(chan error, 1)
	go func() {
		_, _, err := pg.Migrate(t.Context(), url)
		done <- err
	}()
	awaitLockWait(t, conn, "processes", done)
	exec(t, backup, `LOCK TABLE schema_migrations IN ACCESS SHARE MODE`)
	awaitLockWait(t, conn, "schema_migrations", done)
	exec(t, conn, `SELECT FROM schema_migrations`) // this returns when the migration's wait has timed out
	exec(t, backup, `COMMIT`)
	require.NoError(t, <-done)
	migrateTo(t, url, migrations.Latest, migrations.Latest, migrations.Latest)
}
